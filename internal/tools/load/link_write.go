package load

import (
	"encoding/binary"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
)

// maxWaiting limits the unwritten messages of a link. At the limit, a fixed-rate load pauses and falls behind its
// schedule. Package client has the same limit.
const maxWaiting = 10_000

// flush writes pending acknowledgements and messages, until all are written or the socket would block.
func (k *link) flush() {
	for !k.closed {
		b := k.unsent
		if len(b) == 0 && k.pub != nil {
			b = k.encode()
		}
		if len(b) == 0 {
			return
		}
		n, err := k.socket.write(b)
		k.unsent = append(k.unsent[:0], b[n:]...)
		if blocked := n < len(b); err == nil && blocked != k.blocked {
			k.blocked = blocked
			err = k.loop.poller.watchWrites(k.socket, k.key, blocked)
		}
		if err != nil {
			k.fail(err)
		}
		if k.blocked {
			return
		}
	}
}

// encode returns the next waiting messages as packets, in the loop's buffer.
func (k *link) encode() []byte {
	f := k.loop.f
	q := &k.flights
	b := k.loop.out[:0]
	for end := q.written + uint64(q.writable(k.quota)); q.written < end && len(b) < batchBytes; {
		from := len(b)
		first := q.written
		t := *q.at(q.written)
		b = k.appendMessage(b, first, t)
		model := b[from:]
		alike := len(k.pub.topics) == 1 && (first > 0 || k.aliases <= 0) && !f.plan.JSON
		for q.written++; alike && q.written < end && len(b) < batchBytes && *q.at(q.written) == t; q.written++ {
			b = k.appendLike(b, model, q.written)
		}
		if f.plan.QoS == 0 {
			q.first = q.written
			if f.acks {
				k.pub.acknowledged(int(q.written-first), t)
			}
		}
	}
	k.loop.out = b
	return b
}

// appendLike appends message n to b, using an already encoded PUBLISH, model, as a template. It copies the template's
// headers and patches the sequence number and the packet identifier.
func (k *link) appendLike(b, model []byte, n uint64) []byte {
	plan := &k.loop.f.plan
	from := len(b)
	payload := len(model) - plan.Size
	b = slices.Grow(b, len(model))[:from+len(model)]
	copy(b[from:], model[:payload+HeaderSize])
	put48(b[from+payload+seqAt:], n)
	plan.fill(b[from+payload:])
	if plan.QoS > 0 {
		binary.BigEndian.PutUint16(b[from+k.idAt:], uint16(n%ids+1))
	}
	return b
}

// appendMessage appends message n to b as a PUBLISH packet. Unless the plan asks for certain payloads, it writes only
// the stamp at the start of the payload. To save time, the remaining payload bytes keep whatever was in the buffer.
func (k *link) appendMessage(b []byte, n uint64, t timing) []byte {
	p := k.pub
	plan := &k.loop.f.plan
	s, turn := p.stamp(n, t)
	topic := p.topics[turn]
	aliased := turn < k.aliases
	if aliased && s.seq > 0 {
		topic = ""
	}
	var fields [6]byte // between the topic and the payload
	rest := fields[:0]
	if plan.QoS > 0 {
		rest = binary.BigEndian.AppendUint16(rest, uint16(n%ids+1))
	}
	if aliased {
		rest = binary.BigEndian.AppendUint16(append(rest, 3, byte(packet.PropTopicAlias)), uint16(turn+1))
	} else if k.version >= packet.V5 {
		rest = append(rest, 0)
	}
	size := 2 + len(topic) + len(rest) + plan.Size
	from := len(b)
	b = append(slices.Grow(b, 5+size), byte(packet.PUBLISH)<<4|byte(plan.QoS)<<1)
	b = binary.AppendUvarint(b, uint64(size))
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(topic))), topic...)
	k.idAt = len(b) - from
	b = append(b, rest...)
	payload := len(b)
	b = b[:payload+plan.Size]
	s.put(b[payload:])
	plan.fill(b[payload:])
	return b
}
