package tcp

import (
	"container/list"
	"net/netip"
	"time"
)

// Handler receives the reassembled streams of all connections. In each method, from is the sender's index in Conn.Ends.
type Handler interface {
	// Data passes the next bytes of a stream. They are valid only during the call.
	Data(c *Conn, from int, at time.Time, b []byte)
	// Gap reports n bytes of a stream that the capture lacks.
	Gap(c *Conn, from int, at time.Time, n int)
	// Closed is called once for each connection, after its last data.
	Closed(c *Conn, at time.Time, end End)
}

// End says how a connection ended.
type End uint8

// The ways in which a connection can end.
const (
	CaptureEnded End = iota // the connection was still open, or the Assembler had no room for it
	Finished                // both sides sent FIN
	Reset                   // one side sent RST
	Reused                  // a new connection has the same addresses and ports
)

// Conn is a TCP connection.
type Conn struct {
	// Ends are the addresses. The first one opened the connection, unless Midway is set.
	Ends [2]netip.AddrPort
	// Midway means that the capture begins in the middle of the connection.
	Midway bool
	// Opened, Accepted and Ready are the times of the SYN, the SYN-ACK and the final ACK of the handshake. A time is
	// zero if the capture lacks the segment.
	Opened, Accepted, Ready time.Time
	// Attempts counts the SYNs of the first end.
	Attempts int
	// Seen[i] is true if the capture has a segment from Ends[i].
	Seen [2]bool
	// Established means that a segment other than SYN and RST was captured.
	Established bool
	// Refused is set if an ICMP message has answered the SYN.
	Refused Refusal
	// Resent counts the segments of each end that repeated data.
	Resent [2]int
	// Lost counts the bytes of each end that the capture lacks.
	Lost [2]int64
	// By is the end that closed the connection first, or -1. Closing is the time of its FIN or RST.
	By      int
	Closing time.Time
	// Stranger is set if the RST has the IP address of Ends[By], but seems to come from another machine.
	Stranger *Stranger
	// User is for the Handler's own data about the connection.
	User any

	halves [2]half
	closed bool
	ending time.Time     // both ends have sent a FIN, but data is missing
	tried  time.Time     // of the last SYN or SYN-ACK
	list   *list.List    // opening, order or old
	place  *list.Element // in list
}

const (
	maxConns     = 100_000  // open connections at a time
	maxOpening   = 10_000   // connections whose handshake is incomplete
	maxClosed    = 10_000   // closed ones that are remembered
	maxEnding    = 1_000    // connections that ended and lack data, which may still come
	maxHeld      = 64 << 20 // bytes behind holes, of all connections
	maxHeldHalf  = 4 << 20  // of one direction
	maxWaiting   = 4_096    // segments of one direction
	holeSegments = 16       // segments after which acknowledged data counts as not captured
	holeTime     = time.Second
	openingTime  = 75 * time.Second // longer than any pause between two SYNs
	doubleTime   = time.Millisecond // no sender repeats a segment within this time
)

// Assembler puts the segments of TCP connections in order. It is not safe for concurrent use.
//
// Two invariants hold between calls. Every connection in Assembler.conns is in exactly one of the lists
// Assembler.opening, Assembler.order and Assembler.old. Assembler.held is the total size of the buffered segments of
// all connections.
type Assembler struct {
	handler Handler
	conns   map[[2]netip.AddrPort]*Conn
	opening list.List // of *Conn that are not established, the least recently used first
	order   list.List // of established ones, in the same order
	old     list.List // of closed ones, the oldest first
	ending  []*Conn   // the oldest first
	held    int
	count   int // numbers the segments
}

// NewAssembler returns an Assembler that calls the handler.
func NewAssembler(h Handler) *Assembler {
	return &Assembler{handler: h, conns: map[[2]netip.AddrPort]*Conn{}}
}

// Add processes the next captured segment. If the segment is a repeated SYN, Add returns the connection that the client
// is trying to open. Otherwise it returns nil.
func (a *Assembler) Add(s Segment, at time.Time) (repeated *Conn) {
	a.expire(at)
	if s.Refused != "" {
		a.refuse(s, at)
		return nil
	}
	c, from := a.conn(s, at)
	if c == nil {
		return nil
	}
	c.Seen[from] = true
	c.noteSender(from, s)
	c.Established = c.Established || (!s.SYN && !s.RST)
	if s.SYN && !s.ACK && (c.Attempts == 0 || at.Sub(c.tried) >= doubleTime) {
		c.Attempts++
		if c.Attempts > 1 {
			repeated = c
		}
	}
	if c.Established {
		c.moveTo(&a.order)
	} else {
		c.tried = at
		c.moveTo(&a.opening)
	}
	if a.order.Len() > maxConns {
		a.remove(a.order.Front().Value.(*Conn), at, CaptureEnded)
	}
	a.segment(c, from, s, at)
	return repeated
}

// expire closes connections that have timed out. One case is a stalled handshake. In the other, both sides sent FIN
// more than holeTime ago, but some data is still missing.
func (a *Assembler) expire(at time.Time) {
	for e := a.opening.Front(); e != nil; e = a.opening.Front() {
		c := e.Value.(*Conn)
		if a.opening.Len() <= maxOpening && at.Sub(c.tried) < openingTime {
			break
		}
		a.remove(c, at, CaptureEnded)
	}
	for len(a.ending) > 0 && (len(a.ending) > maxEnding || at.Sub(a.ending[0].ending) > holeTime) {
		x := a.ending[0]
		a.ending = a.ending[1:]
		a.close(x, at, Finished)
	}
}

// moveTo moves the connection from its current list to the back of l.
func (c *Conn) moveTo(l *list.List) {
	if c.list == l {
		l.MoveToBack(c.place)
		return
	}
	if c.list != nil {
		c.list.Remove(c.place)
	}
	c.list = l
	c.place = l.PushBack(c)
}

// segment processes a segment of an open connection.
func (a *Assembler) segment(c *Conn, from int, s Segment, at time.Time) {
	h := &c.halves[from]
	other := &c.halves[1-from]
	a.count += 3 // a number each for what the segment acknowledges, for its data, and for its FIN
	if (s.FIN || s.RST) && c.By < 0 {
		c.By = from
		c.Closing = at
		if s.FIN && s.ACK && other.known && s.Ack == other.next+1 {
			c.By = 1 - from // the capture lacks the first FIN
		}
	}
	if s.SYN {
		if !h.known {
			h.known = true
			h.first = s.Seq
			h.next = s.Seq + 1
		}
		s.Seq++
	}
	if s.ACK {
		if !other.answers || int32(s.Ack-other.acked) > 0 {
			other.acked = s.Ack
			other.answers = true
		}
		if from == 0 && !s.SYN && c.Ready.IsZero() && !c.Accepted.IsZero() {
			c.Ready = at
		}
	}
	if s.FIN && !h.fin {
		h.fin = true
		h.finAt = s.Seq + uint32(len(s.Payload)+s.Missing)
		if h.known && int32(h.finAt-h.next) > len32(s) {
			a.hold(h, chunk{seq: h.finAt, at: at, number: a.count + 1}) // the end waits for data, like a segment
		}
	}
	if len(s.Payload)+s.Missing > 0 {
		a.data(c, from, chunk{s.Seq, s.Payload, s.Missing, at, a.count})
	}
	a.checkHole(c, 1-from, at)
	a.checkEnd(c, at)
	if s.RST {
		a.close(c, at, Reset)
	}
}

func len32(s Segment) int32 { return int32(len(s.Payload) + s.Missing) }

// Close ends all connections, because the capture ended at this time.
func (a *Assembler) Close(at time.Time) {
	for _, l := range []*list.List{&a.order, &a.opening, &a.old} {
		for e := l.Front(); e != nil; e = l.Front() {
			a.remove(e.Value.(*Conn), at, CaptureEnded)
		}
	}
	a.ending = nil
}

// conn returns the connection that a segment belongs to, creating it if necessary, and the index of the sender. It
// returns nil for a stray segment, such as a late ACK of a connection that has ended.
func (a *Assembler) conn(s Segment, at time.Time) (c *Conn, from int) {
	key := [2]netip.AddrPort{s.From, s.To}
	if c = a.conns[key]; c == nil {
		if c = a.conns[[2]netip.AddrPort{s.To, s.From}]; c != nil {
			from = 1
		}
	}
	if c != nil && c.reusedBy(s, from) {
		a.remove(c, at, Reused)
		c = nil
		from = 0
	}
	if c != nil {
		if c.closed {
			return nil, 0
		}
		if s.SYN && s.ACK && from == 1 && c.Accepted.IsZero() {
			c.Accepted = at
		}
		return c, from
	}
	if !s.SYN && len32(s) == 0 {
		return nil, 0
	}
	c = &Conn{Ends: key, Midway: !s.SYN, By: -1}
	switch {
	case s.SYN && s.ACK:
		c.Ends = [2]netip.AddrPort{s.To, s.From}
		c.Accepted = at
		from = 1
		c.halves[0].known = true
		c.halves[0].first = s.Ack - 1
		c.halves[0].next = s.Ack
	case s.SYN:
		c.Opened = at
	}
	a.conns[c.Ends] = c
	return c, from
}

// reusedBy reports whether s opens a new connection with the addresses and ports of c. from is the sender's index.
func (c *Conn) reusedBy(s Segment, from int) bool {
	if !s.SYN || s.ACK {
		return false
	}
	otherSequence := c.halves[0].known && c.halves[0].first != s.Seq
	return c.closed || from == 1 || otherSequence
}

// checkEnd closes the connection once both sides have sent FIN and all their data has been delivered.
func (a *Assembler) checkEnd(c *Conn, at time.Time) {
	for i := range c.halves {
		h := &c.halves[i]
		h.done = h.done || (h.fin && (!h.known || int32(h.next-h.finAt) >= 0))
	}
	if c.halves[0].done && c.halves[1].done {
		a.close(c, at, Finished)
	} else if c.ending.IsZero() && c.halves[0].fin && c.halves[1].fin {
		c.ending = at
		a.ending = append(a.ending, c)
	}
}

// close delivers the buffered segments and ends the connection. The connection stays in the table, so that late
// segments do not start a new connection.
func (a *Assembler) close(c *Conn, at time.Time, end End) {
	if c.closed {
		return
	}
	for from := range c.halves {
		for len(c.halves[from].waiting) > 0 {
			a.skipHole(c, from)
		}
	}
	for from := range c.halves {
		if lost := c.unseen(from); lost > 0 {
			c.Lost[from] += int64(lost)
			a.handler.Gap(c, from, at, lost)
		}
	}
	c.closed = true
	a.handler.Closed(c, at, end)
	c.User = nil
	c.moveTo(&a.old)
	if a.old.Len() > maxClosed {
		a.forget(a.old.Front().Value.(*Conn))
	}
}

// remove ends a connection and forgets it.
func (a *Assembler) remove(c *Conn, at time.Time, end End) {
	a.close(c, at, end)
	a.forget(c)
}

// forget removes a closed connection, unless that was done before.
func (a *Assembler) forget(c *Conn) {
	if a.conns[c.Ends] == c {
		a.old.Remove(c.place)
		delete(a.conns, c.Ends)
	}
}
