package broker

import (
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// recent remembers the latest events of one kind. It is safe for concurrent use.
type recent[T any] struct {
	mu     sync.Mutex // may be locked while any other lock is held
	ring   []T
	oldest int
}

// put adds an event. If there are already limit events, it replaces the oldest.
func (r *recent[T]) put(x T, limit int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ring) < limit {
		r.ring = append(r.ring, x)
		return
	}
	r.ring[r.oldest] = x
	r.oldest = (r.oldest + 1) % limit
}

// latest returns the events that match, newest first. match is called under the lock.
func (r *recent[T]) latest(match func(T) bool) (all []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range slices.Backward(r.ring) {
		if x := r.ring[(r.oldest+i)%len(r.ring)]; match(x) {
			all = append(all, x)
		}
	}
	return all
}

// truncateText limits a client's text to 256 bytes, so that remembering it takes bounded memory.
func truncateText(s string) string { return phrase.Cut(s, 256) }
