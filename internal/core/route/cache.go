package route

import (
	"hash/maphash"
	"slices"
	"unsafe"
)

// Entry is the Result for one topic name.
type Entry[T comparable] struct {
	Result[T]
	name   string
	epoch  uint64     // the epoch at which it was last valid
	from   []*list[T] // the lists that it was merged from
	weight int
	cached bool
	// Mark, CalmAt and ExemptAt are free for the owner of the cache to use. They are 0 in a new entry.
	Mark, CalmAt, ExemptAt uint32
}

// Cached reports whether the entry belongs to one topic name permanently, so that its address identifies the name.
// Other entries are overwritten by the next Find.
func (e *Entry[T]) Cached() bool { return e.cached }

// Name returns the topic name of a cached entry, or "".
func (e *Entry[T]) Name() string {
	if !e.cached {
		return ""
	}
	return e.name
}

const (
	// CacheSlots is the default number of names in a cache.
	CacheSlots = 8192
	// maxCachedName is the length of the longest name that is cached, in bytes.
	maxCachedName = 1024
	// maxCachedSubs limits the total number of subscribers in all entries. Entries share the table's lists where
	// possible, but they also keep outdated lists alive. Without this limit, a few thousand topics with a few thousand
	// subscribers each would fill the memory. A cache with fewer slots has a lower limit.
	maxCachedSubs = 1 << 20
	// maxCachedEntry limits the number of subscribers in one entry. The cache keeps only the most recent result that
	// exceeds this limit.
	maxCachedEntry = maxCachedSubs / 16
)

// Cache caches the routing results of one event loop by topic name. Each name has two possible slots. A name is cached
// on its second use, so that names that are used only once evict nothing. Entries are valid until the table's epoch
// changes. A Cache is not safe for concurrent use.
type Cache[T comparable] struct {
	t       *Table[T]
	entries []*Entry[T]
	tags    []slotTags
	weight  int // subscribers in all entries
	hand    int // the next slot for Sweep
	lastHit int // the slot to try first, because a busy publisher repeats its topic
	walker  walker[T]
	merger  merger[T]
	scratch Entry[T]
	large   Entry[T] // see maxCachedEntry
}

// slotTags holds 16-bit hash fragments for one cache slot. They let a lookup detect a miss without reading the entry,
// which is probably not in the processor's cache.
type slotTags struct {
	held uint16 // of the entry's name; 0: the slot is empty
	seen uint16 // of the last name that was not found
}

func tagOf(h uint64) uint16 { return uint16(h>>48) | 1 }

// NewCache returns a cache of t for the given number of names, rounded up to a power of two. If slots is 0, it uses
// CacheSlots.
func NewCache[T comparable](t *Table[T], slots int) *Cache[T] {
	if slots <= 0 {
		slots = CacheSlots
	}
	n := 2
	for n < slots {
		n *= 2
	}
	return &Cache[T]{t: t, entries: make([]*Entry[T], n), tags: make([]slotTags, n), walker: walker[T]{seed: t.seed}}
}

// Find returns who gets a message with this topic name. The entry is valid until the next Find, and does not refer to
// name. Find takes no lock, and allocates nothing if the name is cached.
func (c *Cache[T]) Find(name []byte) *Entry[T] {
	epoch := c.t.epoch.Load() // before the search: if the table changes meanwhile, the result is outdated but not wrong
	if e := c.entries[c.lastHit]; e != nil && e.epoch == epoch && e.name == string(name) {
		return e
	}
	h := maphash.Bytes(c.t.seed, name)
	i, known := c.slot(name, h)
	if known && c.entries[i].epoch == epoch {
		c.lastHit = i
		return c.entries[i]
	}
	return c.miss(name, h, epoch, i, known)
}

// slot returns the index of the slot that holds name, whose hash is h. If name is not cached, known is false and i is
// the slot in which to cache it.
func (c *Cache[T]) slot(name []byte, h uint64) (i int, known bool) {
	mask := uint64(len(c.entries) - 1)
	first := int(h & mask)
	second := int(h >> 32 & mask)
	a := c.tags[first].held
	if a == tagOf(h) && c.entries[first].name == string(name) {
		return first, true
	}
	b := c.tags[second].held
	known = b == tagOf(h) && c.entries[second].name == string(name)
	if known || (a != 0 && (b == 0 || h&(1<<31) != 0)) {
		return second, known
	}
	return first, false
}

// miss searches the table, and caches the result in slot i if the name has been used before.
func (c *Cache[T]) miss(name []byte, h, epoch uint64, i int, known bool) *Entry[T] {
	if len(name) == 0 {
		c.scratch = Entry[T]{}
		return &c.scratch
	}
	old := c.entries[i]
	tag := tagOf(h)
	// The unsafe string is not used after the search, and the caller's bytes do not change meanwhile.
	c.walker.walk(c.t, unsafe.String(&name[0], len(name)), h)
	c.walker.name = ""
	if known && slices.Equal(old.from, c.walker.lists) { // lists are immutable, so the change of the table was elsewhere
		old.epoch = epoch
		return old
	}
	r, lasting := c.merge()
	weight := 1 + len(r.Subs) + len(r.Groups)
	for _, o := range r.Overlaps {
		weight += 4 * len(o.subs)
	}
	if weight > maxCachedEntry || len(name) > maxCachedName || (!known && c.tags[i].seen != tag) {
		if known {
			c.drop(i)
		}
		c.tags[i].seen = tag
		c.scratch = Entry[T]{Result: r}
		return &c.scratch
	}
	n := &Entry[T]{Result: r, epoch: epoch, from: slices.Clone(c.walker.lists), weight: weight, cached: true}
	if !lasting {
		n.Subs = slices.Clone(r.Subs)
		n.Groups = slices.Clone(r.Groups)
	}
	if known {
		n.name = old.name
	} else {
		n.name = string(name)
	}
	c.put(i, n, tag)
	return n
}

// merge combines the lists that the walker found into one Result, reusing the last large result if the lists are the
// same. lasting reports whether the result stays valid after the next merge.
func (c *Cache[T]) merge() (r Result[T], lasting bool) {
	if c.large.from != nil && slices.Equal(c.large.from, c.walker.lists) {
		return c.large.Result, true
	}
	r, lasting = c.merger.merge(c.walker.lists)
	if len(r.Subs) > maxCachedEntry { // above keepSubs, so the merger does not use that slice again
		r.Groups = slices.Clone(r.Groups)
		c.large = Entry[T]{Result: r, from: slices.Clone(c.walker.lists)}
	}
	return r, lasting
}

// put stores n in slot i, and evicts entries as the limit on subscribers requires. n must be newly allocated, because
// the address of an entry identifies its name.
func (c *Cache[T]) put(i int, n *Entry[T], tag uint16) {
	c.drop(i)
	for c.weight+n.weight > max(maxCachedSubs/CacheSlots*min(len(c.entries), CacheSlots), maxCachedEntry) {
		c.drop(c.nextSlot())
	}
	c.entries[i] = n
	c.tags[i].held = tag
	c.weight += n.weight
}

// drop empties a slot.
func (c *Cache[T]) drop(i int) {
	if e := c.entries[i]; e != nil {
		c.weight -= e.weight
		c.entries[i] = nil
		c.tags[i].held = 0
	}
}

// nextSlot returns the next slot to sweep or evict, cycling through all slots.
func (c *Cache[T]) nextSlot() int {
	i := c.hand
	c.hand = (i + 1) & (len(c.entries) - 1)
	return i
}

// Sweep removes outdated entries from the next n slots, so that names that are no longer used do not keep ended
// sessions in memory. The loop calls it regularly.
func (c *Cache[T]) Sweep(n int) {
	epoch := c.t.epoch.Load()
	for range min(n, len(c.entries)) {
		i := c.nextSlot()
		if e := c.entries[i]; e != nil && e.epoch != epoch {
			c.drop(i)
		}
	}
	c.scratch = Entry[T]{}
	c.large = Entry[T]{}
	c.walker.reset()
	c.merger.reset()
}
