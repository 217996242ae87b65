package broker

import (
	"cmp"
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// outgoing is a message that is ready to be sent to any number of sessions.
type outgoing struct {
	msg     *packet.Publish // may be a view into the loop's read buffer
	enc     *packet.Encoder // has been reset with msg
	readers readCheck
	expiry  uint32 // the rest of the message's expiry interval, in seconds
}

// prepare completes out for its message, whose recipients are still to be checked. out is valid until the next call.
func (w *worker) prepare(out *outgoing, expiry uint32) {
	w.newEnc.Reset(out.msg, expiry)
	out.enc = &w.newEnc
	out.expiry = expiry
	out.readers = w.readCheckFor(out.msg.Topic())
}

// prepareWaiting is prepare for a message that has waited for one session, and whose read check is done. It uses
// another encoder, because such a message may be sent in the middle of the delivery of a new one.
func (w *worker) prepareWaiting(p *packet.Publish) outgoing {
	expiry := w.remainingExpiry(p)
	w.waitingEnc.Reset(p, expiry)
	return outgoing{msg: p, enc: &w.waitingEnc, expiry: expiry}
}

// sendOptions describe how a message is sent to one session.
type sendOptions struct {
	copies
	subIDs *[]uint32 // several subscription identifiers; see store.Delivery
	lsn    uint64    // of a stored message with QoS 0
	subID  uint32    // the only subscription identifier; 0: none
	group  uint32    // see qos.Slot
	id     uint16
	qos    packet.QoS
	flags  uint8 // of a qos.Slot
	kind   sess.Kind
	burst  bool // the broker sends the message as part of a burst, so a long out-queue does not mean a slow client
	bypass bool // the message belongs in the session's stored queue, but the store cannot take it
}

func (f *sendOptions) retain() bool { return f.flags&qos.Retain != 0 }
func (f *sendOptions) dup() bool    { return f.flags&qos.Resend != 0 } // [MQTT-3.3.1-1]

// slotFor describes a message with QoS 0, which never enters the window.
func (f *sendOptions) slotFor(p *packet.Publish) *qos.Slot {
	return &qos.Slot{Msg: p, LSN: f.lsn, Flags: f.flags}
}

// deliver sends the messages of m directly to one session, bypassing the store. m must be prepared. It
// returns false if the session has no connection, or if its client may not read the messages.
func (w *worker) deliver(sub *route.Sub[*session], m *publication, group uint32) (ok bool) {
	f := sendOptions{copies: m.copies, kind: m.kind, subID: sub.ID, group: group}
	if m.entry != nil && m.entry.Overlaps != nil {
		f.subIDs = m.entry.SeveralIDs(sub)
	}
	f.qos, f.flags = sendsWith(sub, m.msg, group)
	notStored := m.bypass || (m.oversized && f.qos > 0)
	f.bypass = notStored && group == 0 && w.viaStore(sub, m.msg)
	s := w.lock(sub.To)
	if m.run == nil {
		ok = w.deliverLocked(s, &m.outgoing, &f, math.MaxUint64)
		m.copies = f.copies
	}
	for i := range m.run {
		x := &m.run[i]
		f.copies = x.copies
		ok = w.deliverLocked(s, &x.outgoing, &f, math.MaxUint64) || ok
		x.kept = f.kept
	}
	w.unlock(s)
	return ok
}

// deliverWith locks a session and calls deliverLocked.
func (w *worker) deliverWith(to *session, out *outgoing, f *sendOptions, tail uint64) bool {
	s := w.lock(to)
	defer w.unlock(s)
	return w.deliverLocked(s, out, f, tail)
}

// deliverLocked sends, queues or holds a message for one session. It returns false if the session is unreachable or may
// not read the message.
//
// To preserve the order, the message may have to wait for older messages in the store. These are the messages whose log
// sequence number (LSN) is below tail.
func (w *worker) deliverLocked(s lockedSession, out *outgoing, f *sendOptions, tail uint64) bool {
	p := out.msg
	if !s.reachable() || (out.readers.on && !w.mayReadLocked(s.session, p.Topic(), out.readers)) {
		return false
	}
	if s.revoking > 0 && !s.matchesSubscription(p) { // a cluster may still route by a revoked subscription
		return false
	}
	before := w.counts.Out[packet.PUBLISH]
	mayWait := s.io != nil && (s.held != nil || f.bypass || (f.qos == 0 && (s.store != nil || p.Retain())))
	held := mayWait && w.hold(s, p, f, tail)
	switch {
	case held:
	case s.io == nil:
		w.deliverInProcess(s, p, f)
	default:
		w.sendOrQueue(s, out, f)
	}
	w.counts.Direct += w.counts.Out[packet.PUBLISH] - before
	return true
}

// sendOrQueue sends a message to a connected session, or queues it in memory.
func (w *worker) sendOrQueue(s lockedSession, out *outgoing, f *sendOptions) {
	p := out.msg
	if f.qos == 0 {
		queued := s.io.Queued()
		switch {
		case !f.burst && w.isSlow(s.session, queued):
			s.drop(0, f.slotFor(p), DropSlow)
		case w.opts.metered && f.flags&qos.Durable == 0 && w.overQuota(s.session):
			s.drop(0, f.slotFor(p), DropQuota)
		default:
			if !w.send(s.session, out, f) {
				s.drop(0, f.slotFor(p), DropTooLarge)
				return
			}
			w.noteBurst(s.session, queued, len(p.Payload()), f.burst)
			if f.flags&qos.Durable != 0 || store.IsTracked(p) {
				w.b.settle(s.session, f.slotFor(p), outcome.Fate{State: outcome.Sent})
			}
		}
		return
	}
	if send := &s.out.Send; send.Queued() == 0 && send.Room() > 0 {
		f.id = send.Send(w.windowSlot(s.session, p, f))
	} else {
		f.id = w.queue(s, p, f)
		w.noteFullWindow(s.session)
	}
	if f.id != 0 && !w.send(s.session, out, f) {
		s.drop(f.id, &qos.Slot{Msg: cmp.Or(f.kept, p)}, DropTooLarge) // [MQTT-3.1.2-25]
	}
	if s.member {
		s.updateLoad()
	}
}

// queue adds a message to the session's queue in memory, and drops messages if the queue overflows. It returns a packet
// identifier if the message can be sent at once, and otherwise 0.
func (w *worker) queue(s lockedSession, p *packet.Publish, f *sendOptions) uint16 {
	l := w.b.memoryQueues.limits(w.opts, s.session)
	free := w.b.memoryQueues.freeBurstRoom(w.opts, &l, s.session)
	id, lost := s.out.Deliver(w.slot(p, f), &l, free, f.kind, w.now)
	w.b.memoryQueues.update(s.session)
	if s.slow != nil {
		s.slow.noteQueued(p, lost)
	}
	for i := range lost {
		why := s.fullReason()
		if lost[i].Expired {
			why = DropExpired
		}
		s.drop(0, &lost[i].Slot, why)
	}
	return id
}

// burstRoom limits bursts of retained messages and of stored QoS 0 messages. The broker pauses such a burst while the
// client's out-queue holds more than this many bytes.
const burstRoom = 256 << 10

// isSlow reports whether a client has so much unsent output that its QoS 0 messages must be dropped. The parameter
// queued is the size of that output in bytes. Messages in flight, a burst from the broker and a single large message do
// not count towards the limit. The caller holds s.mu.
func (w *worker) isSlow(s *session, queued int) bool {
	return queued-int(s.out.Burst)-s.out.Send.Bytes > w.outboundLimit(s)
}

// noteBurst keeps a burst or a single large message from making a client look slow. It updates s.out.Burst, the number
// of unsent bytes that isSlow ignores. It is called after sending a QoS 0 message of the given size. The parameter
// queued is the number of unsent bytes before that message. The caller holds s.mu.
func (w *worker) noteBurst(s *session, queued, size int, burst bool) {
	if burst {
		size += burstRoom + min(queued-burstRoom, w.opts.MaxOutboundBytes)
	}
	s.out.Burst = int32(min(max(min(int(s.out.Burst), queued), size), math.MaxInt32))
}

// drop removes a message from the window and the store, and records its loss. id is the packet identifier, or 0. The
// message has not been sent on this connection.
func (s lockedSession) drop(id uint16, x *qos.Slot, why DropReason) {
	s.out.Send.Drop(id)
	possiblySent := x.Flags&qos.Resend != 0
	stored := s.store != nil && x.Flags&qos.Durable != 0
	if stored {
		s.store.Settle(x.LSN, outcome.Drop(why, possiblySent))
	}
	s.note(lostMessage{m: x.Msg, why: why, direct: !stored, possiblySent: possiblySent})
}

// send queues a PUBLISH for a connected session. It returns false if the packet exceeds the client's Maximum Packet
// Size [MQTT-3.1.2-24].
//
// The caller must lock s.mu before choosing the packet identifier and hold it until
// send returns, so that messages cannot overtake each other.
func (w *worker) send(s *session, out *outgoing, f *sendOptions) bool {
	p := out.msg
	payload := p.Payload()
	if s.ver < packet.V5 || (f.subID == 0 && f.subIDs == nil && s.aliases == nil) {
		head, at := out.enc.Head(packet.FormOf(s.ver, f.qos))
		if s.maxPacket != 0 && len(head)+len(payload) > int(s.maxPacket) {
			return false
		}
		w.head = append(w.head[:0], head...)
		packet.PatchFlags(w.head, f.qos, f.retain(), f.dup())
		if at != 0 {
			packet.PatchID(w.head, at, f.id)
		}
	} else if !w.encodeHead(s, out, f) {
		return false
	}
	if w.wants(event.Sent) { // before the client can answer
		w.emit(sentEvent(s, p, w.head))
	}
	if f.kept != nil && len(payload) >= refPayloadSize {
		s.io.AppendRef(w.turn, w.head, f.kept.Payload())
	} else {
		s.io.AppendInput(w.turn, w.head, payload)
	}
	if w.opts.metersOut {
		w.chargeOut(s, len(w.head)+len(payload))
	}
	marks := s.marks.Load()
	if f.qos > 0 && marks&markDefaultWindow != 0 && s.out.Send.Live() == 1 {
		w.restartUnusedWindow(s)
	}
	if marks&(markRecorded|markNoneSent) != 0 {
		if marks&markRecorded != 0 {
			w.recordSent(s, p, f)
		}
		if f.qos > 0 && marks&markNoneSent != 0 {
			w.noteFirstSent(s)
		}
	}
	w.counts.Out[packet.PUBLISH]++
	n := w.countsFor(s.io)
	n.Out[f.qos]++
	n.BytesOut[f.qos] += uint64(len(payload))
	s.messages++
	s.payload += uint64(len(payload))
	w.countSent(s, f, len(w.head)+len(payload))
	return true
}

// countSent records a sent PUBLISH of the given size, so that the client's speed and memory can be tracked. The caller
// holds s.mu.
func (w *worker) countSent(s *session, f *sendOptions, size int) {
	queued := f.qos > 0 || f.flags&qos.Durable != 0
	if queued && !f.dup() {
		s.taken += sess.Progress(size)
	}
	s.sent += uint32(size)
	if s.sent%smallBacklog < uint32(size) && w.opts.MaxMemory > 0 {
		w.b.memoryQueues.update(s)
	}
}

// encodeHead encodes a PUBLISH without its payload into w.head. It is for packets that sessions cannot share, because
// they have subscription identifiers [MQTT-3.3.4-4] or a topic alias [MQTT-3.3.2-11]. It returns false if the packet is
// too large for the client.
func (w *worker) encodeHead(s *session, out *outgoing, f *sendOptions) bool {
	p := out.msg
	o := packet.PublishOpts{QoS: f.qos, Retain: f.retain(), Dup: f.dup(), ID: f.id, Expiry: out.expiry, NoPayload: true}
	switch {
	case f.subIDs != nil:
		o.SubIDs = *f.subIDs
	case f.subID != 0:
		w.id[0] = f.subID
		o.SubIDs = w.id[:]
	}
	var fresh bool
	alias := s.aliases
	if alias != nil && s.ver >= packet.V5 {
		o.Alias, fresh = alias.Find(p.Topic())
		o.OmitTopic = o.Alias != 0 && !fresh
	}
	if s.maxPacket != 0 && packet.SizePublish(p, s.ver, o) > int(s.maxPacket) {
		if o.Alias == 0 || !fresh {
			return false
		}
		o.Alias = 0
		fresh = false
		if packet.SizePublish(p, s.ver, o) > int(s.maxPacket) {
			return false
		}
	}
	if fresh {
		alias.Add(p.Topic())
	}
	w.head = packet.AppendPublish(w.head[:0], p, s.ver, o)
	return true
}

// deliverInProcess passes a message to the in-process reader of a session. It uses a type switch, because a call
// through the interface would make the options of every delivery escape to the heap.
func (w *worker) deliverInProcess(s lockedSession, p *packet.Publish, f *sendOptions) {
	switch r := s.inProcess().(type) {
	case *Subscription:
		r.deliver(w, s, p, f)
	case *forwardReader:
		r.deliver(w, s, p, f)
	}
}
