package store

import (
	"math/bits"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/session"
)

// LargestQueues finds a queue that is approximately the largest. It groups queues into size classes, each twice as
// large as the class before. When the total limit of all queues is reached, an engine drops messages from the largest
// queue, so that one abandoned queue does not make other queues lose messages. The zero value is ready to use.
type LargestQueues[Q comparable] struct {
	mu      sync.Mutex
	classes [64]map[Q]struct{}
}

// QueueWeight returns the weight by which LargestQueues ranks a queue of n messages with the given bytes. excess is the
// part of the queue beyond its limits. A queue with an excess outweighs every queue within its limits, so that a burst
// never makes another queue lose messages.
func QueueWeight(n, bytes int, excess session.Amount) uint64 {
	weight := uint64(bytes) + 64*uint64(n)
	if excess.Messages > 0 {
		return min(weight, 1<<37) << 26
	}
	return weight
}

// smallestClass is the lowest class that is recorded. Queues below 1 KiB are ignored.
const smallestClass = 11

// Update records that the weight of q has changed.
func (h *LargestQueues[Q]) Update(q Q, before, after uint64) {
	from := bits.Len64(before)
	to := bits.Len64(after)
	if from == to || (from < smallestClass && to < smallestClass) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if from >= smallestClass {
		delete(h.classes[from-1], q)
	}
	if to >= smallestClass {
		if h.classes[to-1] == nil {
			h.classes[to-1] = map[Q]struct{}{}
		}
		h.classes[to-1][q] = struct{}{}
	}
}

// Largest returns a queue of the highest class. ok is false if no queue has at least 1 KiB.
func (h *LargestQueues[Q]) Largest() (q Q, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := len(h.classes) - 1; i >= smallestClass-1; i-- {
		for q := range h.classes[i] {
			return q, true
		}
	}
	return q, false
}
