package tcp

import (
	"slices"
	"sort"
	"time"
)

// half is one direction of a connection. Every byte before the sequence number half.next has been delivered or reported
// as a gap. Sequence numbers wrap around, so they are always compared by the sign of their 32-bit difference.
type half struct {
	known   bool   // next is valid
	next    uint32 // sequence number of the next byte
	first   uint32 // sequence number of the SYN
	acked   uint32 // highest acknowledgement by the other end, if any
	answers bool   // acked is valid

	waiting []chunk   // segments behind a hole of either direction, sorted
	held    int       // bytes in them
	later   int       // acknowledgements of data behind the hole
	since   time.Time // the first of them
	passed  time.Time // of the data that was delivered last

	senders []MAC // the hardware addresses of its segments

	fin, done bool
	finAt     uint32

	lastSeq  uint32 // of the last segment with data, to recognize frames that were captured twice
	lastSize int
	lastTime time.Time
}

// chunk is the payload of a TCP segment. A chunk that arrives out of order is buffered until the earlier data has
// arrived.
type chunk struct {
	seq     uint32
	b       []byte
	missing int
	at      time.Time
	number  int // in the order of the capture
}

func (c chunk) end() uint32 { return c.seq + uint32(len(c.b)+c.missing) }

// hole reports whether bytes are missing before the first held segment.
func (h *half) hole() bool { return len(h.waiting) > 0 && int32(h.waiting[0].seq-h.next) > 0 }

// arrived reports whether the other end has acknowledged all bytes before the first held segment.
func (h *half) arrived() bool {
	return len(h.waiting) > 0 && h.answers && int32(h.acked-h.waiting[0].seq) >= 0
}

// precedes reports whether h has a buffered segment that must be delivered before x. x comes from the opposite
// direction, and may be the reply to the buffered segment.
func (h *half) precedes(x chunk) bool {
	return len(h.waiting) > 0 && h.waiting[0].number <= x.number && (!h.hole() || h.arrived())
}

// data delivers a segment, or holds it while earlier ones are missing.
func (a *Assembler) data(c *Conn, from int, x chunk) {
	h := &c.halves[from]
	other := &c.halves[1-from]
	at := x.at
	if !h.known {
		h.known = true
		h.next = x.seq
	}
	double := x.seq == h.lastSeq && len(x.b) == h.lastSize && at.Sub(h.lastTime) < doubleTime
	if !double {
		h.lastSeq = x.seq
		h.lastSize = len(x.b)
		h.lastTime = at
	}
	if int32(x.end()-h.next) <= 0 {
		if !double && len(x.b) > 1 { // a single old byte is a TCP keep-alive
			c.Resent[from]++
		}
		return
	}
	if len(other.waiting) == 0 && c.unseen(1-from) > 0 {
		a.hold(other, chunk{seq: other.acked, at: at, number: x.number - 1})
	}
	if int32(x.seq-h.next) <= 0 && !other.precedes(x) {
		a.deliver(c, from, x)
	} else {
		a.hold(h, x)
	}
	a.drain(c)
	if a.held > maxHeld || h.held > maxHeldHalf || len(h.waiting) > maxWaiting {
		a.skipHole(c, from)
	}
}

// unseen returns how many bytes from c.Ends[from] have been acknowledged by the peer, but not yet passed to the
// Handler.
func (c *Conn) unseen(from int) int {
	h := &c.halves[from]
	if !h.known || !h.answers || !c.Seen[from] || !c.Established {
		return 0
	}
	// A difference of one may be the sequence number of a FIN that was not captured.
	if n := int(int32(h.acked - h.next)); n > 1 && !h.fin {
		return n
	}
	return 0
}

// deliver passes the new bytes of a segment to the handler. The segment must begin at or before the next expected
// sequence number.
func (a *Assembler) deliver(c *Conn, from int, x chunk) {
	h := &c.halves[from]
	if x.number != a.count && x.at.Before(h.passed) { // it has waited for a segment that was sent again
		x.at = h.passed
	}
	old := int(h.next - x.seq)
	at := x.at
	h.passed = at
	h.next = x.end()
	if old < len(x.b) {
		a.handler.Data(c, from, at, x.b[old:])
		old = len(x.b)
	}
	if lost := len(x.b) + x.missing - old; lost > 0 {
		c.Lost[from] += int64(lost)
		a.handler.Gap(c, from, at, lost)
	}
}

// hold buffers a copy of a segment that cannot be delivered yet, unless the preceding buffered segment already covers
// it.
func (a *Assembler) hold(h *half, x chunk) {
	i := sort.Search(len(h.waiting), func(i int) bool { return int32(h.waiting[i].seq-x.seq) > 0 })
	if i > 0 {
		if before := h.waiting[i-1]; int32(before.end()-x.end()) >= 0 {
			return
		}
	}
	// Overlaps stay: drain cuts them.
	if len(h.waiting) == 0 {
		h.later = 0
	}
	x.b = slices.Clone(x.b)
	h.waiting = slices.Insert(h.waiting, i, x)
	h.held += len(x.b)
	a.held += len(x.b)
}

// drain delivers the buffered segments that no longer have to wait. It interleaves the two directions in capture order.
func (a *Assembler) drain(c *Conn) {
	for from, idle := 0, 0; idle < 2; {
		h := &c.halves[from]
		if len(h.waiting) == 0 || h.hole() || c.halves[1-from].precedes(h.waiting[0]) {
			from = 1 - from
			idle++
			continue
		}
		x := h.waiting[0]
		h.waiting[0] = chunk{}
		h.waiting = h.waiting[1:]
		h.later = 0
		idle = 0
		h.held -= len(x.b)
		a.held -= len(x.b)
		if int32(x.end()-h.next) > 0 {
			a.deliver(c, from, x)
		}
	}
}

// checkHole stops waiting for missing data if the receiver has acknowledged it. Such data reached the receiver without
// being captured, so it will not be retransmitted.
func (a *Assembler) checkHole(c *Conn, from int, at time.Time) {
	h := &c.halves[from]
	if !h.hole() || !h.arrived() {
		return
	}
	if h.later == 0 {
		h.since = at
	}
	// Without data behind the hole, one direction may just be ahead of the other in the capture.
	h.later++
	if (h.later >= holeSegments && h.held > 0) || at.Sub(h.since) >= holeTime {
		a.skipHole(c, from)
	}
}

// skipHole stops waiting for the bytes before the first buffered segment. It reports them as a gap, and delivers the
// segments that follow.
func (a *Assembler) skipHole(c *Conn, from int) {
	if !c.halves[from].hole() {
		from = 1 - from
	}
	if h := &c.halves[from]; h.hole() {
		x := h.waiting[0]
		lost := int(x.seq - h.next)
		if h.fin && x.seq == h.finAt+1 {
			lost-- // the number of the FIN
		}
		h.next = x.seq
		if lost > 0 {
			c.Lost[from] += int64(lost)
			a.handler.Gap(c, from, x.at, lost)
		}
	}
	a.drain(c)
}
