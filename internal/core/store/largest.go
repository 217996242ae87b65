package store

import (
	"math/bits"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/session"
)

// LargestQueues finds one of the largest queues, approximately: it groups queues by size, where each class holds queues
// twice as large as the class before. If all queues together are full, an engine drops messages of the largest, so that
// one abandoned queue does not cost the others their messages. The zero value is ready to use.
type LargestQueues[Q comparable] struct {
	mu      sync.Mutex
	classes [64]map[Q]struct{}
}

// QueueWeight returns the size of a queue for LargestQueues, given its number of messages and their bytes. A queue with
// an excess outweighs all queues without one, so that a burst never costs another queue its messages.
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
