package broker

import (
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/store"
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

// maxStoreWaits is how many commits a large packet waits for. Streams of smaller ones may keep the store behind.
const maxStoreWaits = 8

// finishLargePacket is called before a large packet is handled. It gives back its memory, or pauses the client if the
// store has to catch up first.
func (c *conn) finishLargePacket(w *worker) error {
	if w.b.largeMessages.mustWait(c, w.opts.partialBytes()/storeShare) || c.waitsForCommit(w) {
		w.b.largePackets.arrived(c)
		c.flags |= flagAwaitsMemory
		return c.pause()
	}
	c.releaseLargePacket(w)
	return nil
}

// waitsForCommit reports whether a large packet has to wait because the store is behind.
func (c *conn) waitsForCommit(w *worker) bool {
	calls := c.ensureCalls()
	if calls.storeWaits < maxStoreWaits && c.storeIsBehind(w) {
		calls.storeWaits++
		return true
	}
	calls.storeWaits = 0
	return false
}

// outrunsStore reports whether a client has to wait because its messages have put the store behind. No window limits
// those with QoS 0, or the bytes of others. Asking takes a lock, so a loop asks only once for each smallPacket.
func (c *conn) outrunsStore(w *worker) bool {
	if w.stored < smallPacket || w.counts.messages == 0 {
		return false
	}
	w.stored = 0
	return c.storeIsBehind(w)
}

// storeIsBehind reports whether too many bytes wait to be written. If so, c gets sigMemoryFree later.
func (c *conn) storeIsBehind(w *worker) bool {
	e, ok := w.b.store.(store.Buffering)
	return ok && e.Behind(w.opts.partialBytes()/storeShare, &storeWaiter{c: c})
}

// storeWaiter wakes a client once: when the store has caught up, or has found the disk full.
type storeWaiter struct {
	c     *conn
	woken atomic.Bool
}

// Done implements store.Completer.
func (x *storeWaiter) Done(uint64, error) {
	woken := x.woken.Swap(true)
	if !woken {
		x.c.signal(sigMemoryFree)
	}
}

// Delayed implements store.DelayObserver.
func (x *storeWaiter) Delayed(token uint64) { x.Done(token, nil) }

// mustWait reports whether the store has more than limit bytes. If so, release wakes c when it frees any.
func (r *largeMessages) mustWait(c *conn, limit int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes.Load() <= limit {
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
	sizes := r.sizes[c]
	freed := int64(0)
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
