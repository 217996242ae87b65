package session

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// Policy decides what happens to a message for a session whose queue is full.
type Policy uint8

// The policies of a full queue.
const (
	// DropOldest drops the oldest messages in the queue to make room.
	DropOldest Policy = iota
	// DropNew drops the new message.
	DropNew
	// Refuse refuses the message with reason code 0x97. For a client that is connected but slow it works like DropNew.
	Refuse
)

// Limits are the limits for one session's queue, and for all stored queues together.
type Limits struct {
	Messages int // 0: no limit
	Bytes    int // topics and payloads; 0: no limit
	Policy   Policy
	// TotalMessages and TotalBytes are for all stored sessions together. 0: no limit.
	TotalMessages, TotalBytes int64
}

// Full reports whether a queue with n messages of have bytes has no room for another one of size bytes.
func (l *Limits) Full(n, have, size int) bool {
	return l.Messages > 0 && n >= l.Messages || l.Bytes > 0 && n > 0 && have+size > l.Bytes
}

// Over is Full for all sessions together.
func (l *Limits) Over(n, have int64, size int) bool {
	return l.TotalMessages > 0 && n >= l.TotalMessages || l.TotalBytes > 0 && n > 0 && have+int64(size) > l.TotalBytes
}

// Totals reports whether there is a limit for all sessions together.
func (l *Limits) Totals() bool { return l.TotalMessages > 0 || l.TotalBytes > 0 }

// Out is the sending half of a session.
type Out struct {
	Send qos.Sender
}

// Idle reports whether nothing is in flight or queued.
func (o *Out) Idle() bool { return o.Send.Live() == 0 && o.Send.Queued() == 0 }

// Delivery is the result of Deliver.
type Delivery struct {
	// ID is the packet identifier to send the message with. 0: it was queued or dropped.
	ID uint16
	// Dropped is a message that was dropped because the queue is full, or nil.
	Dropped *packet.Publish
	// Drops is the number of dropped messages. A large message can displace several small ones.
	Drops int
}

// Deliver returns a packet identifier to send a QoS 1 or 2 message with, or queues the message within the limits l.
func (o *Out) Deliver(x qos.Slot, l *Limits) Delivery {
	s := &o.Send
	if s.Queued() == 0 && s.Room() > 0 {
		return Delivery{ID: s.Send(x)}
	}
	var d Delivery
	if size := len(x.Msg.Payload()) + len(x.Msg.Topic()); l.Full(s.Queued(), s.QueueBytes, size) {
		if l.Policy != DropOldest {
			return Delivery{Dropped: x.Msg, Drops: 1}
		}
		for s.Queued() > 0 && l.Full(s.Queued(), s.QueueBytes, size) {
			old, _ := s.DropOldest()
			d.Dropped = old.Msg
			d.Drops++
		}
	}
	d.ID = s.Send(x)
	return d
}

// Reply tells what to do after an acknowledgement from the subscriber.
type Reply struct {
	// Send is PUBREL, with the reason code Code, or 0.
	Send packet.Type
	Code packet.Reason
	// Done means that the handshake of Slot is finished.
	Done bool
	// Recorded means that this is the first PUBREC for Slot.
	Recorded bool
	Slot     qos.Slot
}

// Acked handles a PUBACK, PUBREC or PUBCOMP from the subscriber. For unknown identifiers it only answers a PUBREC, with
// PUBREL and reason code 0x92.
func (o *Out) Acked(t packet.Type, id uint16, code packet.Reason) Reply {
	if t != packet.PUBREC {
		x, ok := o.Send.Ack(t, id)
		return Reply{Done: ok, Slot: x}
	}
	x, r := o.Send.Record(id, code.Failed())
	switch r {
	case qos.Release:
		return Reply{Send: packet.PUBREL, Recorded: true, Slot: x} // [MQTT-4.3.3-4]
	case qos.Repeat:
		return Reply{Send: packet.PUBREL, Slot: x}
	case qos.Wait:
		return Reply{Slot: x}
	case qos.Ended: // [MQTT-4.4.0-2]
		return Reply{Done: true, Slot: x}
	}
	if code.Failed() {
		return Reply{} // both sides have finished with it
	}
	return Reply{Send: packet.PUBREL, Code: packet.PacketIdentifierNotFound}
}
