package forward

import (
	"context"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestAMarkIsFoundInTheWindowAndBeyond(t *testing.T) {
	eachShape(t, func(t *testing.T, s *site, d *destination) {
		queues := make(chan *Queue)
		spec := d.spec("a/#")
		spec.Name = "second"
		spec.Work = func(ctx context.Context, q *Queue) error {
			return q.Batches(ctx, BatchOptions{Messages: 1}, func(ctx context.Context, _ Batch) error {
				queues <- q // the test acts as the writer
				<-ctx.Done()
				return ctx.Err()
			})
		}
		must(t, s.Apply([]Spec{spec}))
		inprocess.Settle()
		s.publish(1, strings.TrimSpace(strings.Repeat("1 ", 300)))
		q := <-queues
		wait.Until(t, "a full window", func() bool { return len(q.batching.windowMarks()) == 256 })
		near := q.batching.windowMarks()[9]
		newest, _ := q.batching.reader.Peek(store.Newest)
		far := Mark{newest.Stamp.Position, newest.Stamp.Millis}
		for mark, want := range map[Mark]bool{
			near: true, {near.Position, near.Millis + 1}: false,
			far: true, {far.Position, far.Millis + 1}: false, {far.Position + 1, far.Millis}: false,
		} {
			if got, err := q.IsQueued(t.Context(), mark); got != want || err != nil {
				t.Errorf("%v: got %v, %v, want %v", mark, got, err, want)
			}
		}
	})
}
