package broker

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// sendOptions are how one session gets a message.
type sendOptions struct {
	copies
	subIDs *[]uint32 // if there are several subscription identifiers
	subID  uint32    // the only subscription identifier; 0: none
	group  uint32    // see qos.Slot
	id     uint16
	qos    packet.QoS
	flags  uint8 // of a qos.Slot
	kind   sess.Kind
	burst  bool // the broker sends it at its own pace, so it does not show that the client is slow
}

func (f *sendOptions) retain() bool { return f.flags&qos.Retain != 0 }
func (f *sendOptions) dup() bool    { return f.flags&qos.Resend != 0 } // [MQTT-3.3.1-1]

// deliver sends a message or a run to one session, without the store. beginMessage must have been called. It returns
// false if the session has no connection, or if its client may not read the message.
func (t *worker) deliver(sub *route.Sub[*session], ids []uint32, m *publication, group uint32) (ok bool) {
	f := sendOptions{copies: m.copies, kind: m.kind, subID: sub.ID, subIDs: several(ids), group: group}
	f.qos, f.flags = sendsWith(sub, m.msg, group)
	s := sub.To
	s.mu.Lock()
	if m.run == nil {
		ok = t.deliverLocked(s, m.msg, &f, math.MaxUint64)
		m.copies = f.copies
	}
	for i := range m.run {
		x := &m.run[i]
		t.enc, f.copies = &x.enc, x.copies
		t.expiry, _ = x.Expiry()
		ok = t.deliverLocked(s, &x.Publish, &f, math.MaxUint64) || ok
		x.kept = f.kept
	}
	t.unlock(s)
	return ok
}

// deliverWith is deliver with options. Only stored messages with an LSN below tail are older than this one.
func (t *worker) deliverWith(s *session, p *packet.Publish, f *sendOptions, tail uint64) bool {
	s.mu.Lock()
	defer t.unlock(s)
	return t.deliverLocked(s, p, f, tail)
}

// deliverLocked is deliverWith for a caller that holds s.mu.
func (t *worker) deliverLocked(s *session, p *packet.Publish, f *sendOptions, tail uint64) bool {
	if !s.reachable() || t.readCheck.on && !t.mayReadLocked(s, p.Topic()) || s.revoking > 0 && !t.matchesSubscription(s, p) {
		return false
	}
	before := t.counts.out[packet.PUBLISH]
	switch {
	case s.io == nil:
		s.inProcess().deliver(t, p, f)
	case (s.held != nil || f.qos == 0 && s.store != nil) && t.hold(s, p, f, tail):
	case f.qos == 0 && !f.burst && !t.opts.metered && s.io.Queued()+len(p.Payload()) <= t.outboundLimit(s):
		if s.out.Burst = 0; !t.send(s, p, f) { // the short way through sendOrQueue
			t.lose(p, DropTooLarge)
		}
	default:
		t.sendOrQueue(s, p, f)
	}
	t.counts.direct += t.counts.out[packet.PUBLISH] - before
	return true
}

// sendOrQueue sends a message to a connected session, or queues it in memory. The caller holds s.mu.
func (t *worker) sendOrQueue(s *session, p *packet.Publish, f *sendOptions) {
	if f.qos == 0 {
		queued := s.io.Queued()
		switch {
		case !f.burst && t.isSlow(s, queued):
			t.lose(p, DropSlow)
		case t.opts.metered && f.flags&qos.Durable == 0 && t.overQuota(s):
			t.lose(p, DropQuota)
		case !t.send(s, p, f):
			t.lose(p, DropTooLarge)
		default:
			t.noteBurst(s, queued, len(p.Payload()), f.burst)
		}
		return
	}
	if send := &s.out.Send; send.Queued() == 0 && send.Room() > 0 {
		f.id = send.Send(t.windowSlot(s, p, f))
	} else {
		f.id = t.queue(s, p, f)
	}
	if f.id != 0 && !t.send(s, p, f) {
		t.drop(s, f.id, &qos.Slot{Msg: p}, DropTooLarge) // [MQTT-3.1.2-25]
	}
	if s.member {
		s.updateLoad()
	}
}

// queue is sendOrQueue while the window is full. It returns a packet identifier if the message is to be sent now.
func (t *worker) queue(s *session, p *packet.Publish, f *sendOptions) uint16 {
	l := t.b.memoryQueues.limits(t.opts, s)
	id, lost := s.out.Deliver(t.slot(p, f), &l, f.kind, t.now)
	t.b.memoryQueues.update(s)
	for i := range lost {
		why := s.fullReason()
		if lost[i].Expired {
			why = DropExpired
		}
		t.drop(s, 0, &lost[i].Slot, why)
	}
	return id
}

// burstRoom is the number of bytes in the out-queue above which the broker waits for the socket, before it sends more
// retained messages or stored ones with QoS 0.
const burstRoom = 256 << 10

// isSlow reports whether a client with this many bytes in its out-queue loses a QoS 0 message. What the broker has put
// there at once does not count: messages in flight, a burst, or one large message. The caller holds s.mu.
func (t *worker) isSlow(s *session, queued int) bool {
	return queued-int(s.out.Burst)-s.out.Send.Bytes > t.outboundLimit(s)
}

// noteBurst updates s.out.Burst for a QoS 0 message that was added to queued bytes. The caller holds s.mu.
func (t *worker) noteBurst(s *session, queued, size int, burst bool) {
	if burst {
		size += burstRoom + min(queued-burstRoom, t.opts.MaxOutboundBytes)
	}
	s.out.Burst = int32(min(max(min(int(s.out.Burst), queued), size), math.MaxInt32))
}

// lostMessage is a message that was dropped while the lock of its session was held.
type lostMessage struct {
	m   *packet.Publish
	why DropReason
}

// lose notes a message for unlock.
func (t *worker) lose(m *packet.Publish, why DropReason) {
	t.lost, t.unsettled = append(t.lost, lostMessage{m, why}), true
}

// drop ends the handshake of a message that is not sent. id is 0 if it has none. The caller holds s.mu.
func (t *worker) drop(s *session, id uint16, x *qos.Slot, why DropReason) {
	s.out.Send.Drop(id)
	if s.store != nil && x.Flags&qos.Durable != 0 {
		s.store.Ack(x.LSN)
	}
	t.lose(x.Msg, why)
}

// unlock releases s.mu, and deals with the messages that the session has lost or declined meanwhile.
func (t *worker) unlock(s *session) {
	if s.mu.Unlock(); t.unsettled {
		t.afterUnlock(s)
	}
}

func (t *worker) afterUnlock(s *session) {
	t.unsettled, t.waitingFilters, t.waitingGroups = false, nil, nil
	if t.declined != nil {
		other := t.b.borrow() // t may be in the middle of a message
		t.b.shape.decline(other, s, t.declined)
		t.b.giveBack(other)
		t.declined = nil
	}
	for _, l := range t.lost {
		t.b.recordDrop(s, l.m, l.why)
	}
	if clear(t.lost); cap(t.lost) > 64 {
		t.lost = nil
	}
	t.lost = t.lost[:0]
}

// send queues a PUBLISH for a connected session. It returns false if the packet exceeds the client's Maximum Packet
// Size [MQTT-3.1.2-24].
//
// t.enc must have been reset with p. The caller holds s.mu from choosing the packet identifier on, so that messages
// cannot overtake each other.
func (t *worker) send(s *session, p *packet.Publish, f *sendOptions) bool {
	payload := p.Payload()
	if s.ver < packet.V5 || f.subID == 0 && f.subIDs == nil && s.aliases == nil {
		head, at := t.enc.Head(packet.FormOf(s.ver, f.qos))
		if s.maxPacket != 0 && len(head)+len(payload) > int(s.maxPacket) {
			return false
		}
		t.head = append(t.head[:0], head...)
		packet.PatchFlags(t.head, f.qos, f.retain(), f.dup())
		if at != 0 {
			packet.PatchID(t.head, at, f.id)
		}
	} else if !t.encodeHead(s, p, f) {
		return false
	}
	if t.taps != nil { // before the client can answer
		t.tapSent(s, p.Topic(), t.head, payload)
	}
	if f.kept != nil && len(payload) >= refPayloadSize {
		s.io.AppendRef(t.turn, t.head, f.kept.Payload())
	} else {
		s.io.AppendInput(t.turn, t.head, payload)
	}
	if t.opts.metered {
		t.chargeOut(s, len(t.head)+len(payload))
	}
	t.counts.out[packet.PUBLISH]++
	n := t.countsFor(s.io)
	n.Out[f.qos]++
	n.BytesOut[f.qos] += uint64(len(payload))
	s.messages++
	s.payload += uint64(len(payload))
	t.countSent(s, f, len(t.head)+len(payload))
	if t.observers != nil {
		observe(t.observers, s, Observation{Kind: Sent, Message: p})
	}
	return true
}

// countSent follows a PUBLISH of this size for pacing and memoryQueues. The caller holds s.mu.
func (t *worker) countSent(s *session, f *sendOptions, size int) {
	queued := f.qos > 0 || f.flags&qos.Durable != 0
	if queued && !f.dup() {
		s.taken += sess.Progress(size)
	}
	s.sent += uint32(size)
	if s.sent%smallHolding < uint32(size) && t.opts.MaxMemory > 0 {
		t.b.memoryQueues.update(s)
	}
}

// encodeHead encodes the packet without its payload for one session only, because it has subscription identifiers
// [MQTT-3.3.4-4] or a topic alias [MQTT-3.3.2-11].
func (t *worker) encodeHead(s *session, p *packet.Publish, f *sendOptions) bool {
	o := packet.PublishOpts{QoS: f.qos, Retain: f.retain(), Dup: f.dup(), ID: f.id, Expiry: t.expiry, NoPayload: true}
	switch {
	case f.subIDs != nil:
		o.SubIDs = *f.subIDs
	case f.subID != 0:
		t.id[0] = f.subID
		o.SubIDs = t.id[:]
	}
	var fresh bool
	alias := s.aliases
	if alias != nil && s.ver >= packet.V5 {
		o.Alias, fresh = alias.find(p.Topic())
		o.OmitTopic = o.Alias != 0 && !fresh
	}
	if s.maxPacket != 0 && packet.SizePublish(p, s.ver, o) > int(s.maxPacket) {
		if o.Alias == 0 || !fresh {
			return false
		}
		if o.Alias, fresh = 0, false; packet.SizePublish(p, s.ver, o) > int(s.maxPacket) {
			return false
		}
	}
	if fresh {
		alias.add(p.Topic())
	}
	t.head = packet.AppendPublish(t.head[:0], p, s.ver, o)
	return true
}

// aliases are the topic aliases that the broker has assigned on one connection, to the first topics of its messages.
type aliases struct {
	max     uint16
	byTopic map[string]uint16
}

// find returns the alias of a topic. fresh means that it has to be assigned now. 0: no alias is left.
func (a *aliases) find(name []byte) (alias uint16, fresh bool) {
	if alias, ok := a.byTopic[string(name)]; ok {
		return alias, false
	}
	if n := len(a.byTopic); n < int(a.max) && len(name) > 2 {
		return uint16(n + 1), true
	}
	return 0, false
}

func (a *aliases) add(name []byte) {
	if a.byTopic == nil {
		a.byTopic = map[string]uint16{}
	}
	a.byTopic[string(name)] = uint16(len(a.byTopic) + 1)
}
