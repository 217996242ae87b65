package forward

import (
	"context"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// intakeTime limits AwaitIntake. It covers the commit and the write of one batch.
const intakeTime = 2 * time.Second

// intake counts the messages that Queue.Batches has taken from its reader.
type intake struct {
	mu      sync.Mutex
	reader  store.ForwardReader // nil unless Batches runs
	taken   uint64
	missed  uint64        // the count that AwaitIntake has waited for in vain
	changed chan struct{} // closed at the next change; nil if nothing waits for that
}

func (in *intake) follow(r store.ForwardReader) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.reader = r
	in.taken = 0
	in.missed = 0
	in.notify()
}

func (in *intake) advance(messages int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.taken += uint64(messages)
	in.notify()
}

func (in *intake) notify() {
	if in.changed != nil {
		close(in.changed)
		in.changed = nil
	}
}

// AwaitIntake waits until BatchOptions.Wants has seen the messages that are queued now. If the worker takes too long,
// it is not waited for again until it has seen these messages.
func (q *Queue) AwaitIntake(ctx context.Context) {
	in := &q.intake
	in.mu.Lock()
	defer in.mu.Unlock()
	reader := in.reader
	if reader == nil {
		return
	}
	goal := reader.Hurry()
	in.missed = min(in.missed, goal) // the queue may have dropped messages
	if in.taken < in.missed {
		return
	}
	limited, cancel := context.WithTimeout(ctx, intakeTime)
	defer cancel()
	for in.reader == reader && in.taken < goal && ctx.Err() == nil {
		if limited.Err() != nil {
			in.missed = goal
			return
		}
		if in.changed == nil {
			in.changed = make(chan struct{})
		}
		changed := in.changed
		in.mu.Unlock()
		select {
		case <-changed:
		case <-limited.Done():
		}
		in.mu.Lock()
	}
}

// IsBehind reports whether AwaitIntake has given up on messages that the worker still has not seen.
func (q *Queue) IsBehind() bool {
	q.intake.mu.Lock()
	defer q.intake.mu.Unlock()
	return q.intake.taken < q.intake.missed
}
