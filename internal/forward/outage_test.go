package forward

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// A backend restarts, and only the first message goes to it. The second could be written at any time.
func TestMessagesWaitDuringAnOutageUnlessTheyWouldExpire(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		maxAge time.Duration
		want   []string
	}{
		"no max_age":    {0, []string{"first", "second"}},
		"long max_age":  {2 * outageWait, []string{"first", "second"}},
		"short max_age": {outageWait, []string{"second"}},
	} {
		t.Run(name, func(t *testing.T) {
			inprocess.Bubble(t, func(t *testing.T) {
				d := &moody{}
				end := time.Now().Add(outageWait / 2)
				write := func(_ context.Context, b Batch) error {
					all := b.Messages()
					if all[0].Topic == "a/restarting" && time.Now().Before(end) {
						return Transient(errors.New("bad gateway"), "502")
					}
					return d.request(all, true)
				}
				work := func(ctx context.Context, q *Queue) error {
					return q.Batches(ctx, BatchOptions{Messages: 1, LookAhead: true}, write)
				}
				s := start(t, broker.Options{}, Spec{Name: "sink", Filters: Patient([]string{"a/#"}), MaxAge: c.maxAge, Work: work})
				s.send("a/restarting", "first")
				s.send("a/healthy", "second")
				d.await(t, outageWait, "second")
				if got := d.taken(); !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
