package disk

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// backlog is the queue of a session: references to messages, in ascending order of their numbers. As there may be
// millions, each reference is packed into five to seven bytes, relative to the previous reference. So each chunk can
// only be read from its front. The engine's lock guards it.
type backlog struct {
	first, last *chunk
	at          int    // read position in first
	n           int    // number of messages
	bytes       int64  // size of the messages
	end         uint64 // the last number
	earliest    session.Earliest
	shared      uint32 // number of messages from shared subscriptions
	lastID      uint16 // a packet identifier is only stored if it does not follow the one before
}

// chunk is a block of packed references. Only an empty backlog has an empty chunk.
type chunk struct {
	next *chunk
	b    []byte
	// The first reference is packed relative to base and idBefore. Until pop takes from the chunk, base is the number
	// of that reference.
	base     uint64
	earliest session.Earliest
	idBefore uint16
	n        uint16 // number of messages
}

// The size of chunks starts low, because most queues are short, and doubles up to maxChunk.
const (
	minChunk = 32
	maxChunk = 2048
)

// deliveryOpts holds the options with which a message is delivered to one session, such as the QoS.
type deliveryOpts struct {
	subIDs   *[]uint32 // subscription identifiers, if there is more than one
	subID    uint32
	group    uint32 // see store.Target
	deadline uint32 // see session.Deadline
	id       uint16 // the packet identifier; 0 at QoS 0, and in records before format 6
	qos      packet.QoS
	flags    uint8
}

// optsOf returns the delivery options of a target of m.
func optsOf(t *store.Target, m *packet.Publish) deliveryOpts {
	return deliveryOpts{t.SubIDs, t.SubID, t.Group, session.Deadline(m), 0, t.QoS, t.Flags}
}

// ref is a reference to a message in a queue.
type ref struct {
	lsn uint64
	deliveryOpts
	size uint32 // of the topic and payload
}

// delivery returns the delivery of the message m, to which r refers.
func (r *ref) delivery(m *packet.Publish) store.Delivery {
	return store.Delivery{Msg: m, SubIDs: r.subIDs, LSN: r.lsn, SubID: r.subID, Group: r.group, ID: r.id, QoS: r.qos, Flags: r.flags}
}

// The bits of the first byte of a packed reference, and of a target on the disk.
const (
	targetQoS   = 3 // from format 6 on, 3 means that the packet identifier follows, and the QoS with it
	targetFlags = 2 // shift
	targetSub   = 1 << 4
	targetMore  = 1 << 5
	// Format 2 does not have the rest.
	targetDeadline = 1 << 6
	targetOrigin   = 1 << 7 // with store.Shared a group follows; otherwise it stands for store.Replay
)

// head returns the first byte of the encoded options. It holds the QoS and the flags, and says which optional fields
// follow.
func (h *deliveryOpts) head() byte {
	b := byte(h.qos) | h.flags&(store.Retain|store.Shared)<<targetFlags
	if h.id != 0 {
		b |= targetQoS
	}
	switch {
	case h.subIDs != nil:
		b |= targetMore
	case h.subID != 0:
		b |= targetSub
	}
	if h.deadline != 0 {
		b |= targetDeadline
	}
	if h.hasGroup() || h.flags&store.Replay != 0 {
		b |= targetOrigin
	}
	return b
}

func (h *deliveryOpts) hasGroup() bool { return h.group != 0 && h.flags&store.Shared != 0 }

// appendRest appends the optional fields whose bits are set in h.head().
func (h *deliveryOpts) appendRest(b []byte) []byte {
	if h.id != 0 {
		b = binary.AppendUvarint(b, uint64(h.id)<<1|uint64(h.qos-1))
	}
	if h.deadline != 0 {
		b = binary.AppendUvarint(b, uint64(h.deadline))
	}
	if h.hasGroup() {
		b = binary.AppendUvarint(b, uint64(h.group))
	}
	if h.subIDs != nil {
		b = binary.AppendUvarint(b, uint64(len(*h.subIDs)))
		for _, id := range *h.subIDs {
			b = binary.AppendUvarint(b, uint64(id))
		}
	} else if h.subID != 0 {
		b = binary.AppendUvarint(b, uint64(h.subID))
	}
	return b
}

// read decodes delivery options. The parameter head is the first byte of their encoding. The optional fields, which
// appendRest wrote, come from the reader.
func (h *deliveryOpts) read(head byte, in *reader) {
	h.qos = packet.QoS(head & targetQoS)
	h.flags = head >> targetFlags & (store.Retain | store.Shared)
	if h.qos == targetQoS {
		x := in.uint()
		h.id = uint16(x >> 1)
		h.qos = packet.QoS(1 + x&1)
	}
	if head&targetDeadline != 0 {
		h.deadline = uint32(in.uint())
	}
	switch {
	case head&targetOrigin == 0:
	case h.flags&store.Shared != 0:
		h.group = uint32(in.uint())
	default:
		h.flags |= store.Replay
	}
	switch {
	case head&targetMore != 0:
		ids := make([]uint32, in.count())
		for i := range ids {
			ids[i] = uint32(in.uint())
		}
		h.subIDs = &ids
	case head&targetSub != 0:
		h.subID = uint32(in.uint())
	}
}

// push appends a message. r.lsn must be higher than that of every message in the backlog.
func (l *backlog) push(r *ref) {
	need := 1 + binary.MaxVarintLen64 + 2*binary.MaxVarintLen32 + binary.MaxVarintLen16
	if r.deadline|r.group != 0 {
		need += 2 * binary.MaxVarintLen32
	}
	if r.subIDs != nil {
		need += len(*r.subIDs) * binary.MaxVarintLen32
	}
	c := l.last
	if c == nil || cap(c.b)-len(c.b) < need {
		room := minChunk
		if c != nil {
			room = min(2*cap(c.b), maxChunk)
		}
		c = &chunk{b: make([]byte, 0, max(room, need))}
		if l.n == 0 {
			l.first = c
		} else {
			l.last.next = c
		}
		l.last = c
	}
	l.pack(c, r)
	l.n++
	l.bytes += int64(r.size)
	l.earliest.Add(r.deadline)
	if r.flags&store.Shared != 0 {
		l.shared++
	}
}

// pack appends a reference to c, which is empty or ends with l.end and l.lastID.
func (l *backlog) pack(c *chunk, r *ref) {
	if c.n == 0 {
		c.base = r.lsn
		c.idBefore = l.lastID
		l.end = r.lsn
	}
	packed := r.deliveryOpts
	if r.qos > 0 {
		next := qos.Advance(l.lastID, 1)
		if r.id == next {
			packed.id = 0
		}
		l.lastID = cmp.Or(r.id, next)
	}
	c.b = binary.AppendUvarint(append(c.b, packed.head()), r.lsn-l.end)
	c.b = packed.appendRest(binary.AppendUvarint(c.b, uint64(r.size)))
	c.n++
	c.earliest.Add(r.deadline)
	l.end = r.lsn
}

// pop removes the first message. The backlog must not be empty.
func (l *backlog) pop() ref {
	p := l.walk()
	r := p.next()
	l.uncount(&r)
	c := l.first
	switch {
	case l.n == 0:
		*l = (backlog{})
		if cap(c.b) <= maxSpareBacklog {
			*c = chunk{b: c.b[:0]}
			l.first = c
			l.last = c
		}
	case c.n == 1:
		l.first = c.next
		l.at = 0
	default:
		c.n--
		c.base = p.lsn
		c.idBefore = p.id
		l.at = p.at
	}
	return r
}

// uncount subtracts a message from the totals.
func (l *backlog) uncount(r *ref) {
	l.n--
	l.bytes -= int64(r.size)
	if r.flags&store.Shared != 0 {
		l.shared--
	}
}

// remove repacks the chunks that search selects, without the messages for which gone returns true. The first message of
// the backlog must stay.
func (l *backlog) remove(search func(*chunk) bool, gone func(*ref) bool) {
	var buf []byte
	var r ref
	var previous *chunk
	for c := l.first; c != nil; c = c.next {
		if !search(c) {
			previous = c
			continue
		}
		kept := chunk{next: c.next, b: buf[:0]}
		for p := l.startOf(c); p.left > 0; {
			if r = p.next(); gone(&r) {
				l.uncount(&r)
			} else {
				l.pack(&kept, &r)
			}
		}
		buf = kept.b
		switch {
		case kept.n == 0:
			previous.next = c.next
			continue
		case c == l.last: // it keeps its room for new messages
			kept.b = append(c.b[:0], buf...)
		default:
			kept.b = slices.Clone(buf)
		}
		if c == l.first {
			l.at = 0
		}
		*c = kept
		previous = c
	}
	l.last = previous
	p := l.startOf(l.last)
	for p.left > 0 {
		p.next()
	}
	l.end = p.lsn
	l.lastID = p.id
}

// place is a position in a backlog.
type place struct {
	c    *chunk
	at   int
	lsn  uint64
	left int
	id   uint16
}

// walk returns the position of the first message.
func (l *backlog) walk() place { return place{l.first, l.at, l.first.base, l.n, l.first.idBefore} }

// startOf returns a position from which the messages of one chunk can be read.
func (l *backlog) startOf(c *chunk) place {
	p := place{c, 0, c.base, int(c.n), c.idBefore}
	if c == l.first {
		p.at = l.at
	}
	return p
}

// seek returns the position of the first message whose number is at least lsn. If a message precedes it, the position
// has that message's number.
func (l *backlog) seek(lsn uint64) place {
	c := l.first
	left := l.n
	for ; c.next != nil && c.next.base < lsn; c = c.next {
		left -= int(c.n)
	}
	p := l.startOf(c)
	p.left = left
	for ahead := p; ahead.left > 0 && ahead.next().lsn < lsn; {
		p = ahead
	}
	return p
}

// next returns the message at the position p, and advances p. The caller must first check that p.left is positive.
func (p *place) next() ref {
	if p.at == len(p.c.b) {
		p.c = p.c.next
		p.at = 0
		p.lsn = p.c.base
		p.id = p.c.idBefore
	}
	in := reader{b: p.c.b[p.at:]}
	head := in.byte()
	p.lsn += in.uint()
	r := ref{lsn: p.lsn, size: uint32(in.uint())}
	r.read(head, &in)
	if r.qos > 0 {
		r.id = cmp.Or(r.id, qos.Advance(p.id, 1))
		p.id = r.id
	}
	p.at = len(p.c.b) - len(in.b)
	p.left--
	return r
}

// head returns the number of the first message. The backlog must not be empty.
func (l *backlog) head() uint64 {
	d, _ := binary.Uvarint(l.first.b[l.at+1:])
	return l.first.base + d
}
