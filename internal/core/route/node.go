package route

import (
	"math"
	"sync/atomic"
	"unsafe"

	"github.com/myelin-mqtt/myelin/topic"
)

// node is a node in the trie of filters. It holds the subscribers of one filter, or marks a point where filters branch.
// Its label can span several levels, so a filter needs at most two nodes however long it is. The cost of a search is
// thus bounded by the number and length of the filters.
type node[T comparable] struct {
	text *byte  // the key: all levels from the root to the end of the label
	size uint32 // length of the key
	from uint32 // where the label begins in the key; isTombstone marks a removed node in a slots table
	kids atomic.Pointer[kids[T]]
	subs atomic.Pointer[list[T]] // nil: the key has no subscribers
}

const isTombstone = math.MaxUint32

// newNode returns a node whose label is key[from:]. The node stores key as a pointer and a 32-bit length, which takes
// less memory than a string.
func newNode[T comparable](key string, from uint32) *node[T] {
	return &node[T]{text: unsafe.StringData(key), size: uint32(len(key)), from: from}
}

// kids are the children of a node or of a root. Their address stays the same when a node is split or merged, so readers
// that still have the old node see the same children.
type kids[T comparable] struct {
	plus  atomic.Pointer[node[T]]  // its label begins with +
	hash  atomic.Pointer[node[T]]  // its label is #
	other atomic.Pointer[slots[T]] // by the hash of the first level of the label
}

func (n *node[T]) key() string { return unsafe.String(n.text, int(n.size)) }

func (n *node[T]) label() string { return n.key()[n.from:] }

func (n *node[T]) tombstone() bool { return n.from == isTombstone }

// begins reports whether level is the first level of the label.
func (n *node[T]) begins(level string) bool {
	if n.tombstone() {
		return false
	}
	l := n.label()
	return len(l) >= len(level) && l[:len(level)] == level && (len(l) == len(level) || l[len(level)] == '/')
}

// replaced returns a new node with the children and subscribers of n, but with the given key and the label key[from:].
func (n *node[T]) replaced(key string, from uint32) *node[T] {
	c := newNode[T](key, from)
	c.kids.Store(n.kids.Load())
	c.subs.Store(n.subs.Load())
	return c
}

// place locates a child in its parent, so that a writer can add, replace or remove the child.
type place[T comparable] struct {
	k    *kids[T]
	at   *atomic.Pointer[node[T]] // nil: there is no such child
	hash uint32                   // of the level
	wild bool                     // it is + or #
}

// place finds the child of k whose label begins with level.
func (k *kids[T]) place(level string, h uint32) place[T] {
	switch level {
	case "+":
		return place[T]{k: k, at: &k.plus, wild: true}
	case "#":
		return place[T]{k: k, at: &k.hash, wild: true}
	}
	return place[T]{k: k, at: k.other.Load().level(h, level), hash: h}
}

func (p place[T]) node() *node[T] {
	if p.at == nil {
		return nil
	}
	return p.at.Load()
}

// add inserts n at the place, which must be empty.
func (p place[T]) add(n *node[T]) {
	if p.wild {
		p.at.Store(n)
		return
	}
	s := p.k.other.Load()
	if t := s.add(p.hash, n); t != s {
		p.k.other.Store(t)
	}
}

// remove removes the child.
func (p place[T]) remove(tombstone *node[T]) {
	if p.wild {
		p.at.Store(nil)
		return
	}
	s := p.k.other.Load()
	if t := s.remove(p.hash, p.at, tombstone); t != s {
		p.k.other.Store(t)
	}
}

// size returns the number of children. If there is exactly one child, it also returns that child.
func (k *kids[T]) size() (n int, one *node[T]) {
	if k == nil {
		return 0, nil
	}
	for _, c := range []*node[T]{k.plus.Load(), k.hash.Load()} {
		if c != nil {
			n++
			one = c
		}
	}
	if s := k.other.Load(); s != nil {
		n += int(s.live)
		if n == 1 {
			one = s.only()
		}
	}
	return n, one
}

// each yields the subscriptions of all nodes below k.
func (k *kids[T]) each(yield func(topic.Filter, Sub[T]) bool) bool {
	for todo := k.appendTo(nil); len(todo) > 0; {
		n := todo[len(todo)-1]
		if !n.subs.Load().each(n.key(), yield) {
			return false
		}
		todo = n.kids.Load().appendTo(todo[:len(todo)-1])
	}
	return true
}

// appendTo appends the children to a list. k may be nil.
func (k *kids[T]) appendTo(all []*node[T]) []*node[T] {
	if k == nil {
		return all
	}
	for _, n := range []*node[T]{k.plus.Load(), k.hash.Load()} {
		if n != nil {
			all = append(all, n)
		}
	}
	for _, n := range k.other.Load().all() {
		all = append(all, n)
	}
	return all
}

// common returns the length in bytes of the whole levels that a and b share as a prefix. Their first levels must be
// equal.
func common(a, b string) int {
	for n := 0; ; n++ {
		la, _, ma := topic.Cut(a[n:])
		lb, _, mb := topic.Cut(b[n:])
		if la != lb {
			return n - 1 // without the separator before the first different level
		}
		n += len(la)
		if !ma || !mb {
			return n
		}
	}
}

// firstLevel returns the first level of a label.
func firstLevel(label string) string {
	level, _, _ := topic.Cut(label)
	return level
}
