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
			if got := w.e.Undelivered()[Key{"down", "a1"}]; !slices.Equal(got, want) {
				t.Errorf("after %v: %v, want %v", d, got, want)
			}
		}
		w.fails("a1")
		after(0, "good", "late", "never")
		after(20*time.Second, "late", "never")
		late.setDown(false)
		after(time.Minute, "never")
	})
}
