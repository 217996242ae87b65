package route

import (
	"maps"
	"sync"
)

// Retained has the retained messages by topic name. The zero value is empty. All methods may be called from any
// goroutine.
type Retained[M any] struct {
	mu    sync.RWMutex
	names map[string]*item[M] // for exact names
	order sorted[M]           // for filters
	peak  int                 // the highest length of names since it was allocated
}

// item is a retained message with its topic name.
type item[M any] struct {
	name string
	m    M
}

// shrinkFrom keeps small maps from being reallocated. A mostly empty map of names is replaced by a smaller map only if
// it once held more than this many entries.
const shrinkFrom = 1024

// Set stores m for name, and returns the message that it replaces.
func (r *Retained[M]) Set(name string, m M) (old M, had bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if it := r.names[name]; it != nil {
		old = it.m
		it.m = m
		return old, true
	}
	if r.names == nil {
		r.names = make(map[string]*item[M])
	}
	it := &item[M]{name: name, m: m}
	r.names[name] = it
	r.peak = max(r.peak, len(r.names))
	r.order.insert(it)
	return old, false
}

// Delete removes the message of name and returns it.
func (r *Retained[M]) Delete(name string) (old M, had bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	it := r.names[name]
	if it == nil {
		return old, false
	}
	delete(r.names, name)
	r.order.remove(name)
	if r.peak > shrinkFrom && len(r.names)*8 < r.peak { // maps do not shrink
		small := make(map[string]*item[M], len(r.names))
		maps.Copy(small, r.names)
		r.names = small
		r.peak = len(small)
	}
	return it.m, true
}

// Get returns the message of name.
func (r *Retained[M]) Get(name string) (m M, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if it := r.names[name]; it != nil {
		return it.m, true
	}
	return m, false
}

// Len returns the number of messages.
func (r *Retained[M]) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.names)
}
