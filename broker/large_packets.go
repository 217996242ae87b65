package broker

import (
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// largePackets limits the memory for large packets that have arrived in part. If there is none left, the broker stops
// reading from the client until others have finished. There is always room for one packet.
type largePackets struct {
	mu       sync.Mutex
	used     int64 // the sizes of the packets that have memory
	arriving map[*conn]largePacket
	waiting  []largePacket // in the order of their arrival
}

// largePacket is a large packet that has arrived in part.
type largePacket struct {
	c     *conn
	size  int
	have  int   // bytes that have arrived
	since int64 // when it got memory, or began to wait for it, as returned by Broker.now
}

const (
	// smallPacket is the size up to which packets need no reservation.
	smallPacket = 64 << 10
	// slowPacketTimeout is how long others wait for the memory of a packet that arrives slowly.
	slowPacketTimeout = 10 * time.Second
)

// reserveLargePacket is called with the beginning of an incomplete packet. It pauses the client if there is no memory
// for the rest.
func (c *conn) reserveLargePacket(w *worker, b []byte) error {
	size := packet.FrameSize(b)
	if size <= smallPacket || c.state != stOnline {
		return nil
	}
	if !w.b.largePackets.reserve(c, size, len(b), w.opts.partialBytes(), w.nowNano) {
		c.flags |= flagAwaitsMemory
		return c.pause()
	}
	c.flags |= flagLargePacket
	w.turn.Expect(size)
	return nil
}

// releaseLargePacket gives back the memory of a packet, or ends the wait for it.
func (c *conn) releaseLargePacket(w *worker) {
	c.flags &^= flagLargePacket | flagAwaitsMemory
	w.b.largePackets.release(c, w.opts.partialBytes(), w.nowNano)
}

// partialBytes returns the memory for large packets.
func (o *Options) partialBytes() int64 { return o.fit(o.MaxPartialBytes, DefaultMaxPartialBytes) }

func (r *largePackets) reserve(c *conn, size, have int, budget, now int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a, ok := r.arriving[c]; ok {
		a.have = have
		r.arriving[c] = a
		return true
	}
	a := largePacket{c, size, have, now}
	if len(r.waiting) == 0 && r.tryReserve(a, budget) {
		return true
	}
	r.waiting = append(r.waiting, a)
	return false
}

// arrived notes that the packet of c is complete, so that it does not count as slow.
func (r *largePackets) arrived(c *conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a, ok := r.arriving[c]; ok {
		a.have = a.size
		r.arriving[c] = a
	}
}

// tryReserve reserves memory for a packet if there is enough. The caller holds mu.
func (r *largePackets) tryReserve(a largePacket, budget int64) bool {
	if r.used > 0 && r.used+int64(a.size) > budget {
		return false
	}
	if r.arriving == nil {
		r.arriving = map[*conn]largePacket{}
	}
	r.used += int64(a.size)
	r.arriving[a.c] = a
	return true
}

// release removes c, and wakes those that get its memory.
func (r *largePackets) release(c *conn, budget, now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a, ok := r.arriving[c]; ok {
		r.used -= int64(a.size)
		delete(r.arriving, c)
	}
	still := r.waiting[:0]
	for _, a := range r.waiting {
		switch {
		case a.c == c:
		case len(still) == 0 && r.tryReserve(largePacket{a.c, a.size, a.have, now}, budget):
			a.c.signal(sigMemoryFree)
		default:
			still = append(still, a)
		}
	}
	clear(r.waiting[len(still):])
	r.waiting = still
}

// slowest returns the client whose packet arrives at the lowest rate, if another one has waited too long for memory, or
// nil.
func (r *largePackets) slowest(now int64) (c *conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 || now-r.waiting[0].since < int64(slowPacketTimeout) {
		return nil
	}
	least := 0.0
	for _, a := range r.arriving {
		if a.have == a.size {
			continue
		}
		past := now - a.since
		if rate := float64(a.have) / float64(past); past >= int64(slowPacketTimeout) && (c == nil || rate < least) {
			c = a.c
			least = rate
		}
	}
	return c
}

// disconnectSlowest disconnects the client that slowest returns.
func (b *Broker) disconnectSlowest() {
	if c := b.largePackets.slowest(b.now()); c != nil {
		c.signal(sigLargePacketTooSlow)
	}
}

// largePacketTooSlow ends the connection because others wait for the memory of its packet.
func (c *conn) largePacketTooSlow(w *worker) error {
	return c.endConnection(w, packet.QuotaExceeded,
		"a large packet arrives slowly, and other clients wait for its memory (limits.max_partial_bytes)")
}
