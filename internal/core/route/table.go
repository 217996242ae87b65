package route

import (
	"hash/maphash"
	"iter"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/topic"
)

// Bits of Sub.Opts.
const (
	NoLocal           uint8 = 1 << iota // messages that the session has published itself are not sent
	RetainAsPublished                   // the publisher's RETAIN flag is kept
	Durable                             // the session outlives its connection, so the store has to record its messages
	Spooled                             // the session is not Durable, but the store can keep its messages from a Durable Group
	Forward                             // the session is a forward, which gets all retained messages through the store
	Patient                             // all messages for this subscription go through the store, even at QoS 0
)

// Sub is a session's subscription to one filter.
type Sub[T comparable] struct {
	To   T
	ID   uint32 // subscription identifier; 0: none
	QoS  uint8
	Opts uint8
}

// shardBits is the base-2 logarithm of the number of shards. Writers in different shards do not block each other.
const shardBits = 6

// Table has all subscriptions. Create it with NewTable. All methods may be called from any goroutine.
type Table[T comparable] struct {
	seed      maphash.Seed
	epoch     atomic.Uint64
	count     counters
	tombstone *node[T]
	exact     [1 << shardBits]shard[T] // filters without wildcards, by the hash of the whole filter
	trie      [1 << shardBits]shard[T] // filters with wildcards, by the hash of their first level
	wild      shard[T]                 // filters whose first level is a wildcard
}

// shard is a part of the table with a lock for writers. It fills a cache line, so that writers do not slow down readers
// of another shard.
type shard[T comparable] struct {
	mu   sync.Mutex
	root kids[T]
	_    [32]byte
}

// counters are the sizes of the table. They are exact except for ended sessions in long lists; see list.forget.
type counters struct{ subs, shared, groups atomic.Int64 }

// NewTable returns an empty table.
func NewTable[T comparable]() *Table[T] {
	return &Table[T]{seed: maphash.MakeSeed(), tombstone: &node[T]{from: isTombstone}}
}

// Subscribe adds s to filter f, replacing any earlier subscription of s.To. If fresh is true, the caller guarantees
// that there is no earlier subscription, and the cost then does not depend on the number of subscribers. The table
// keeps references to f.Filter and f.Share.
func (t *Table[T]) Subscribe(f topic.Filter, s Sub[T], fresh bool) {
	sp := t.spot(f.Filter)
	sp.Lock()
	defer sp.Unlock()
	n := t.grow(sp, f.Filter)
	l := n.subs.Load()
	if f.Shared() {
		n.subs.Store(l.join(f, s, fresh, &t.count))
	} else {
		nl, added := l.add(s, fresh)
		n.subs.Store(nl)
		t.count.subs.Add(int64(added))
	}
	t.epoch.Add(1)
}

// Unsubscribe removes the subscription of a session that has not ended, and reports whether there was one. No later
// Find returns the subscription. The cost grows with the number of subscribers of f.
func (t *Table[T]) Unsubscribe(f topic.Filter, to T) bool { return t.Forget(f, to, nil) }

// Forget removes the subscription of a session that has ended, and reports whether there was one.
//
// The cost does not depend on the number of subscribers. In a long list the session is only counted, until a quarter of
// the list has ended. Until then Find still returns it, so callers must skip ended sessions. gone must return true for
// every ended session. It is called with a lock held, and must not call the table. A session must not subscribe again
// after Forget. With gone == nil, Forget is the same as Unsubscribe.
func (t *Table[T]) Forget(f topic.Filter, to T, gone func(T) bool) bool {
	sp := t.spot(f.Filter)
	sp.Lock()
	defer sp.Unlock()
	n := t.find(sp, f.Filter)
	if n == nil {
		return false
	}
	l := n.subs.Load()
	had := gone == nil && l.has(f, to) // removed may be 0 nevertheless, if a cleaning corrects the number
	nl := l
	removed := 0
	if f.Shared() {
		nl, removed = l.leave(f.Share, to, gone, &t.count)
	} else if l != nil {
		nl, removed = l.forget(to, gone)
		t.count.subs.Add(-int64(removed))
	}
	if nl != l {
		n.subs.Store(nl)
		if nl == nil {
			t.prune(sp, f.Filter)
		}
		t.epoch.Add(1)
	}
	return had || removed != 0
}

// Epoch returns a number that changes with the table. A result that was computed after a call of Epoch is valid as long
// as Epoch returns the same.
func (t *Table[T]) Epoch() uint64 { return t.epoch.Load() }

// Len returns the number of subscribers of a filter that is not shared. Some of them may have ended.
func (t *Table[T]) Len(filter string) int {
	sp := t.spot(filter)
	sp.Lock()
	defer sp.Unlock()
	if n := t.find(sp, filter); n != nil && n.subs.Load() != nil {
		return len(n.subs.Load().subs())
	}
	return 0
}

// Group returns the shared subscription with this filter and share name, or nil if it has no members.
func (t *Table[T]) Group(f topic.Filter) *Group[T] {
	sp := t.spot(f.Filter)
	sp.Lock()
	defer sp.Unlock()
	n := t.find(sp, f.Filter)
	if n == nil {
		return nil
	}
	if g := n.subs.Load().group(f.Share); g != nil && g.Len() > 0 {
		return g
	}
	return nil
}

// Stats are the sizes of a table.
type Stats struct {
	Subscriptions int // including shared ones
	Shared        int // members of shared subscriptions
	Groups        int // shared subscriptions
}

// Stats returns the sizes of the table. Ended sessions are not counted, even if the table still has them.
func (t *Table[T]) Stats() Stats {
	c := &t.count
	shared := int(max(c.shared.Load(), 0))
	return Stats{Subscriptions: int(max(c.subs.Load(), 0)) + shared, Shared: shared, Groups: int(c.groups.Load())}
}

// All yields every subscription in no particular order, without holding a lock. Subscriptions that change meanwhile may
// or may not appear, and the same goes for subscriptions of ended sessions.
func (t *Table[T]) All() iter.Seq2[topic.Filter, Sub[T]] {
	return func(yield func(topic.Filter, Sub[T]) bool) {
		for i := range t.exact {
			if !t.exact[i].root.each(yield) || !t.trie[i].root.each(yield) {
				return
			}
		}
		t.wild.root.each(yield)
	}
}

// shardOf returns the shard of a key, and the key's hash in it.
func shardOf[T comparable](shards *[1 << shardBits]shard[T], seed maphash.Seed, key string) (*shard[T], uint32) {
	h := maphash.String(seed, key)
	return &shards[h>>(64-shardBits)], uint32(h)
}

// levelHash returns the hash of a level among the children of a node.
func (t *Table[T]) levelHash(level string) uint32 { return uint32(maphash.String(t.seed, level)) }

// clip copies s, a prefix of whole, so that the result does not keep the rest of whole in memory. If s is all of whole,
// no copy is made.
func clip(s, whole string) string {
	if len(s) == len(whole) {
		return whole
	}
	return strings.Clone(s)
}
