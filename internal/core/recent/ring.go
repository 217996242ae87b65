package recent

import (
	"slices"
	"sync"
)

// ring remembers the latest events of one kind. It is safe for concurrent use.
type ring[T any] struct {
	mu       sync.Mutex // may be locked while any other lock is held
	all      []T
	oldest   int
	replaced T // the last event that was forgotten
}

// put adds an event. If there are already ringSize events, it replaces the oldest.
func (r *ring[T]) put(x T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all) < ringSize {
		r.all = append(r.all, x)
		return
	}
	r.replaced = r.all[r.oldest]
	r.all[r.oldest] = x
	r.oldest = (r.oldest + 1) % ringSize
}

// lastReplaced returns the last event that was forgotten, or zero.
func (r *ring[T]) lastReplaced() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replaced
}

// latest returns the events that match, newest first. match is called under the lock.
func (r *ring[T]) latest(match func(T) bool) (all []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range slices.Backward(r.all) {
		if x := r.all[(r.oldest+i)%len(r.all)]; match(x) {
			all = append(all, x)
		}
	}
	return all
}

// keyedRing is a map of bounded size that evicts its oldest key. The caller provides the locking.
type keyedRing[K comparable, V any] struct {
	all    []keyed[K, V]
	oldest int
	index  map[K]int
}

type keyed[K comparable, V any] struct {
	key   K
	value V
}

// find returns the value of a key, or nil.
func (r *keyedRing[K, V]) find(key K) *V {
	if i, ok := r.index[key]; ok {
		return &r.all[i].value
	}
	return nil
}

// insert adds a key and returns a pointer to its value. If there are already limit keys, the oldest is evicted. The
// pointer then refers to the evicted value, which the caller must overwrite.
func (r *keyedRing[K, V]) insert(key K, limit int) *V {
	if r.index == nil {
		r.index = map[K]int{}
	}
	i := len(r.all)
	if i < limit {
		r.all = append(r.all, keyed[K, V]{})
	} else {
		i = r.oldest
		r.oldest = (r.oldest + 1) % len(r.all)
		delete(r.index, r.all[i].key)
	}
	r.all[i].key = key
	r.index[key] = i
	return &r.all[i].value
}
