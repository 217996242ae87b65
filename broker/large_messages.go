package broker

import "sync/atomic"

// storeShare is the divisor that gives the limit for the store's unwritten data: Options.MaxPartialBytes / storeShare
// bytes. While the store is above that limit, new large messages have to wait.
const storeShare = 16

// maxStoreWaits is the maximum number of commits that a large packet waits for. Without this limit, a steady stream of
// small messages could delay the packet forever.
const maxStoreWaits = 8

// finishLargePacket releases the memory reservation of a large packet that is about to be handled. If the store has to
// catch up first, it pauses the client instead.
func (c *conn) finishLargePacket(w *worker) error {
	if w.b.largeMessages.MustWait(c, w.opts.partialBytes()/storeShare) || c.waitsForCommit(w) {
		w.b.largePackets.Arrived(c)
		return c.pauseAfterPacket(forMemory)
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

// outrunsStore reports whether a client has to wait because it publishes faster than the store can write. The receive
// window does not prevent that, because it limits neither QoS 0 messages nor bytes. Asking the store takes a lock, so a
// worker asks only once per smallPacket bytes.
func (c *conn) outrunsStore(w *worker) bool {
	if w.stored < smallPacket || w.counts.messages == 0 {
		return false
	}
	w.stored = 0
	return c.storeIsBehind(w)
}

// storeIsBehind reports whether the store has too much unwritten data. If so, c is woken with sigMemoryFree when the
// wait for the store is over.
func (c *conn) storeIsBehind(w *worker) bool {
	e := w.b.optional.buffering
	return e != nil && e.Behind(w.opts.partialBytes()/storeShare, &storeWaiter{c: c})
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
		x.c.MemoryFree()
	}
}

// Delayed implements store.DelayObserver.
func (x *storeWaiter) Delayed(token uint64) { x.Done(token, nil) }
