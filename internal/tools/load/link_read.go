package load

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// headBytes is how many leading bytes of a partly received packet are buffered. They are enough for the topic, the
// properties and the stamp that starts the payload. The rest of the payload is never examined, so it is only counted.
const headBytes = 4 << 10

// input collects the messages and acknowledgements from one socket read, so that they can be recorded in batches.
type input struct {
	at   int64 // when it arrived
	acks acks

	// A series of n messages that differ only in their packet identifiers and their numbers, which are consecutive.
	n     int
	first stamp
	model []byte // the first packet of the series
	// Offsets in model: the start and end of the packet identifier, and the start of the payload.
	idAt, idEnd, payloadAt int
}

// continues reports whether the PUBLISH packet b extends the current series of consecutive messages. It does if it has
// the next sequence number, and its other header fields match the series, apart from the packet identifier. This is a
// fast path: comparing bytes is much cheaper than parsing b.
func (in *input) continues(b []byte) bool {
	if in.n == 0 || len(b) != len(in.model) {
		return false
	}
	m := in.model
	seq := in.payloadAt + seqAt
	due := in.payloadAt + dueAt
	end := in.payloadAt + HeaderSize
	return get48(b[seq:]) == in.first.seq+uint64(in.n) && bytes.Equal(b[due:end], m[due:end]) &&
		bytes.Equal(b[in.idEnd:seq], m[in.idEnd:seq]) && bytes.Equal(b[:in.idAt], m[:in.idAt])
}

// read reads once, and handles the packets that are complete.
func (k *link) read() error {
	l := k.loop
	if len(l.in) < k.have+batchBytes {
		l.in = make([]byte, 2*(k.have+batchBytes))
	}
	n, err := k.socket.read(l.in[k.have:])
	if n == 0 {
		return err
	}
	copy(l.in, k.head)
	in := input{at: l.f.clock()}
	rest, err := k.parse(l.in[:k.have+n], &in)
	k.head = append(k.head[:0], rest[:min(len(rest), headBytes)]...)
	k.have = len(rest)
	k.recordArrivals(&in)
	in.acks.record(k.pub)
	if len(k.unsent) > 0 || k.flights.waiting() > 0 {
		k.touch()
	}
	return err
}

// parse handles the packets in b, and returns the incomplete one at its end.
func (k *link) parse(b []byte, in *input) (rest []byte, err error) {
	for {
		n, hdr, err := packet.Frame(b, k.maxPacket)
		if n == 0 {
			return b, err
		}
		switch t := packet.FrameType(b); t {
		case packet.PUBLISH:
			err = k.message(b[:n], hdr, in)
		case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
			err = k.answer(b[:n], hdr, in)
		case packet.PINGRESP:
		case packet.DISCONNECT:
			var d packet.Disconnect
			if err = d.Parse(b[:n], hdr, k.version); err == nil {
				err = &client.ReasonError{Packet: t, Code: d.Code, Reason: d.ReasonString, Server: d.ServerReference}
			}
		default:
			err = fmt.Errorf("unexpected %s", t)
		}
		if err != nil {
			return nil, err
		}
		b = b[n:]
	}
}

// message handles a PUBLISH.
func (k *link) message(b []byte, hdr int, in *input) error {
	qos := packet.QoS(b[0] >> 1 & 3)
	if in.continues(b) {
		if k.acknowledge(qos, binary.BigEndian.Uint16(b[in.idAt:])) {
			in.n++
		}
		return nil
	}
	var m packet.Publish
	if err := m.Parse(b, hdr, k.version); err != nil {
		return err
	}
	if !k.acknowledge(qos, m.ID) || k.sub == nil {
		return nil
	}
	if s, ok := k.sub.check(m.Payload(), qos); ok {
		k.recordArrivals(in)
		in.n = 1
		in.first = s
		in.model = b
		in.idAt = hdr + 2 + len(m.Topic())
		in.payloadAt = len(b) - len(m.Payload())
		in.idEnd = in.idAt + 2*int(min(qos, 1))
	}
	return nil
}

// acknowledge queues the PUBACK or PUBREC for a received message. It returns false if the message is a QoS 2
// retransmission, which must not be counted again. [MQTT-4.3.3-10]
func (k *link) acknowledge(qos packet.QoS, id uint16) (fresh bool) {
	switch qos {
	case packet.AtLeastOnce:
		k.reply(packet.PUBACK, id)
	case packet.ExactlyOnce:
		k.reply(packet.PUBREC, id)
		return !k.setUnreleased(id, true)
	}
	return true
}

func (k *link) recordArrivals(in *input) {
	if in.n > 0 {
		k.sub.arrived(in.first, in.n, in.at)
		in.n = 0
	}
}

// answer handles a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (k *link) answer(b []byte, hdr int, in *input) error {
	id, code, err := packet.ParseAck(b, hdr, k.version)
	switch t := packet.FrameType(b); {
	case err != nil:
		return err
	case t == packet.PUBREL:
		k.setUnreleased(id, false)
		k.reply(packet.PUBCOMP, id)
	case t == packet.PUBREC && !code.Failed():
		k.reply(packet.PUBREL, id)
	default:
		timing, ok := k.flights.acknowledge(id)
		if ok && code.Failed() {
			k.pub.giveUp(refusal(b, hdr, k.version))
		} else if ok {
			in.acks.add(k.pub, timing)
		}
	}
	return nil
}

// refusal converts a negative acknowledgement into an error. ParseAck must already have validated b.
func refusal(b []byte, hdr int, v packet.Version) error {
	var a packet.Ack
	_ = a.Parse(b, hdr, v)
	return &client.ReasonError{Packet: a.Kind, Code: a.Code, Reason: a.ReasonString}
}

func (k *link) reply(t packet.Type, id uint16) {
	k.unsent = packet.AppendAck(k.unsent, t, k.version, id, packet.Success)
}

// setUnreleased records whether a packet identifier is waiting for its PUBREL, and returns the previous state.
func (k *link) setUnreleased(id uint16, waits bool) (before bool) {
	if k.unreleased == nil {
		k.unreleased = make([]uint64, (ids+1)/64)
	}
	word := &k.unreleased[id/64]
	bit := uint64(1) << (id % 64)
	before = *word&bit != 0
	*word &^= bit
	if waits {
		*word |= bit
	}
	return before
}

// acks is a batch of acknowledged messages that share the same timing and are recorded together.
type acks struct {
	timing
	n int
}

func (a *acks) add(p *publisher, t timing) {
	if t != a.timing {
		a.record(p)
		a.timing = t
	}
	a.n++
}

func (a *acks) record(p *publisher) {
	if a.n > 0 {
		p.acknowledged(a.n, a.timing)
		a.n = 0
	}
}
