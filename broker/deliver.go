package broker

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// sendOptions are how one session gets a message.
type sendOptions struct {
	qos    packet.QoS
	retain bool
	dup    bool
	id     uint16
	subID  uint32          // the only subscription identifier; 0: none
	subIDs *[]uint32       // if there are several
	kept   *packet.Publish // the message, if it outlives the turn: then its payload may be queued by reference
}

// deliver sends a message to one session, without the store. t.enc must have been reset with p. It returns false if the
// session has no connection, or if its client may not read the message.
func (t *worker) deliver(sub *route.Sub[*session], more []uint32, p, kept *packet.Publish, flags uint8) bool {
	s := sub.To
	f := sendOptions{qos: min(p.QoS(), packet.QoS(sub.QoS)), subID: sub.ID, kept: kept} // [MQTT-3.8.4-8]
	f.retain = p.Retain() && sub.Opts&route.RetainAsPublished != 0                      // [MQTT-3.3.1-12], [MQTT-3.3.1-13]
	if len(more) > 1 {
		f.subIDs = keepSubIDs(more)
	}
	s.mu.Lock()
	if !s.reachable() {
		s.mu.Unlock()
		return false
	}
	if t.readCheck.on && !t.mayReadLocked(s, p.Topic()) {
		s.mu.Unlock()
		return false
	}
	before := t.counts.out[packet.PUBLISH]
	lost := t.deliverLocked(s, p, &f, flags)
	t.counts.direct += t.counts.out[packet.PUBLISH] - before
	s.mu.Unlock()
	lost.report(t.b, s)
	return true
}

// loss describes messages that a delivery has dropped: n messages like m.
type loss struct {
	m   *packet.Publish
	why DropReason
	n   int
}

// report counts the loss. The caller must not hold a session's lock.
func (l loss) report(b *Broker, s *session) {
	for range l.n {
		b.recordDrop(s, l.m, l.why)
	}
}

// deliverLocked is deliver for a session that is reachable. The caller holds s.mu.
func (t *worker) deliverLocked(s *session, p *packet.Publish, f *sendOptions, flags uint8) loss {
	if s.io == nil {
		if !s.permission.local.deliver(p) {
			return loss{p, DropSubscriber, 1}
		}
		return loss{}
	}
	if f.qos == 0 {
		switch {
		case s.io.Queued() > t.opts.MaxOutboundBytes:
			return loss{p, DropSlow, 1}
		case t.opts.metered && t.overQuota(s):
			return loss{p, DropQuota, 1}
		case !t.send(s, p, f):
			return loss{p, DropTooLarge, 1}
		}
		return loss{}
	}
	x := qos.Slot{Msg: f.kept, SubID: f.subID, SubIDs: f.subIDs, QoS: f.qos, Flags: flags}
	if f.retain {
		x.Flags |= qos.Retain
	}
	l := t.b.memoryQueues.limits(t.opts, s)
	d := s.out.Deliver(x, &l)
	if d.ID == 0 || s.countedMessages != 0 {
		t.b.memoryQueues.update(s)
	}
	lost := loss{d.Dropped, DropQueueFull, d.Drops}
	if f.id = d.ID; f.id != 0 && !t.send(s, p, f) {
		s.out.Send.Drop(f.id) // [MQTT-3.1.2-25]
		lost = loss{p, DropTooLarge, 1}
	}
	if s.shared > 0 {
		s.updateLoad()
	}
	return lost
}

// keepSubIDs stores the identifiers where they outlive the call.
func keepSubIDs(ids []uint32) *[]uint32 { return &ids }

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
		packet.PatchFlags(t.head, f.qos, f.retain, f.dup)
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
		s.io.AppendBoth(t.turn, t.head, payload)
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
	if t.observers != nil {
		observe(t.observers, s, Observation{Kind: Sent, Message: p})
	}
	return true
}

// encodeHead encodes the packet without its payload for one session only, because it has subscription identifiers
// [MQTT-3.3.4-4] or a topic alias [MQTT-3.3.2-11].
func (t *worker) encodeHead(s *session, p *packet.Publish, f *sendOptions) bool {
	o := packet.PublishOpts{QoS: f.qos, Retain: f.retain, Dup: f.dup, ID: f.id, Expiry: t.expiry, NoPayload: true}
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

// pump sends what waits for the session, as far as its window allows: first what an earlier connection has not
// finished, then the queue in memory, then the store's.
func (t *worker) pump(s *session) {
	var lost []lostMessage
	s.mu.Lock()
	if s.connection() != nil {
		lost = t.pumpWindow(s, lost)
		if s.store != nil {
			lost = t.pumpStore(s, lost)
		}
		if s.shared > 0 {
			s.updateLoad()
		}
		t.afterPump(s)
	}
	s.mu.Unlock()
	for _, l := range lost {
		t.b.recordDrop(s, l.m, l.why)
	}
}

type lostMessage struct {
	m   *packet.Publish
	why DropReason
}

// pumpWindow sends unacknowledged messages again, and those queued in memory. The caller holds s.mu.
func (t *worker) pumpWindow(s *session, lost []lostMessage) []lostMessage {
	for {
		id, x, ok := s.out.Send.Next()
		if !ok {
			if s.countedMessages != 0 {
				t.b.memoryQueues.update(s)
			}
			return lost
		}
		left, expired := x.Msg.Left(t.now)
		again := x.Flags&qos.Resend != 0
		t.beginReadCheck(x.Msg.Topic())
		switch {
		case !again && !t.mayReadLocked(s, x.Msg.Topic()):
			s.drop(id, &x, DropDenied, nil)
		case s.recheckFilters && !again && !t.matchesSubscription(s, x.Msg):
			lost = s.drop(id, &x, DropDenied, lost)
		case expired && !again: // [MQTT-3.3.2-5]; a message that was sent before must be sent again, [MQTT-4.3.3-7]
			lost = s.drop(id, &x, DropExpired, lost)
		case x.State == qos.Held: // the store has to record the packet identifier first
			t.recordPublish(s, id, x.LSN)
		case !t.sendSlot(s, &x, id, left):
			lost = s.drop(id, &x, DropTooLarge, lost)
		}
	}
}

// drop ends the handshake of a message that is not sent. The caller holds s.mu.
func (s *session) drop(id uint16, x *qos.Slot, why DropReason, lost []lostMessage) []lostMessage {
	s.out.Send.Drop(id)
	if s.store != nil && x.Flags&qos.Durable != 0 {
		s.store.Ack(x.LSN)
	}
	return append(lost, lostMessage{x.Msg, why})
}

// recordPublish lets the store record the packet identifier of a QoS 2 message. pumpWindow sends the message after
// that. The caller holds s.mu.
func (t *worker) recordPublish(s *session, id uint16, lsn uint64) {
	if s.store.RecordPublish(lsn, id, &qos2Recorder{t.b, s, s.io}, uint64(id)) {
		s.out.Send.Hold(id, qos.Sent)
	}
}

func (t *worker) sendSlot(s *session, x *qos.Slot, id uint16, left uint32) bool {
	t.enc.Reset(x.Msg, left)
	t.expiry = left
	if x.Flags&(qos.Resend|qos.Retain) == 0 {
		t.countDelayed(s, x.Msg)
	}
	return t.send(s, x.Msg, &sendOptions{qos: x.QoS, retain: x.Flags&qos.Retain != 0, dup: x.Flags&qos.Resend != 0, // [MQTT-3.3.1-1]
		id: id, subID: x.SubID, subIDs: x.SubIDs, kept: x.Msg})
}

// pumpStore takes messages from the store and sends them, as many as the window has room for. The caller holds s.mu.
func (t *worker) pumpStore(s *session, lost []lostMessage) []lostMessage {
	if s.storeReady.Swap(false) {
		s.storeHasMore = true
	}
	for s.storeHasMore && s.out.Send.Queued() == 0 {
		room := min(s.out.Send.Room(), len(t.next))
		if room == 0 {
			return lost
		}
		n, more := s.store.Next(t.next[:room], t.now)
		s.storeHasMore = more
		for i := range t.next[:n] {
			if t.beginReadCheck(t.next[i].Msg.Topic()); !t.mayReadLocked(s, t.next[i].Msg.Topic()) {
				s.store.Ack(t.next[i].LSN)
				continue
			}
			if s.recheckFilters && !t.matchesSubscription(s, t.next[i].Msg) {
				s.store.Ack(t.next[i].LSN)
				lost = append(lost, lostMessage{t.next[i].Msg, DropDenied})
				continue
			}
			lost = t.sendStored(s, &t.next[i], lost)
		}
		clear(t.next[:n])
		if n == 0 {
			return lost
		}
	}
	return lost
}

// recordUnanswered repeats the calls of recordPublish and RecordPubrec that the store did not finish for the last
// connection. The caller holds s.mu.
func (t *worker) recordUnanswered(s *session) {
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		switch {
		case id == 0 || s.store == nil:
		case x.State == qos.Held:
			t.recordPublish(s, id, x.LSN)
		case x.State == qos.Recorded && s.store.RecordPubrec(id, &qos2Recorder{t.b, s, s.io}, uint64(id)|pubrecToken):
			s.out.Send.Settle(id, qos.Recorded)
			t.answerAck(packet.PUBREL, s.ver, id, packet.Success)
		}
		return true
	})
}

// sendStored sends a message from the store.
func (t *worker) sendStored(s *session, d *store.Delivery, lost []lostMessage) []lostMessage {
	if d.QoS == 0 && t.b.leafMark.Covers(s.ClientID()) { // without acknowledgements a backlog would overrun the line
		d.QoS = 1
	}
	x := qos.Slot{Msg: d.Msg, SubIDs: d.SubIDs, LSN: d.LSN, SubID: d.SubID, QoS: d.QoS, Flags: d.Flags | qos.Durable}
	switch d.QoS {
	case 0:
		s.store.Ack(d.LSN)
		switch {
		case s.io.Queued() > t.opts.MaxOutboundBytes:
			lost = append(lost, lostMessage{d.Msg, DropSlow})
		case t.opts.metered && t.overQuota(s):
			lost = append(lost, lostMessage{d.Msg, DropQuota})
		case !t.sendSlot(s, &x, 0, t.remainingExpiry(d.Msg)):
			lost = append(lost, lostMessage{d.Msg, DropTooLarge})
		}
		return lost
	case 2:
		x.State = qos.Held
	}
	id := s.out.Send.Send(x)
	switch {
	case id == 0: // the window has no room for its bytes; it will be the next to be sent
		return lost
	case d.QoS == 2:
		t.recordPublish(s, id, d.LSN)
		return t.pumpWindow(s, lost)
	case !t.sendSlot(s, &x, id, t.remainingExpiry(d.Msg)):
		lost = s.drop(id, &x, DropTooLarge, lost)
	}
	return lost
}

// qos2Recorder gets the store's results for the outgoing QoS 2 messages of a session. The token is the packet
// identifier, plus pubrecToken for a PUBREC.
type qos2Recorder struct {
	b  *Broker
	s  *session
	io *transport.Conn // the connection at the time of the call
}

const pubrecToken = 1 << 16

// Done implements store.Completer.
func (o *qos2Recorder) Done(tok uint64, err error) {
	if err == store.ErrSessionLost { // the cluster evicts the connection
		return
	}
	t := o.b.borrow()
	defer o.b.giveBack(t)
	s, id := o.s, uint16(tok)
	s.mu.Lock()
	if err != nil { // the next connection will repeat the call
		if s.connection() != nil && s.io == o.io {
			s.io.Close(fmt.Errorf("store the state of a QoS 2 message: %w", err))
		}
		s.mu.Unlock()
		o.b.log.Error("the state of a QoS 2 message cannot be stored", "client", s.ClientID(), "err", err)
		return
	}
	switch {
	case s.liveState == nil: // the session has ended
	case tok&pubrecToken != 0:
		if s.out.Send.Settle(id, qos.Recorded) && s.io != nil {
			release := packet.AppendAck(nil, packet.PUBREL, s.ver, id, packet.Success)
			if t.taps != nil {
				t.tapSent(s, nil, release, nil)
			}
			s.io.Append(t.turn, release)
			t.counts.out[packet.PUBREL]++
		}
	default:
		s.out.Send.Settle(id, qos.Held)
	}
	s.mu.Unlock()
	t.pump(s) // the results come in any order, the messages leave in theirs
}

// onAck handles a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *conn) onAck(t *worker, typ packet.Type, b []byte, hdr int) error {
	id, code, err := packet.ParseAck(b, hdr, c.ver)
	if err != nil {
		return c.failMalformed(t, b, err)
	}
	if typ == packet.PUBREL {
		return c.onPubrel(t, id)
	}
	s := c.s
	s.mu.Lock()
	r := s.out.Acked(typ, id, code)
	waits := r.Done && (s.out.Send.Queued() > 0 || s.out.Send.Pending() || s.store != nil && (s.storeHasMore || s.storeReady.Load()))
	if r.Done && s.shared > 0 {
		s.updateLoad()
	}
	held := false
	if s.store != nil && r.Slot.Flags&qos.Durable != 0 {
		switch {
		case r.Done:
			s.store.Ack(r.Slot.LSN)
		case r.Recorded && !s.store.RecordPubrec(id, &qos2Recorder{t.b, s, s.io}, uint64(id)|pubrecToken):
			s.out.Send.Hold(id, qos.Recorded)
			held = true
		}
	}
	s.mu.Unlock()
	if r.Send != 0 && !held {
		t.answerAck(r.Send, c.ver, id, r.Code)
	}
	if waits {
		t.pump(s)
	}
	if r.Done && c.retainedJobs != nil {
		c.continueRetained(t)
	}
	return nil
}

// onPubrel finishes receiving a QoS 2 message [MQTT-4.3.3-11].
func (c *conn) onPubrel(t *worker, id uint16) error {
	code := c.inbound().Release(id)
	again := c.calls != nil && len(c.calls.pending) > 0 // an earlier PUBREL for the same message may still wait for the store
	if c.s.store != nil && (code == packet.Success || again) {
		return c.callStore(t, func(tok uint64) bool { return c.s.store.RecordPubrel(id, c, tok) }, func(t *worker, err error) error {
			if err != nil {
				return c.endConnection(t, packet.UnspecifiedError, "release: "+err.Error())
			}
			t.answerAck(packet.PUBCOMP, c.ver, id, code)
			return nil
		})
	}
	t.answerAck(packet.PUBCOMP, c.ver, id, code)
	return nil
}

// answerAck sends a PUBACK, PUBREC, PUBREL or PUBCOMP to the client whose turn it is.
func (t *worker) answerAck(typ packet.Type, v packet.Version, id uint16, code packet.Reason) {
	t.answers = packet.AppendAck(t.answers, typ, v, id, code)
	t.counts.out[typ]++
}
