package monitor

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// causeSite plays three nodes that share a catalog, and one place called p.
type causeSite struct {
	*lossSite
	nodes   []*causeWatch
	started time.Time
	place   forward.Losses // on the first node
	isFull  bool           // the catalog refuses changes
	hint    string
	events  []string // what the receivers of the loss probe get
}

func newCauseSite(t *testing.T) *causeSite {
	s := &causeSite{lossSite: newLossSite(t)}
	s.restart()
	return s
}

func (s *causeSite) restart() {
	s.nodes = nil
	s.followers = nil
	s.started = s.now
	s.place = forward.Losses{Forward: "p", State: forward.Up, EachNode: s.place.EachNode}
	for _, node := range []string{"a", "b", "c"} {
		w := newCauseWatch(node, slog.New(slog.DiscardHandler))
		if err := w.follow(s); err != nil {
			s.t.Fatal(err)
		}
		s.nodes = append(s.nodes, w)
	}
}

func (s *causeSite) Change(ctx context.Context, c store.Change) (uint64, error) {
	if s.isFull {
		return 0, errors.New("the disk is full")
	}
	return s.lossSite.Change(ctx, c)
}

// lose reports a loss on the first node, and lets time pass.
func (s *causeSite) lose(l forward.Loss, then time.Duration) {
	if !l.Over {
		l.At = s.now
	}
	s.place.All = []forward.Loss{l}
	s.wait(then)
}

func (s *causeSite) wait(d time.Duration) {
	elsewhere := forward.Losses{Forward: "p", State: forward.Elsewhere}
	if s.place.EachNode {
		elsewhere = forward.Losses{Forward: "p", State: forward.Up, EachNode: true, All: []forward.Loss{{Reason: "limit", Over: true}}}
	}
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(max(d/100, time.Minute)) {
		s.nodes[0].update(s.t.Context(), []forward.Losses{s.place}, s.started, s.now)
		for _, w := range s.nodes[1:] {
			w.update(s.t.Context(), []forward.Losses{elsewhere}, s.started, s.now)
		}
		hint := ""
		for _, f := range fault.Of(s.nodes[2].current().failure("p")) {
			hint = f.Hint
		}
		switch {
		case hint == s.hint:
		case hint == "":
			s.events = append(s.events, "resolved")
		default:
			s.events = append(s.events, "alert")
		}
		s.hint = hint
	}
}

func (s *causeSite) expectEvents(want ...string) {
	s.t.Helper()
	if !slices.Equal(s.events, want) {
		s.t.Fatalf("got the events %q, want %q", s.events, want)
	}
}

func atLimit() forward.Loss {
	return forward.Loss{Reason: "limit", Cause: fault.Fault{What: "it is full", Hint: "raise the limit"}}
}

func TestLastingCauseAlertsOnce(t *testing.T) {
	for _, eachNode := range []bool{false, true} {
		s := newCauseSite(t)
		s.place.EachNode = eachNode
		for range 10 {
			s.lose(atLimit(), day)
			s.restart()
			s.wait(day)
		}
		s.expectEvents("alert")
		s.lose(forward.Loss{Reason: "limit", Over: true}, time.Hour)
		s.expectEvents("alert", "resolved")
		if got := s.nodes[1].probes(); len(got) != 1 || got[0].MinRemind != 7*day {
			t.Errorf("got the probes %+v, want one that reminds weekly", got)
		}
		s.wait(7 * day)
		if got := s.nodes[1].current(); len(got) > 0 {
			t.Errorf("got the reports %+v a week later, want none", got)
		}
	}
}

func TestDropsThatReturnAreLasting(t *testing.T) {
	s := newCauseSite(t)
	denied := forward.Loss{Reason: "denied"}
	for range 60 {
		s.lose(denied, time.Minute)
	}
	if s.record.Version > 20 {
		t.Errorf("got %d writes in an hour, want at most 20", s.record.Version)
	}
	s.restart()
	if _, reasons := s.nodes[1].current().passing("p", s.now); !slices.Equal(reasons, []string{"denied"}) {
		t.Errorf("the probe of the forward gets the reasons %q after a restart, want denied", reasons)
	}
	s.wait(time.Hour)
	s.expectEvents()
	for range 10 {
		s.lose(denied, 2*day)
	}
	s.expectEvents("alert")
	if _, reasons := s.nodes[1].current().passing("p", s.now); reasons != nil {
		t.Errorf("the probe of the forward also reports %q", reasons)
	}
	s.wait(6 * day)
	s.expectEvents("alert", "resolved")
}

func TestCauseThatComesAndGoesKeepsItsAlertUntilAnEdit(t *testing.T) {
	s := newCauseSite(t)
	for range 10 {
		s.lose(atLimit(), time.Hour)
		s.lose(forward.Loss{Reason: "limit", Over: true}, day)
	}
	s.expectEvents("alert", "resolved", "alert")
	s.place.Edited = s.now
	s.wait(time.Hour)
	s.expectEvents("alert", "resolved", "alert", "resolved")
}

func TestSinkThatHasWorkedIsTrustedAfterARestart(t *testing.T) {
	s := newCauseSite(t)
	s.lose(forward.Loss{Reason: forward.NoValue, Over: true}, 10*day)
	s.restart()
	l := forward.Loss{Reason: forward.NoValue, Cause: atLimit().Cause, Tentative: true}
	s.lose(l, time.Hour)
	s.expectEvents()
	l.Tentative = false
	s.lose(l, time.Hour)
	s.expectEvents("alert")
}

func TestUnretainedMessagesAlertWithAFullDisk(t *testing.T) {
	s := newCauseSite(t)
	s.isFull = true
	w := s.nodes[0]
	w.noteUnretained(broker.DropRetainFull)
	now := time.Now()
	for _, later := range []time.Duration{0, day} {
		w.update(t.Context(), []forward.Losses{w.retainedLosses(true)}, now, now.Add(later))
		if err := w.current().failure(retainedPlace); err == nil || !strings.Contains(err.Error(), "at their limit") {
			t.Errorf("after %v: got %v, want a failure that names the limit", later, err)
		}
	}
	w.update(t.Context(), []forward.Losses{w.retainedLosses(false)}, now, now.Add(day))
	if err := w.current().failure(retainedPlace); err != nil {
		t.Errorf("got %v although there is space, want no failure", err)
	}
}
