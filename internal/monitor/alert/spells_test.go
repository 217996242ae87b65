package alert

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// ends evaluates a run of the rule in which some matches have ended for one reason, and others remain.
func (w fleet) ends(why probe.Reason, ended []probe.Match, others ...probe.Match) {
	r := finding(others)
	for _, x := range ended {
		r.Ended = append(r.Ended, x.Ending(why, "", time.Now()))
	}
	w.e.Evaluate([]probe.Result{r})
}

// warmNow returns matches that begin now.
func warmNow(n int) []probe.Match {
	all := freezers(n)
	for i := range all {
		all[i].Since = time.Now()
	}
	return all
}

func TestEachRecoveryHasItsOwnTimes(t *testing.T) {
	x := new(inbox)
	withFleet(t, x, func(t *testing.T, w fleet) {
		first := warmNow(1)
		w.finds(first...)
		time.Sleep(time.Minute)
		second := warmNow(2)[1:]
		w.finds(second[0], first[0])
		time.Sleep(time.Minute)
		x.take()
		w.ends(probe.Recovered, first, second...)
		time.Sleep(3 * time.Minute)
		wants(t, "the first", x.take(), "CHANGED: freezer-1", "\nrecovered: freezer-0: it is back to normal, after 2m0s, from ")
		w.ends(probe.Recovered, second)
		time.Sleep(groupWait)
		wants(t, "the second", x.take(), "RESOLVED: freezer-1: it is back to normal, after 4m0s", "from 2000-01-01 00:01:00 UTC to")
	})
}

func TestTheWorstReasonEndsAnAlert(t *testing.T) {
	for why, want := range map[probe.Reason]string{
		probe.Recovered: Resolved, probe.WithinNewLimit: Resolved, probe.NotSelected: Removed, probe.DeviceRemoved: Removed,
		probe.Forgotten: Removed, probe.TopicCleared: Removed, probe.Redeclared: Removed, probe.Unknown: Unmeasured,
	} {
		x := new(inbox)
		withFleet(t, x, func(t *testing.T, w fleet) {
			warm := warmNow(2)
			w.finds(warm...)
			time.Sleep(groupWait)
			x.take()
			w.ends(why, warm[:1], warm[1])
			w.ends(probe.Recovered, warm[1:])
			time.Sleep(groupWait)
			wants(t, string(why), x.take(), strings.ToUpper(want)+": freezer-0 and 1 more")
		})
	}
}

func TestAnEndHasTheNameOfItsStart(t *testing.T) {
	x := new(inbox)
	withFleet(t, x, func(t *testing.T, w fleet) {
		warm := warmNow(1)
		w.finds(warm...)
		time.Sleep(groupWait)
		warm[0].Device = "f/freezer-0" // as under a changed filter
		w.ends(probe.NotSelected, warm)
		time.Sleep(groupWait)
		wants(t, "at the end", x.take(), "REMOVED: freezer-0: ")
	})
}

func TestAForgottenDeviceHasNotRecovered(t *testing.T) {
	x := new(inbox)
	withFleet(t, x, func(t *testing.T, w fleet) {
		w.misses("kitchen")
		time.Sleep(groupWait)
		x.take()
		forgotten := probe.Match{Device: "kitchen"}.Ending(probe.Forgotten, "", time.Now())
		w.e.Evaluate([]probe.Result{{Probe: "p", Start: time.Now(), Ended: []probe.Match{forgotten}}})
		time.Sleep(groupWait)
		wants(t, "forgotten", x.take(), "REMOVED: p (down)", "ended without a recovery: kitchen: it was forgotten")
	})
}

func TestASpellEndsWithItsLastLocation(t *testing.T) {
	x := new(inbox)
	withFleet(t, x, func(t *testing.T, w fleet) {
		warm := warmNow(1)
		run := func(location string, matches, ended []probe.Match) {
			r := finding(matches)
			r.Location = location
			r.Ended = ended
			w.e.Evaluate([]probe.Result{r})
			time.Sleep(groupWait)
		}
		run("attic", warm, nil)
		run("cellar", warm, nil)
		x.take()
		run("attic", nil, nil)
		wants(t, "one location has lost it", x.take())
		run("cellar", nil, []probe.Match{warm[0].Ending(probe.Recovered, "", time.Now())})
		wants(t, "the other sees it recover", x.take(), "RESOLVED: freezer-0")
	})
}

// failing is an inbox that can be unreachable.
type failing struct {
	inbox
	until time.Time
}

func (f *failing) Send(ctx context.Context, ms []Message) error {
	if time.Now().Before(f.until) {
		return errors.New("no connection")
	}
	return f.inbox.Send(ctx, ms)
}

func TestTheLastNotificationWaitsUntilItIsDelivered(t *testing.T) {
	x := &failing{until: time.Date(2000, 1, 1, 8, 0, 0, 0, time.UTC)}
	withFleet(t, x, func(t *testing.T, w fleet) {
		smoke := hallSmoke
		smoke.Since = time.Now()
		w.finds(smoke)
		time.Sleep(time.Minute)
		w.ends(probe.Recovered, []probe.Match{smoke})
		time.Sleep(9 * time.Hour)
		wants(t, "after the outage", x.take(), "MISSED AND RESOLVED: hall", "cause was: hall: smoke is true")
	})
}

func TestEventsNameTheDevices(t *testing.T) {
	withFleet(t, new(inbox), func(t *testing.T, w fleet) {
		var got []string
		w.stop()
		w.o.Note = func(x series.Event) {
			if x.Kind == series.DeviceEvent {
				got = append(got, x.State+" "+x.Text)
			}
		}
		w.start()
		warm := warmNow(150)
		w.finds(append(slices.Clone(warm), hallSmoke)...)
		if len(got) != 100 || got[0] != "began hall: smoke is true" || !strings.HasSuffix(got[99], "have no event") {
			t.Fatalf("got %d events, want 100 with the smoke first: %q", len(got), got)
		}
		time.Sleep(time.Minute)
		w.ends(probe.Forgotten, warm[:1], append(warm[1:], hallSmoke)...)
		if want := []string{"forgotten freezer-0: it was forgotten, after 1m0s"}; !slices.Equal(got[100:], want) {
			t.Errorf("got %q, want %q", got[100:], want)
		}
	})
}

func TestWarningsOfARuleHaveTheirOwnService(t *testing.T) {
	warning := Message{Alert: Alert{Key: Key{"value", "freezers"}, Severity: "warning"}, HasSeverities: true}
	opening := step{report: report{isWhole: true}, of: &warning}
	for name, c := range map[string]struct {
		ledger ledger
		want   string
	}{
		"a new incident":                {ledger{}, "freezers"},
		"an earlier release's incident": {ledger{incident{}: {Stamp: "a"}}, ""},
	} {
		m := c.ledger.message(opening)
		if got := labelsOf(&m, "warning")["service"]; got != c.want {
			t.Errorf("%s has the service %q, want %q", name, got, c.want)
		}
	}
}

func TestARuleThatWorksAgainStillMatches(t *testing.T) {
	startWithRule(t, down(), 0, func(t *testing.T, w *world, x *inbox) {
		w.observeRun(func(r *probe.Result) { r.Class = probe.FailResponse })
		time.Sleep(groupWait)
		w.observeRun(func(r *probe.Result) { r.Finding = finding(freezers(2)).Finding })
		time.Sleep(groupWait)
		wants(t, "at the end", x.take(), "RESOLVED: p (down): the rule can check all devices again, and 2 devices still match")
	})
}

// discarding is a program that ignores what it gets.
type discarding struct{}

func (discarding) Send(_ context.Context, ms []Message) error {
	for _, p := range payloadsOf(ms, matchesPerPart) {
		if _, err := new(Webhook).body(p); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkFleet lets all devices match and recover, and tells a program of both.
func BenchmarkFleet(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			e, err := New(Plan{
				Rules: []*Rule{ValueRule("value", []string{"r"}, []string{"ops"})}, Probes: map[string]map[string]string{"r": nil},
				Notifiers: map[string]Route{"ops": {Way: discarding{}}},
			}, Options{Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				b.Fatal(err)
			}
			w := fleet{&world{e: e}}
			for b.Loop() {
				warm := warmNow(n)
				w.finds(warm...)
				e.senders.deliver(b.Context(), e.senders.ways["ops"], "", sendTime)
				w.ends(probe.Recovered, warm)
				e.senders.deliver(b.Context(), e.senders.ways["ops"], "", sendTime)
			}
		})
	}
}
