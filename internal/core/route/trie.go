package route

import (
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/topic"
)

// These methods change the table. Callers hold the lock of the shard.

// spot identifies the shard of a filter: its lock, its root, and the filter's hash within it.
type spot[T comparable] struct {
	*sync.Mutex
	root  *kids[T]
	hash  uint32 // of the whole filter if exact, else of its first level
	exact bool   // it has no wildcards, and is stored directly below the root
}

// find returns the node whose key is filter, or nil.
func (t *Table[T]) find(sp spot[T], filter string) *node[T] {
	if sp.exact {
		if at := sp.root.other.Load().whole(sp.hash, filter); at != nil {
			return at.Load()
		}
		return nil
	}
	k := sp.root
	h := sp.hash
	at := 0
	for k != nil {
		n := k.place(firstLevel(filter[at:]), h).node()
		if n == nil || !strings.HasPrefix(filter[at:], n.label()) {
			return nil
		}
		at += len(n.label())
		if at == len(filter) {
			return n
		}
		if filter[at] != '/' {
			return nil
		}
		at++
		h = t.levelHash(firstLevel(filter[at:]))
		k = n.kids.Load()
	}
	return nil
}

// grow returns the node whose key is filter, and creates it if necessary.
func (t *Table[T]) grow(sp spot[T], filter string) *node[T] {
	if sp.exact {
		if at := sp.root.other.Load().whole(sp.hash, filter); at != nil {
			return at.Load()
		}
		n := newNode[T](filter, 0)
		place[T]{k: sp.root, hash: sp.hash}.add(n)
		return n
	}
	k := sp.root
	h := sp.hash
	at := 0
	for {
		p := k.place(firstLevel(filter[at:]), h)
		n := p.node()
		if n == nil {
			n = newNode[T](filter, uint32(at))
			p.add(n)
			return n
		}
		same := common(n.label(), filter[at:])
		at += same
		if same < len(n.label()) {
			n = t.split(n, clip(filter[:at], filter))
			p.at.Store(n)
		}
		if at == len(filter) {
			return n
		}
		at++ // the separator
		h = t.levelHash(firstLevel(filter[at:]))
		if k = n.kids.Load(); k == nil {
			k = new(kids[T])
			n.kids.Store(k)
		}
	}
}

// split divides the label of n at the end of key. It returns a new node for key, whose only child carries the rest of
// the label and the contents of n.
func (t *Table[T]) split(n *node[T], key string) *node[T] {
	top := newNode[T](key, n.from)
	k := new(kids[T])
	low := n.replaced(n.key(), uint32(len(key)+1))
	level := firstLevel(low.label())
	h := t.levelHash(level)
	k.place(level, h).add(low)
	top.kids.Store(k)
	return top
}

// prune removes the node of a filter that has lost its last subscriber, and nodes above it that are no longer needed. A
// node that has only one child left and no subscribers is merged with it, so that no chains remain.
func (t *Table[T]) prune(sp spot[T], filter string) {
	if sp.exact {
		place[T]{k: sp.root, at: sp.root.other.Load().whole(sp.hash, filter), hash: sp.hash}.remove(t.tombstone)
		return
	}
	path := t.path(sp, filter)
	for i := len(path) - 1; i >= 0; i-- {
		p := path[i]
		n := p.node()
		if n.subs.Load() != nil {
			if c, _ := n.kids.Load().size(); c == 0 {
				n.kids.Store(nil)
			}
			return
		}
		switch size, c := n.kids.Load().size(); size {
		case 0:
			p.remove(t.tombstone)
		case 1:
			p.at.Store(c.replaced(c.key(), n.from))
			return
		default:
			return
		}
	}
}

// path returns the places of all nodes from the root to the node of filter, which must exist.
func (t *Table[T]) path(sp spot[T], filter string) []place[T] {
	var path []place[T]
	k := sp.root
	h := sp.hash
	at := 0
	for {
		p := k.place(firstLevel(filter[at:]), h)
		path = append(path, p)
		n := p.node()
		at = int(n.size)
		if at == len(filter) {
			return path
		}
		at++
		h = t.levelHash(firstLevel(filter[at:]))
		k = n.kids.Load()
	}
}

// spot returns the shard to which a filter belongs.
func (t *Table[T]) spot(filter string) spot[T] {
	if !topic.HasWildcard(filter) {
		sh, h := shardOf(&t.exact, t.seed, filter)
		return spot[T]{Mutex: &sh.mu, root: &sh.root, hash: h, exact: true}
	}
	level := firstLevel(filter)
	if level == "+" || level == "#" {
		return spot[T]{Mutex: &t.wild.mu, root: &t.wild.root}
	}
	sh, h := shardOf(&t.trie, t.seed, level)
	return spot[T]{Mutex: &sh.mu, root: &sh.root, hash: h}
}
