package alert

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type rejectsAll struct{}

func (rejectsAll) Send(context.Context, []Message) error { return Permanent(errors.New("no")) }

func TestUndelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := &summaryNotifier{down: true}
		w := newWorld(t, t.TempDir(), Plan{Rules: []*Rule{down("good", "late", "never")}, Probes: houses(), Notifiers: map[string]Route{
			"good": {Way: &summaryNotifier{}}, "late": {Way: late}, "never": {Way: rejectsAll{}, Grouping: Grouping{By: []string{"house"}}},
		}})
		defer w.stop()
		after := func(d time.Duration, want ...string) {
			time.Sleep(d)
			alerts, undelivered := w.e.Arrived()
			if got := undelivered[Key{"down", "a1"}]; !slices.Equal(got, want) {
				t.Errorf("after %v: %v, want %v", d, got, want)
			}
			reached := without([]string{"good", "late", "never"}, want)
			if a := alerts[0]; !slices.Equal(a.To, reached) || a.Told.IsZero() != (len(reached) == 0) {
				t.Errorf("after %v: %v were told at %v", d, a.To, a.Told)
			}
		}
		w.fails("a1")
		after(0, "good", "late", "never")
		after(20*time.Second, "late", "never")
		late.setDown(false)
		after(time.Minute, "never")
		w.stop()
		w.start()
		after(0, "never")
	})
}
