package forward

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// If the destination refuses the whole window, only the messages beyond it can show who is at fault. They stay in the
// queue. One that gets through is acknowledged in its turn.

const (
	// peekAfter is the number of pauses, of about half a minute together, after which an outage does not seem short.
	peekAfter = 7
	// maxPeeks limits the messages that a round looks at: the newest, and others among the next peekRange.
	maxPeeks  = 8
	peekRange = 1 << 16
	// peekStride is a large prime. Its multiples scatter over the range, and reach each message before one comes again.
	peekStride = 2654435761
)

func (b *batcher) mayPeek(x *round) bool {
	return x.crowded && x.peeks < maxPeeks && (x.pauses >= peekAfter || b.wary())
}

// peek tries a message beyond the window as a witness, if it finds one.
func (b *batcher) peek(ctx context.Context, x *round) error {
	index := store.Newest
	if x.peeks > 0 {
		beyond := min(max(b.Status().Backlog-len(b.batch), 1), peekRange)
		b.peeked++
		index = int(b.peeked * peekStride % uint64(beyond))
	}
	x.peeks++
	found, ok := b.reader.Peek(index)
	if !ok {
		return nil
	}
	some := []held{hold(&found, time.Now())}
	h := &some[0]
	if b.ahead[h.Mark] || b.Outdated(&h.Message, h.arrived) != "" || (b.Yields != nil && !b.Yields(&h.Message)) {
		return nil
	}
	if err := b.awaitCommit(ctx, some); err != nil {
		return err
	}
	if b.Rehearse != nil {
		b.rehearse(ctx, x, &h.Message)
		return ctx.Err()
	}
	err := b.attempt(ctx, x, some)
	if h.done {
		if b.ahead == nil || len(b.ahead) >= peekRange { // the queue may have dropped them meanwhile
			b.ahead = map[Mark]bool{}
		}
		b.ahead[h.Mark] = true
	}
	return err
}
