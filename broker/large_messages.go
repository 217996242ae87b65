package broker

import "sync/atomic"

// Further large messages wait while the store has more than Options.MaxPartialBytes / storeShare bytes of them.
const storeShare = 16

// maxStoreWaits is how many commits a large packet waits for. Streams of smaller ones may keep the store behind.
const maxStoreWaits = 8

// finishLargePacket is called before a large packet is handled. It gives back its memory, or pauses the client if the
// store has to catch up first.
func (c *conn) finishLargePacket(w *worker) error {
	if w.b.largeMessages.MustWait(c, w.opts.partialBytes()/storeShare) || c.waitsForCommit(w) {
		w.b.largePackets.Arrived(c)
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
