package remote

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestOlderMatchesReachTheHub(t *testing.T) {
	h := NewHub(client.Options{}, nil, nil, slog.New(slog.DiscardHandler))
	for older, want := range map[int]int{10: 10, 2 * maxOlder: maxOlder} {
		r := run(1)
		r.Older = make([]probe.Match, older)
		_, b, err := pack([]probe.Result{r})
		if err != nil {
			t.Fatal(err)
		}
		rs, err := h.read("attic", b)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(rs[0].Older); got != want {
			t.Errorf("the hub got %d of %d older matches, want %d", got, older, want)
		}
	}
}

func TestEndsReachTheHub(t *testing.T) {
	many := run(1)
	for i := range 2 * maxEnds {
		x := probe.Match{Device: "d", Since: many.Start.Add(time.Duration(i))}
		many.Ended = append(many.Ended, x.Ending(probe.Recovered, "", many.Start))
	}
	many.Ended[0].Reason = probe.Forgotten
	alike := many
	alike.Ended = many.Ended[1:]
	h := NewHub(client.Options{}, nil, nil, slog.New(slog.DiscardHandler))
	for want, r := range map[string]probe.Result{
		"1000 recovered, then unknown": many, "1000 recovered, then recovered": alike,
	} {
		_, b, err := pack([]probe.Result{r})
		if err != nil {
			t.Fatal(err)
		}
		rs, err := h.read("attic", b)
		if err != nil || len(rs[0].Ended) == 0 {
			t.Fatalf("got no ends and %v, want %s", err, want)
		}
		if got := fmt.Sprintf("%d %s, then %s", len(rs[0].Ended), rs[0].Ended[0].Reason, rs[0].FurtherEnds); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTheWordsOfAnEarlierAgentAreRead(t *testing.T) {
	hidden := probe.Match{Topic: "z/hall", Field: "smoke", Words: "smoke is true"}
	x := shippedResult{Result: &probe.Result{Message: probe.NoValueSeen, Finding: &probe.Finding{Matches: []probe.Match{hidden}}}}
	x.unpack()
	if got := x.Finding.Matches[0]; !x.Blind || got.Hazard() != "smoke" || got.Value != "" {
		t.Errorf("got %+v and blind %v, want a blind run, and smoke without a value", got, x.Blind)
	}
}
