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
	earlierRule := run(2)
	earlierRule.Finding = &probe.Finding{Ended: []probe.Match{{Device: "d", Words: "it was forgotten", Until: many.Start}}}
	earlierSilence := run(3)
	earlierSilence.Returned = []probe.Return{{Device: "d", After: time.Minute}}
	h := NewHub(client.Options{}, nil, nil, slog.New(slog.DiscardHandler))
	for want, r := range map[string]probe.Result{
		"1000 recovered, then forgotten": many, "1 forgotten, then ": earlierRule, "1 recovered, then ": earlierSilence,
	} {
		_, b, err := pack([]probe.Result{r})
		if err != nil {
			t.Fatal(err)
		}
		rs, err := h.read("attic", b)
		if err != nil || len(rs[0].Ended) == 0 {
			t.Fatalf("got no ends and %v, want %s", err, want)
		}
		if got := fmt.Sprintf("%d %s, then %s", len(rs[0].Ended), rs[0].Ended[0].EndReason(), rs[0].FurtherEnds); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
