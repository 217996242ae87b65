package route

import (
	"iter"
	"sync/atomic"
)

// slots is a hash table of nodes with open addressing. Readers need no lock: a writer stores a slot's node first and
// its hash second, and after that only the node changes. A removed node is replaced by a tombstone, because an empty
// slot would end a search too early.
//
// Writers hold the lock of the shard. They publish a new table when this one is full or nearly empty. A large table is
// divided into parts, so that no writer has to copy all of it. The length need not be a power of two, so that a table
// is at least half full unless nodes were removed.
type slots[T comparable] struct {
	hashes []atomic.Uint32 // 0: the slot is empty
	nodes  []atomic.Pointer[node[T]]
	parts  *[1 << partBits]atomic.Pointer[slots[T]] // the parts of a large table, selected by the highest bits of the hash
	used   uint32                                   // slots that hold a node or a tombstone
	live   uint32                                   // number of nodes, summed over all parts
}

const (
	minSlots  = 4
	partBits  = 6
	partShift = 32 - partBits
	manyNodes = 4096 // a table with more nodes has parts
)

// newSlots returns a table that n nodes fill halfway.
func newSlots[T comparable](n uint32) *slots[T] {
	size := max(minSlots, n*2)
	return &slots[T]{hashes: make([]atomic.Uint32, size), nodes: make([]atomic.Pointer[node[T]], size)}
}

// home returns the slot at which the search for a hash begins. It scrambles the hash first, because all hashes in one
// part have the same high bits.
func (s *slots[T]) home(h uint32) uint32 {
	return uint32(uint64(stored(h)*0x9e3779b1) * uint64(len(s.hashes)) >> 32)
}

func (s *slots[T]) after(i uint32) uint32 {
	i++
	if i == uint32(len(s.hashes)) {
		return 0
	}
	return i
}

// stored maps a hash to a nonzero value, because 0 marks an empty slot.
func stored(h uint32) uint32 { return max(h, 1) }

// level returns the slot of the node whose label begins with the given level, or nil.
func (s *slots[T]) level(h uint32, level string) *atomic.Pointer[node[T]] {
	if s = s.part(h); s == nil {
		return nil
	}
	for i := s.home(h); ; i = s.after(i) {
		switch s.hashes[i].Load() {
		case 0:
			return nil
		case stored(h):
			if s.nodes[i].Load().begins(level) {
				return &s.nodes[i]
			}
		}
	}
}

// whole returns the slot of the node with exactly this key, or nil.
func (s *slots[T]) whole(h uint32, key string) *atomic.Pointer[node[T]] {
	if s = s.part(h); s == nil {
		return nil
	}
	for i := s.home(h); ; i = s.after(i) {
		switch s.hashes[i].Load() {
		case 0:
			return nil
		case stored(h):
			if n := s.nodes[i].Load(); n.key() == key && !n.tombstone() {
				return &s.nodes[i]
			}
		}
	}
}

// part returns the table for a hash: s itself or one of its parts.
func (s *slots[T]) part(h uint32) *slots[T] {
	if s == nil || s.parts == nil {
		return s
	}
	return s.parts[h>>partShift].Load()
}

// all yields each node with its stored hash.
func (s *slots[T]) all() iter.Seq2[uint32, *node[T]] {
	return func(yield func(uint32, *node[T]) bool) {
		for i := range s.partCount() {
			r := s.partAt(i)
			for j := range r.hashes {
				if h := r.hashes[j].Load(); h != 0 {
					if n := r.nodes[j].Load(); !n.tombstone() && !yield(h, n) {
						return
					}
				}
			}
		}
	}
}

// partCount returns the number of parts. An undivided table counts as one part.
func (s *slots[T]) partCount() int {
	switch {
	case s == nil:
		return 0
	case s.parts == nil:
		return 1
	}
	return len(s.parts)
}

// partAt returns part i, or s itself if the table is undivided. For a part that does not exist yet it returns an empty
// table.
func (s *slots[T]) partAt(i int) *slots[T] {
	if s.parts == nil {
		return s
	}
	if p := s.parts[i].Load(); p != nil {
		return p
	}
	return new(slots[T])
}

// add adds a new node to s, or to a larger copy of s. It returns the table to publish.
func (s *slots[T]) add(h uint32, n *node[T]) *slots[T] {
	switch {
	case s == nil:
		s = newSlots[T](1)
	case s.parts == nil && s.live >= manyNodes:
		s = s.cut()
	}
	if s.parts == nil {
		return s.fit(h, n)
	}
	p := &s.parts[h>>partShift]
	old := p.Load()
	t := old
	if t == nil {
		t = newSlots[T](1)
	}
	if t = t.fit(h, n); t != old { // a part is never divided again
		p.Store(t)
	}
	s.live++
	return s
}

// fit adds n to the undivided table s and returns s. If s is too full, it adds n to a resized copy and returns the
// copy.
func (s *slots[T]) fit(h uint32, n *node[T]) *slots[T] {
	if (s.used+1)*4 > uint32(len(s.hashes))*3 {
		s = s.resized(s.live + 1)
	}
	s.put(h, n)
	return s
}

func (s *slots[T]) put(h uint32, n *node[T]) {
	i := s.home(h)
	for s.hashes[i].Load() != 0 {
		i = s.after(i)
	}
	s.nodes[i].Store(n)
	s.hashes[i].Store(stored(h))
	s.used++
	s.live++
}

// remove replaces the node in the given slot with a tombstone. It returns the table that readers should use from now
// on, or nil if no node is left.
func (s *slots[T]) remove(h uint32, at *atomic.Pointer[node[T]], tombstone *node[T]) *slots[T] {
	s.live--
	if s.live == 0 {
		return nil
	}
	if s.parts != nil {
		p := &s.parts[h>>partShift]
		old := p.Load()
		if t := old.remove(h, at, tombstone); t != old {
			p.Store(t)
		}
		if s.live < manyNodes/8 {
			return s.resized(s.live)
		}
		return s
	}
	at.Store(tombstone)
	if len(s.hashes) > minSlots && s.live*8 < uint32(len(s.hashes)) {
		return s.resized(s.live)
	}
	return s
}

// resized returns an undivided copy of s that is sized for n nodes.
func (s *slots[T]) resized(n uint32) *slots[T] {
	to := newSlots[T](n)
	for h, p := range s.all() {
		to.put(h, p)
	}
	return to
}

// cut returns a copy of s that is divided into parts.
func (s *slots[T]) cut() *slots[T] {
	to := &slots[T]{parts: new([1 << partBits]atomic.Pointer[slots[T]])}
	for h, p := range s.all() {
		to.add(h, p)
	}
	return to
}

// only returns the single node of the table.
func (s *slots[T]) only() *node[T] {
	for _, n := range s.all() {
		return n
	}
	return nil
}
