// Package ids implements Set, which finds elements by their client identifier and needs only about 12 bytes for each.
// It stores a pointer and one byte of the hash, because the elements themselves have the identifier. A Go map with the
// identifier as its key needs three times as much, which matters with a million sessions. Callers have to protect a Set
// with a lock. Start with Set.
package ids

import (
	"hash/maphash"
	"iter"
)

// Named is what a Set holds: a pointer to something with a client identifier, which must not change while it is in the
// set.
type Named interface {
	comparable
	ClientID() string
}

// Set finds elements by their client identifier. Create it with New. It is not safe for concurrent use.
type Set[T Named] struct {
	seed  maphash.Seed
	parts []table[T] // one table, or several that are selected by the highest bits of the hash
	n     int
}

// table is a hash table with open addressing. Its length need not be a power of two, so it can grow in small steps and
// waste little memory.
type table[T Named] struct {
	tags  []uint8 // one byte of each hash; 0: empty
	items []T
	n     int
}

const (
	partBits  = 6
	partsFrom = 4096 // a larger set is split into several tables, so that growing never takes long
	minimum   = 8    // slots in the smallest table
)

// New returns an empty set. Sets with the same seed have the same Hash.
func New[T Named](seed maphash.Seed) *Set[T] {
	return &Set[T]{seed: seed, parts: make([]table[T], 1)}
}

// Hash returns the hash of an identifier. Its lowest six bits are not used by the set, and may select one of several
// sets.
func (s *Set[T]) Hash(id string) uint64 { return maphash.String(s.seed, id) }

// Len returns the number of elements.
func (s *Set[T]) Len() int { return s.n }

// Reserve allocates memory for about n elements in an empty set.
func (s *Set[T]) Reserve(n int) {
	if s.n > 0 {
		return
	}
	if n > partsFrom {
		s.parts = make([]table[T], 1<<partBits)
	}
	for i := range s.parts {
		s.resize(&s.parts[i], max(minimum, n/len(s.parts)*5/4))
	}
}

// Get returns the element with an identifier, or the zero value.
func (s *Set[T]) Get(id string) (x T) {
	h := s.Hash(id)
	t := s.part(h)
	if i, ok := t.find(h, id); ok {
		return t.items[i]
	}
	return x
}

// Put adds x, or replaces the element with the same identifier.
func (s *Set[T]) Put(x T) {
	id := x.ClientID()
	h := s.Hash(id)
	t := s.part(h)
	if i, ok := t.find(h, id); ok {
		t.items[i] = x
		return
	}
	if len(s.parts) == 1 && s.n >= partsFrom {
		s.cut()
		t = s.part(h)
	}
	s.put(t, h, x)
	s.n++
}

// put adds x to t, which grows if necessary.
func (s *Set[T]) put(t *table[T], h uint64, x T) {
	if 8*(t.n+1) > 7*len(t.tags) {
		s.resize(t, max(minimum, len(t.tags)+len(t.tags)/4))
	}
	t.put(h, x)
}

// Delete removes the element with an identifier, if there is one.
func (s *Set[T]) Delete(id string) {
	h := s.Hash(id)
	t := s.part(h)
	gap, ok := t.find(h, id)
	if !ok {
		return
	}
	s.n--
	t.n--
	t.close(gap, func(x T) uint64 { return s.Hash(x.ClientID()) })
	if len(t.tags) > minimum && 3*t.n < len(t.tags) {
		s.resize(t, max(minimum, t.n+t.n/2))
	}
}

// All yields the elements in no particular order. The set must not be changed meanwhile.
func (s *Set[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range s.parts {
			for x := range s.Part(i) {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// Parts returns the number of parts of the set, which all have about the same size. Use it with Part to visit a large
// set without holding a lock all the time. Elements stay in their part while the number of parts is unchanged.
func (s *Set[T]) Parts() int { return len(s.parts) }

// Part yields the elements in one part. The set must not be changed meanwhile.
func (s *Set[T]) Part(i int) iter.Seq[T] {
	return func(yield func(T) bool) {
		t := &s.parts[i]
		for j, tag := range t.tags {
			if tag != 0 && !yield(t.items[j]) {
				return
			}
		}
	}
}

// From returns the elements of the part that covers hash h, and the first hash of the next part, or 0 after the last
// part. Parts are ordered by hash, so a caller that continues with next misses no element, even if the number of parts
// has changed. The set must not be changed during the iteration.
func (s *Set[T]) From(h uint64) (things iter.Seq[T], next uint64) {
	if len(s.parts) == 1 {
		return s.Part(0), 0
	}
	i := h >> (64 - partBits)
	return s.Part(int(i)), (i + 1) << (64 - partBits)
}

func (s *Set[T]) part(h uint64) *table[T] {
	if len(s.parts) == 1 {
		return &s.parts[0]
	}
	return &s.parts[h>>(64-partBits)]
}

// cut divides the set into parts.
func (s *Set[T]) cut() {
	old := s.parts[0]
	s.parts = make([]table[T], 1<<partBits)
	for i, tag := range old.tags {
		if tag == 0 {
			continue
		}
		h := s.Hash(old.items[i].ClientID())
		t := s.part(h)
		s.put(t, h, old.items[i])
	}
}

func (s *Set[T]) resize(t *table[T], size int) {
	old := *t
	*t = table[T]{tags: make([]uint8, size), items: make([]T, size)}
	for i, tag := range old.tags {
		if tag != 0 {
			t.put(s.Hash(old.items[i].ClientID()), old.items[i])
		}
	}
}

func tag(h uint64) uint8 { return max(1, uint8(h>>8)) }

// home returns the slot at which the search for a hash begins.
func (t *table[T]) home(h uint64) int {
	return int(uint64(uint32(h>>16)) * uint64(len(t.tags)) >> 32)
}

func (t *table[T]) next(i int) int {
	i++
	if i == len(t.tags) {
		return 0
	}
	return i
}

// find returns the slot of the identifier id, whose hash is h. ok is false if id is not in the table. The search always
// ends, because a table is never full.
func (t *table[T]) find(h uint64, id string) (i int, ok bool) {
	if t.n == 0 {
		return 0, false
	}
	want := tag(h)
	for i = t.home(h); t.tags[i] != 0; i = t.next(i) {
		if t.tags[i] == want && t.items[i].ClientID() == id {
			return i, true
		}
	}
	return 0, false
}

func (t *table[T]) put(h uint64, x T) {
	i := t.home(h)
	for t.tags[i] != 0 {
		i = t.next(i)
	}
	t.tags[i] = tag(h)
	t.items[i] = x
	t.n++
}

// close empties a slot, and moves later elements into the gap so that a search still finds them.
func (t *table[T]) close(gap int, hash func(T) uint64) {
	size := len(t.tags)
	for i := t.next(gap); t.tags[i] != 0; i = t.next(i) {
		home := t.home(hash(t.items[i]))
		if (i-home+size)%size >= (i-gap+size)%size {
			t.tags[gap] = t.tags[i]
			t.items[gap] = t.items[i]
			gap = i
		}
	}
	var none T
	t.tags[gap] = 0
	t.items[gap] = none
}
