package forward

import (
	"context"
	"fmt"
	"sort"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// A message on its way from the store to the window shows in neither. So IsQueued takes a message for absent only after
// steadyLooks looks, during which the window has not grown.
const (
	steadyLooks = 20
	lookPeriod  = 100 * time.Millisecond
)

// IsQueued reports whether the queue has the message that a destination's mark names. Only the function that writes for
// Queue.Batches may call it.
func (q *Queue) IsQueued(ctx context.Context, mark Mark) (bool, error) {
	b := q.batching
	before := 0
	for steady := 0; steady < steadyLooks; steady++ {
		window := b.windowMarks()
		var advanced Mark
		for _, m := range window {
			advanced = advanced.Advance(m) // earlier versions have stored this mark
			if m.Position >= mark.Position {
				return m == mark || advanced == mark, nil
			}
		}
		backlog := q.Status().Backlog
		if b.hasBeyondWindow(mark, backlog) {
			return true, nil
		}
		_, readable := b.reader.Peek(0)
		if len(window) > before || (len(window) < backlog && !readable) {
			steady = 0
		}
		before = len(window)
		if err := clock.Sleep(ctx, lookPeriod); err != nil {
			return false, fmt.Errorf("look for the last written message in the queue: %w", err)
		}
	}
	return false, nil
}

// windowMarks returns the marks of the messages that are fetched but not acknowledged, in order.
func (b *batcher) windowMarks() (all []Mark) {
	for i := range b.batch {
		all = append(all, b.batch[i].mark())
	}
	b.inboxMu.Lock()
	defer b.inboxMu.Unlock()
	for _, x := range b.inbox {
		all = append(all, Mark{x.Stamp.Position, x.Stamp.Millis})
	}
	return all
}

// hasBeyondWindow reports whether one of the first count messages after the window has the mark.
func (b *batcher) hasBeyondWindow(mark Mark, count int) bool {
	x, ok := b.reader.Peek(sort.Search(count, func(i int) bool {
		x, ok := b.reader.Peek(i)
		return !ok || x.Stamp.Position >= mark.Position
	}))
	return ok && mark == Mark{x.Stamp.Position, x.Stamp.Millis}
}
