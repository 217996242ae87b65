package broker

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// pump sends the session's waiting messages until its window is full. Unacknowledged messages of an earlier connection
// go first, then the queue in memory, and then the queue in the store.
func (w *worker) pump(to *session) {
	s := w.lock(to)
	if s.connection() != nil {
		w.pumpWindow(s)
		if s.store != nil {
			w.pumpStore(s)
		}
		if s.held != nil {
			w.releaseHeld(s, true)
		}
		if s.member {
			s.updateLoad()
			if !s.storeHasMore && s.out.Send.Queued() == 0 {
				w.b.handovers.roomFreed()
			}
		}
		w.afterPump(s.session)
		w.noteFullWindow(s.session)
	}
	w.unlock(s)
}

// pumpWindow resends unacknowledged messages, and then sends the messages that are queued in memory.
func (w *worker) pumpWindow(s lockedSession) {
	for {
		id, x, ok := s.out.Send.Next()
		if !ok {
			if s.countedMessages != 0 {
				w.b.memoryQueues.update(s.session)
			}
			return
		}
		_, expired := x.Msg.Left(w.now)
		switch again := x.Flags&qos.Resend != 0; {
		case !again && !w.stillEntitled(s, x.Msg, x.Group):
			w.deny(s, id, &x)
		case again && !w.mayResend(s, x.Msg, x.Group):
			w.withhold(s, id, &x)
		case expired && !again: // [MQTT-3.3.2-5]; a message that was sent before must be sent again, [MQTT-4.3.3-7]
			s.drop(id, &x, DropExpired)
		case x.State == qos.Held: // the store has to record the packet identifier first
			w.recordPublish(s.session, id, x.LSN)
		default:
			w.sendSlot(s, &x, id)
		}
	}
}

// stillEntitled reports whether the client may get a message that has waited. group is the tag of its shared
// subscription, or 0.
func (w *worker) stillEntitled(s lockedSession, m *packet.Publish, group uint32) bool {
	switch {
	case !w.mayReadLocked(s.session, m.Topic(), w.readCheckFor(m.Topic())):
		return false
	case !s.recheckFilters:
		return true
	case group > maxOldTag:
		return s.isMember(group)
	}
	return s.matchesSubscription(m)
}

// whyNotEntitled returns why stillEntitled is false.
func (w *worker) whyNotEntitled(s lockedSession, m *packet.Publish) DropReason {
	for filter := range s.suspended {
		if f, err := topic.ParseFilter(filter); err == nil && topic.Match(f.Filter, string(m.Topic())) {
			return DropDenied
		}
	}
	if !w.mayReadLocked(s.session, m.Topic(), w.readCheckFor(m.Topic())) {
		return DropDenied
	}
	return DropUnsubscribed
}

// deny removes a message that the client may not read. A message of a shared subscription goes to another member when
// the session is unlocked, and any other message is dropped.
func (w *worker) deny(s lockedSession, id uint16, x *qos.Slot) {
	if x.Flags&qos.Shared == 0 {
		s.drop(id, x, w.whyNotEntitled(s, x.Msg))
		return
	}
	s.out.Send.Drop(id)
	s.notes.declined = append(s.notes.declined, deliveryOf(x))
	s.notes.unsettled = true
}

// deliveryOf converts a slot to a store.Delivery. The LSN is noLSN if the message did not come from the store.
func deliveryOf(x *qos.Slot) store.Delivery {
	d := store.Delivery{Msg: x.Msg, LSN: noLSN, Group: x.Group, QoS: x.QoS, Flags: x.Flags}
	if x.Flags&qos.Durable != 0 {
		d.LSN = x.LSN
	}
	return d
}

const noLSN = math.MaxUint64

// sendSlot sends a message that has waited. id is 0 at QoS 0.
func (w *worker) sendSlot(s lockedSession, x *qos.Slot, id uint16) {
	out := w.prepareWaiting(x.Msg)
	if x.Flags&(qos.Resend|qos.Retain) == 0 {
		w.counts.Delayed(x.Msg, s.since, w.nowNano)
	}
	f := sendOptions{qos: x.QoS, flags: x.Flags, id: id, subID: x.SubID, subIDs: x.SubIDs, copies: copies{kept: x.Msg}, burst: true}
	f.lsn = x.LSN
	if s.stamps && x.QoS > 0 && x.Flags&qos.Durable != 0 {
		w.sendStamp(s.session, x)
	}
	if x.QoS == 0 {
		w.sendOrQueue(s, &out, &f)
	} else if !w.send(s.session, &out, &f) {
		s.drop(id, x, DropTooLarge) // [MQTT-3.1.2-25]
	}
}

// pumpStore takes messages from the store and sends them, as many as the window and the socket have room for.
func (w *worker) pumpStore(s lockedSession) {
	if s.storeReady.Swap(false) {
		s.storeHasMore = true
	}
	for s.storeHasMore {
		if s.held != nil {
			w.releaseHeld(s, false)
		}
		room := min(s.out.Send.Room(), len(w.next))
		if room == 0 || s.out.Send.Queued() > 0 || (s.held != nil && s.held.Blocked()) {
			return
		}
		if s.sentStoredQoS0 && s.io.Queued() > burstRoom { // no window limits messages with QoS 0
			s.awaitSocket()
			return
		}
		s.sentStoredQoS0 = false
		n, more := s.store.Next(w.next[:room], w.now)
		s.storeHasMore = more
		for i := range w.next[:n] {
			d := &w.next[i]
			held := s.mustWait(d) && w.holdStored(s, d)
			if !held {
				w.sendStored(s, d)
			}
		}
		clear(w.next[:n])
		if n == 0 {
			return
		}
	}
}

// mustWait reports whether a stored message might overtake messages that wait in memory. The caller holds s.mu.
func (s *session) mustWait(d *store.Delivery) bool {
	return s.held != nil || (d.QoS == 0 && s.hasUnsent())
}

// hasUnsent reports whether a message with QoS 1 or 2 waits in memory. The caller holds s.mu.
func (s *session) hasUnsent() bool { return s.out.Send.Queued() > 0 || s.out.Send.AwaitsStore() }

// awaitSocket makes pump run again when the out-queue is empty. The caller holds s.mu.
func (s *session) awaitSocket() {
	s.storeReady.Store(true)
	s.io.NotifyDrained()
}

// keepsIDs reports whether the session uses the packet identifiers that the store has assigned to its messages. These
// identifiers survive a restart. The result is true only for the durable sessions of clients. Other sessions do not
// need stable identifiers, and also send messages to which the store has assigned none.
func (s *session) keepsIDs() bool { return s.durable() && !s.forward }

// sendStored sends a message from the store.
func (w *worker) sendStored(s lockedSession, d *store.Delivery) {
	if d.QoS == 0 && s.forward { // it keeps the message until its worker has passed it on
		d.QoS = 1
	}
	x := qos.Slot{Msg: d.Msg, SubIDs: d.SubIDs, LSN: d.LSN, SubID: d.SubID, Group: d.Group, QoS: d.QoS, Flags: d.Flags | qos.Durable}
	if s.keepsIDs() && d.QoS > 0 {
		x.ID = d.ID
	} else {
		x.Flags &^= qos.Resend
	}
	switch {
	case !w.stillEntitled(s, d.Msg, d.Group):
		w.deny(s, 0, &x)
		return
	case d.QoS == 0:
		s.sentStoredQoS0 = true
		w.sendSlot(s, &x, 0)
		return
	case d.QoS == 2:
		x.State = qos.Held
	}
	behind := s.out.Send.AwaitsStore()
	switch id := s.out.Send.Send(x); {
	case id == 0: // the window has no room for it, or still has its identifier; it will be the next to be sent
	case d.QoS == 2:
		w.recordPublish(s.session, id, d.LSN)
		w.pumpWindow(s)
	case behind: // pumpWindow sends it after the older message with QoS 2
		s.out.Send.Hold(id, qos.Held)
		s.out.Send.Settle(id, qos.Held)
	default:
		w.sendSlot(s, &x, id)
	}
}
