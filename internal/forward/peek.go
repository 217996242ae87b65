package forward

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// If the destination refuses the whole window, only the messages beyond it can show who is at fault. Peeking at these
// messages leaves them in the queue. A message that gets through is acknowledged when the window reaches it. A
// message that is rejected is tried again at that time, because the store can set aside only a fetched message.

const (
	// peekRange is how many messages after the window are candidates for a test message.
	peekRange = 1 << 16
	// peekStride is a large prime. Its multiples scatter over the range, and reach each message before one comes again.
	peekStride = 2654435761
)

// peek tests the destination with a queued message that has not been fetched yet, if it finds such a message. The first
// peek of a round uses the newest message of the queue. Later peeks use messages at scattered positions within
// peekRange.
func (b *batcher) peek(ctx context.Context) error {
	index := store.Newest
	if b.blame.round.peeks > 1 {
		beyond := min(max(b.Status().Backlog-len(b.batch), 1), peekRange)
		b.peeked++
		index = int(b.peeked * peekStride % uint64(beyond))
	}
	found, ok := b.reader.Peek(index)
	if !ok {
		return nil
	}
	var m Message
	some := []held{hold(&found, time.Now(), &m)}
	h := &some[0]
	h.peeked = true
	if b.ahead[m.Mark] || b.Outdated(&m, h.arrived) != "" || (b.Yields != nil && !b.Yields(&m)) {
		return nil
	}
	if b.blame.limitedTargets(b.batch, h.arrived)[b.findTarget(h)] != nil {
		return nil
	}
	if err := b.awaitCommit(ctx, some); err != nil {
		return err
	}
	if b.Rehearse != nil {
		b.rehearse(ctx, &m)
		return ctx.Err()
	}
	err := b.attempt(ctx, some)
	if h.done {
		if b.ahead == nil || len(b.ahead) >= peekRange { // the queue may have dropped them meanwhile
			b.ahead = map[Mark]bool{}
		}
		b.ahead[m.Mark] = true
	}
	return err
}
