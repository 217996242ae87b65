package broker

import (
	"maps"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// mayResend reports whether the client may still read a message that it did not acknowledge on an earlier connection.
//
// A message may no longer match any subscription for two reasons. Either the access rules have suspended the
// subscription, or the client has unsubscribed. In the second case the delivery must be completed [MQTT-3.10.4-3], so
// the Authorizer has to decide. mayResend asks a ReadFilter directly; authorizeResends asks any other Authorizer in
// advance.
func (w *worker) mayResend(s lockedSession, m *packet.Publish, group uint32) bool {
	if w.stillEntitled(s, m, group) {
		return true
	}
	if s.permission == nil {
		return false
	}
	if s.permission.who == nil || w.opts.readFilter == nil {
		return s.permission.resends[string(m.Topic())]
	}
	q := AccessRequest{Client: s.permission.who, Action: Receive, Topic: string(m.Topic())}
	return w.authorize(q, func() {}).decision == Allow
}

// authorizeResends decides in advance which unacknowledged messages may be resent although no subscription matches
// them. A message may be resent if the client may subscribe to its topic, and no suspended subscription matches it.
// This step is for an Authorizer that is not a ReadFilter, because mayResend cannot ask such an Authorizer under a
// lock.
//
// The result is as for reauthorizeSubscriptions.
func (c *conn) authorizeResends(w *worker, s *session, done func()) error {
	if w.opts.Authorizer == nil || w.opts.readFilter != nil || s.liveState == nil {
		return nil
	}
	resends := map[string]bool{}
	locked := w.lock(s)
	for _, x := range s.out.Send.Unacked {
		if x.Msg != nil && (x.Group != 0 || !locked.matchesSubscription(x.Msg)) {
			resends[string(x.Msg.Topic())] = false
		}
	}
	w.unlock(locked)
	var questions []filterQuestion
	for _, name := range slices.Sorted(maps.Keys(resends)) {
		if !s.matchesSuspended(name) {
			questions = append(questions, filterQuestion{filter: name})
		}
	}
	answers, err := c.askFilters(w, questions, done)
	if err != nil {
		return err
	}
	for i, question := range questions {
		resends[question.filter] = answers[i].decision == Allow
	}
	c.connect.resends = resends
	return nil
}

// withhold gives up an unacknowledged message that the client may no longer read.
//
// At QoS 2 the client may already have the message, and would mistake the next message with that identifier for a
// duplicate. So the client still gets the PUBREL, and the message does not go to another member of its group
// [MQTT-4.8.2-4].
func (w *worker) withhold(s lockedSession, id uint16, x *qos.Slot) {
	if x.QoS < 2 {
		w.deny(s, id, x)
		return
	}
	s.loseSlot(x, x.Msg, DropDenied)
	s.out.Send.Record(id, false)
	stored := s.store != nil && x.Flags&qos.Durable != 0
	recorded := !stored || w.recordPubrec(s.session, id, outcome.Drop(DropDenied, true))
	if !recorded {
		s.out.Send.Hold(id, qos.Recorded)
		return
	}
	w.sendPubrel(s.session, id)
}

// sendPubrel sends a PUBREL to a connected client, from any goroutine. The caller holds s.mu.
func (w *worker) sendPubrel(s *session, id uint16) {
	release := packet.AppendAck(nil, packet.PUBREL, s.ver, id, packet.Success)
	if w.wants(event.PacketOut) {
		w.emit(s.io.Data.(*conn).packetEvent(event.PacketOut, release))
	}
	s.io.Append(w.turn, release)
	w.counts.Out[packet.PUBREL]++
}

// giveUp drops the selected messages from the memory of a session without a connection.
func (w *worker) giveUp(s lockedSession, why DropReason, selects func(*qos.Slot) bool) {
	isLost := func(x *qos.Slot) bool { return x.Msg != nil && selects(x) }
	var released []uint16
	for id, x := range s.out.Send.Unacked {
		if !isLost(x) {
			continue
		}
		s.loseSlot(x, x.Msg, why)
		if id != 0 && x.QoS == 2 { // the client may have it, and needs a PUBREL before the identifier is used again
			released = append(released, id)
		}
	}
	for _, id := range released {
		s.out.Send.Record(id, false)
	}
	s.out.Send.DropFunc(isLost)
	w.b.memoryQueues.update(s.session)
}
