package broker

import "github.com/myelin-mqtt/myelin/packet"

// smallPacket is the size up to which a packet needs no reservation; see package reserve.
const smallPacket = 64 << 10

// MemoryFree implements reserve.Client. It may be called from any goroutine.
func (c *conn) MemoryFree() { c.signal(sigMemoryFree) }

// reserveLargePacket is called with the beginning of an incomplete packet. It pauses the client if there is no memory
// for the rest.
func (c *conn) reserveLargePacket(w *worker, b []byte) error {
	size := packet.FrameSize(b)
	if size <= smallPacket || c.state != stOnline {
		return nil
	}
	if !w.b.largePackets.Reserve(c, size, len(b), w.opts.partialBytes(), w.nowNano) {
		return c.pauseAfterPacket(forMemory)
	}
	c.flags |= flagLargePacket
	w.turn.Expect(size)
	return nil
}

// releaseLargePacket gives back the memory of a packet, or ends the wait for it.
func (c *conn) releaseLargePacket(w *worker) {
	c.flags &^= flagLargePacket
	c.pause.end(forMemory)
	w.b.largePackets.Release(c, w.opts.partialBytes(), w.nowNano)
}

// partialBytes returns the memory limit for all large packets that are still arriving.
func (o *Options) partialBytes() int64 { return o.fit(o.MaxPartialBytes, DefaultMaxPartialBytes) }

// disconnectSlowest disconnects the slowest sender of a large packet, if other clients have waited too long for memory.
func (b *Broker) disconnectSlowest() {
	if c, found := b.largePackets.Slowest(b.now()); found {
		c.signal(sigLargePacketTooSlow)
	}
}

// largePacketTooSlow ends the connection because other clients are waiting for the memory of its incomplete packet.
func (c *conn) largePacketTooSlow(w *worker) error {
	return c.endConnection(w, packet.QuotaExceeded,
		"a large packet arrives slowly, and other clients wait for its memory (limits.max_partial_bytes)")
}
