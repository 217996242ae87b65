package session

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// Out is the sending half of a session.
type Out struct {
	Send     qos.Sender
	Burst    int32 // allowance of unwritten bytes that do not count as a sign of a slow client
	earliest Earliest
}

// Idle reports whether nothing is in flight or queued.
func (o *Out) Idle() bool { return o.Send.Live() == 0 && o.Send.Queued() == 0 }

// Loss is a message that was dropped from a queue. Expired is true if the message expired, and false if the queue was
// full.
type Loss struct {
	Slot    qos.Slot
	Expired bool
}

// Deliver offers a QoS 1 or 2 message to the session. If the message can be sent now, Deliver returns its packet
// identifier. Otherwise it returns 0 and queues the message, subject to the limits l and the free burst room. lost
// lists the messages that were dropped, which may include x. now is in Unix seconds.
func (o *Out) Deliver(x qos.Slot, l *Limits, free Room, kind Kind, now uint32) (id uint16, lost []Loss) {
	s := &o.Send
	if s.Queued() == 0 && s.Room() > 0 {
		return s.Send(x), nil
	}
	if size := len(x.Msg.Payload()) + len(x.Msg.Topic()); l.Full(s.Queued(), s.QueueBytes, size) {
		q := &outQueue{o: o, now: now}
		admitted := l.Admit(q, Offer{Size: size, Free: free, QoS: x.QoS, Kind: kind})
		lost = q.lost
		if !admitted {
			return 0, append(lost, Loss{Slot: x})
		}
	}
	o.earliest.Add(Deadline(x.Msg))
	return s.Send(x), lost
}

// Grows reports whether the session's full queue may exceed its limits to take the offered message.
func (o *Out) Grows(l *Limits, offer Offer) bool { return l.Grows(&outQueue{o: o}, &offer) }

// Capacity returns how many messages the session's queue can hold. For the arguments, see Limits.Capacity.
func (o *Out) Capacity(l *Limits, free Room, all Amount) int64 {
	return l.Capacity(&outQueue{o: o}, Offer{Free: free}, all)
}

// outQueue implements Queue for the messages that wait for room in the window.
type outQueue struct {
	o    *Out
	now  uint32
	lost []Loss
}

func (q *outQueue) Fill() (messages, bytes int) { return q.o.Send.Queued(), q.o.Send.QueueBytes }

func (q *outQueue) OldestQoS() packet.QoS { return q.o.Send.OldestQueued().QoS }

func (q *outQueue) Attended() bool { return true }

func (q *outQueue) DropOldest() {
	x, _ := q.o.Send.DropOldest()
	q.lost = append(q.lost, Loss{Slot: x})
}

func (q *outQueue) DropExpired() {
	if !q.o.earliest.Reset(q.now) {
		return
	}
	q.o.Send.DropQueued(func(x *qos.Slot) bool {
		expired := q.o.earliest.Sift(Deadline(x.Msg), q.now)
		if expired {
			q.lost = append(q.lost, Loss{*x, true})
		}
		return expired
	})
}

// Reply tells what to do after an acknowledgement from the subscriber.
type Reply struct {
	// Send is PUBREL if the broker must answer with a PUBREL, and otherwise 0. Code is the reason code of that answer.
	Send packet.Type
	Code packet.Reason
	// Done means that the handshake of Slot is finished.
	Done bool
	// Recorded means that this is the first PUBREC for Slot.
	Recorded bool
	Slot     qos.Slot
}

// Acked handles a PUBACK, PUBREC or PUBCOMP from the subscriber. An unknown identifier is ignored, except that a
// successful PUBREC is answered with PUBREL and reason code 0x92.
func (o *Out) Acked(t packet.Type, id uint16, code packet.Reason) Reply {
	o.Burst = max(o.Burst, int32(o.Send.Bytes)) // a write counts as queued until all of it is done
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

// Aliases holds the topic aliases that the broker has assigned on one connection. The first Max topics get an alias and
// keep it.
type Aliases struct {
	Max     uint16
	byTopic map[string]uint16
}

// Find returns the alias of a topic, or 0 if the topic gets none. If fresh is true, the alias is new, and the caller
// must call Add to assign it.
func (a *Aliases) Find(name []byte) (alias uint16, fresh bool) {
	if alias, ok := a.byTopic[string(name)]; ok {
		return alias, false
	}
	if n := len(a.byTopic); n < int(a.Max) && len(name) > 2 {
		return uint16(n + 1), true
	}
	return 0, false
}

// Add assigns the fresh alias that Find has returned.
func (a *Aliases) Add(name []byte) {
	if a.byTopic == nil {
		a.byTopic = map[string]uint16{}
	}
	a.byTopic[string(name)] = uint16(len(a.byTopic) + 1)
}
