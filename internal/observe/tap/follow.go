package tap

import (
	"context"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/broker"
)

// maxSteps is the capacity of the queue of steps for Follow's callback. When the queue is full, new steps are dropped
// and counted.
const maxSteps = 8192

// Follow calls f with each step of the messages that match filter, until f returns false or ctx ends. missed is the
// number of steps dropped since the previous call because f was too slow.
//
// Follow calls begin once tracing is active, so f sees everything that happens after that call. If begin returns false,
// Follow returns at once.
func Follow(ctx context.Context, b *broker.Broker, filter string, begin func() bool, f func(s *Step, missed uint64) bool) {
	steps := make(chan Step, maxSteps)
	var missed atomic.Uint64
	t := NewTracer(filter, func(s Step) {
		select {
		case steps <- s:
		default:
			missed.Add(1)
		}
	})
	defer b.Tap(t.Observe)()
	defer b.Observe(t.ObserveLoss)()
	if !begin() {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-steps:
			if !f(&s, missed.Swap(0)) {
				return
			}
		}
	}
}
