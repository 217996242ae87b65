package event

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Stream connects a broker with the readers of its events. The zero value is a Stream without readers.
type Stream struct {
	mu      sync.Mutex // for changes
	current atomic.Pointer[Readers]
}

// Readers is a snapshot of the readers of a Stream. An event loop takes one snapshot per call, so that emitting an
// event needs no atomic operation.
type Readers struct {
	wanted uint32 // a bit for each Kind
	all    []*reader
}

type reader struct {
	wanted uint32
	read   func(Event)
}

// Read calls f for each event of the given kinds until stop is called. stop does not wait for calls of f that are in
// progress. f may be called from any goroutine and with any lock held, so it must return immediately and must not call
// the broker.
func (s *Stream) Read(f func(Event), kinds ...Kind) (stop func()) {
	r := &reader{read: f}
	for _, k := range kinds {
		r.wanted |= 1 << k
	}
	s.change(func(all []*reader) []*reader { return append(all, r) })
	return func() {
		s.change(func(all []*reader) []*reader { return slices.DeleteFunc(all, func(x *reader) bool { return x == r }) })
	}
}

// change calls edit with a copy of the list of readers, and installs the result.
func (s *Stream) change(edit func([]*reader) []*reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := Readers{all: edit(slices.Clone(s.Readers().all))}
	for _, r := range next.all {
		next.wanted |= r.wanted
	}
	s.current.Store(&next)
}

// Readers returns the current readers.
func (s *Stream) Readers() Readers {
	if r := s.current.Load(); r != nil {
		return *r
	}
	return Readers{}
}

// Want reports whether events of a kind have a reader.
func (r *Readers) Want(k Kind) bool { return r.wanted&(1<<k) != 0 }

// Emit passes e to the readers of its kind, in the order in which they were registered.
func (r Readers) Emit(e Event) {
	for _, x := range r.all {
		if x.wanted&(1<<e.Kind) != 0 {
			x.read(e)
		}
	}
}
