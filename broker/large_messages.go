package broker

import (
	"sync"
	"sync/atomic"
)

// largeMessages limits the large messages that wait for the store, which needs many copies of each. While it has enough
// of them, complete packets stay in the memory that largePackets has given them.
type largeMessages struct {
	bytes atomic.Int64 // the sum of sizes; it changes under mu

	mu      sync.Mutex
	sizes   map[*conn]map[uint64]int64 // by the token of the message
	waiting []*conn
}

// Further large messages wait while the store has more than Options.MaxPartialBytes / storeShare bytes of them.
const storeShare = 16

// finishLargePacket is called before a large packet is handled. It gives back its memory, or pauses the client if the
// store has to catch up first.
func (c *conn) finishLargePacket(t *worker) error {
	if t.b.largeMessages.mustWait(c, t.opts.partialBytes()/storeShare) {
		t.b.largePackets.arrived(c)
		c.flags |= flagAwaitsMemory
		return c.pause()
	}
	c.releaseLargePacket(t)
	return nil
}

// mustWait reports whether the store has more than most bytes. If so, release wakes c when it frees any.
func (r *largeMessages) mustWait(c *conn, most int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes.Load() <= most {
		return false
	}
	r.waiting = append(r.waiting, c)
	return true
}

// add counts a message until the store reports its token.
func (r *largeMessages) add(c *conn, token uint64, size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sizes == nil {
		r.sizes = map[*conn]map[uint64]int64{}
	}
	if r.sizes[c] == nil {
		r.sizes[c] = map[uint64]int64{}
	}
	r.bytes.Add(int64(size) - r.sizes[c][token])
	r.sizes[c][token] = int64(size)
}

// release forgets the messages of c that have a result, or all of them if results is nil.
func (r *largeMessages) release(c *conn, results []storeResult) {
	if r.bytes.Load() == 0 { // small messages need no lock
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	sizes, freed := r.sizes[c], int64(0)
	for _, x := range results {
		freed += sizes[x.token]
		delete(sizes, x.token)
	}
	if results == nil || len(sizes) == 0 {
		for _, size := range sizes {
			freed += size
		}
		delete(r.sizes, c)
	}
	if freed == 0 {
		return
	}
	r.bytes.Add(-freed)
	for _, other := range r.waiting {
		other.signal(sigMemoryFree)
	}
	r.waiting = nil
}
