package alert

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hanging is a receiver that does not answer.
type hanging struct{}

func (hanging) Send(ctx context.Context, _ []Message) error {
	<-ctx.Done()
	return ctx.Err()
}

// expectGivenUp checks that each message that was dropped is an event, and that the drops were counted.
func expectGivenUp(t *testing.T, d *eventLog, w *world, messages int, lost uint64) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := strings.Count(strings.Join(d.lines, "\n"), "delivery given up"); n != messages {
		t.Errorf("%d events of dropped messages, want %d:\n%s", n, messages, strings.Join(d.lines, "\n"))
	}
	if got := w.e.Sent()["ops"].Lost; got != lost {
		t.Errorf("%d lost notifications counted, want %d", got, lost)
	}
}

func TestDroppedMessagesAreRecorded(t *testing.T) {
	start := func(t *testing.T, d *eventLog, p Plan) *world {
		w := newWorld(t, t.TempDir(), p)
		w.stop()
		w.o.Note = d.note
		w.start()
		synctest.Wait()
		return w
	}
	t.Run("too many are waiting", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var d eventLog
			p := Plan{
				Rules: []*Rule{down("ops")}, Probes: map[string]map[string]string{},
				Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{down: true}}},
			}
			var names []string
			for i := range maxWaiting + 2 {
				names = append(names, fmt.Sprintf("p%d", i))
				p.Probes[names[i]] = nil
			}
			w := start(t, &d, p)
			defer w.stop()
			w.fails(names...)
			expectGivenUp(t, &d, w, 2, 2)
		})
	})
	t.Run("a removed receiver hangs", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var d eventLog
			w := start(t, &d, Plan{
				Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{
					"ops": {Way: hanging{}, Grouping: Grouping{By: []string{LabelProbe}, Wait: time.Hour}},
				},
			})
			defer w.stop()
			w.fails("a1", "a2", "b1")
			w.plan.Rules = nil
			w.plan.Notifiers = nil
			w.e.SetPlan(w.plan)
			time.Sleep(time.Minute)
			expectGivenUp(t, &d, w, 6, 3) // that it fires, and that it was removed, in one notification for each probe
		})
	})
	t.Run("a receiver is removed before the engine runs", func(t *testing.T) {
		var d eventLog
		w := &world{
			t: t, plan: Plan{
				Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{}}},
			}, o: Options{Note: d.note, Logger: slog.New(slog.DiscardHandler)},
		}
		if err := w.plan.Rules[0].Compile(); err != nil {
			t.Fatal(err)
		}
		var err error
		if w.e, err = New(w.plan, w.o); err != nil {
			t.Fatal(err)
		}
		w.fails("a1")
		w.e.SetPlan(Plan{})
		expectGivenUp(t, &d, w, 2, 1)
	})
	t.Run("the receiver was removed while the monitor was stopped", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var d eventLog
			w := newWorld(t, t.TempDir(), Plan{
				Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{down: true}}},
			})
			w.fails("a1")
			time.Sleep(time.Minute)
			w.stop()
			w.plan.Notifiers = nil
			w.o.Note = d.note
			w.start()
			defer w.stop()
			expectGivenUp(t, &d, w, 1, 1)
		})
	})
}

func TestEventOfARemovedLocation(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var d eventLog
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{}}},
			RunsAt: func(string, string) bool { return true },
		})
		w.stop()
		w.o.Note = d.note
		w.start()
		defer func() { w.stop() }()
		w.fails("a1")
		time.Sleep(time.Minute)
		d.expect(t, "when it fails",
			"alert firing|down|a1|cellar|ops|a1 (down)",
			"delivery delivered|down|a1|cellar|ops|firing: a1 (down)")
		w.plan.RunsAt = func(string, string) bool { return false }
		w.e.SetPlan(w.plan)
		time.Sleep(time.Minute)
		d.expect(t, "without the location",
			"alert removed|down|a1|cellar|ops|a1 (down); lasted 1m0s",
			"delivery delivered|down|a1|cellar|ops|removed: a1 (down)")
	})
}
