package broker

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// pump sends what waits for the session, as far as its window allows: first what an earlier connection has not
// finished, then the queue in memory, then the store's.
func (t *worker) pump(s *session) {
	s.mu.Lock()
	if s.connection() != nil {
		t.pumpWindow(s)
		if s.store != nil {
			t.pumpStore(s)
		}
		if s.held != nil {
			t.releaseHeld(s, true)
		}
		if s.member {
			if s.updateLoad(); !s.storeHasMore && s.out.Send.Queued() == 0 {
				t.b.handovers.roomFreed()
			}
		}
		t.afterPump(s)
	}
	t.unlock(s)
}

// pumpWindow sends unacknowledged messages again, and those queued in memory. The caller holds s.mu.
func (t *worker) pumpWindow(s *session) {
	for {
		id, x, ok := s.out.Send.Next()
		if !ok {
			if s.countedMessages != 0 {
				t.b.memoryQueues.update(s)
			}
			return
		}
		_, expired := x.Msg.Left(t.now)
		switch again := x.Flags&qos.Resend != 0; {
		case !again && !t.stillEntitled(s, x.Msg, x.Group):
			t.deny(s, id, &x)
		case again && !t.mayResend(s, x.Msg, x.Group):
			t.withhold(s, id, &x)
		case expired && !again: // [MQTT-3.3.2-5]; a message that was sent before must be sent again, [MQTT-4.3.3-7]
			t.drop(s, id, &x, DropExpired)
		case x.State == qos.Held: // the store has to record the packet identifier first
			t.recordPublish(s, id, x.LSN)
		default:
			t.sendSlot(s, &x, id)
		}
	}
}

// stillEntitled reports whether the client may get a message that has waited. group is the tag of its shared
// subscription, or 0. The caller holds s.mu.
func (t *worker) stillEntitled(s *session, m *packet.Publish, group uint32) bool {
	switch t.beginReadCheck(m.Topic()); {
	case !t.mayReadLocked(s, m.Topic()):
		return false
	case !s.recheckFilters:
		return true
	case group > maxOldTag:
		return t.isMember(s, group)
	}
	return t.matchesSubscription(s, m)
}

// deny drops a message that the client may not get. If it belongs to a group, unlock hands it on. The caller holds
// s.mu.
func (t *worker) deny(s *session, id uint16, x *qos.Slot) {
	if x.Flags&qos.Shared == 0 {
		t.drop(s, id, x, DropDenied)
		return
	}
	s.out.Send.Drop(id)
	t.declined, t.unsettled = append(t.declined, deliveryOf(x)), true
}

// deliveryOf returns a message in memory as the store has it. Its LSN is noLSN unless it is from there.
func deliveryOf(x *qos.Slot) store.Delivery {
	d := store.Delivery{Msg: x.Msg, LSN: noLSN, Group: x.Group, QoS: x.QoS, Flags: x.Flags}
	if x.Flags&qos.Durable != 0 {
		d.LSN = x.LSN
	}
	return d
}

const noLSN = math.MaxUint64

// sendSlot sends a message that has waited. id is 0 at QoS 0. The caller holds s.mu.
func (t *worker) sendSlot(s *session, x *qos.Slot, id uint16) {
	t.expiry = t.remainingExpiry(x.Msg)
	t.enc.Reset(x.Msg, t.expiry)
	if x.Flags&(qos.Resend|qos.Retain) == 0 {
		t.countDelayed(s, x.Msg)
	}
	f := sendOptions{qos: x.QoS, flags: x.Flags, id: id, subID: x.SubID, subIDs: x.SubIDs, copies: copies{kept: x.Msg}, burst: true}
	if s.stamps && x.QoS > 0 && x.Flags&qos.Durable != 0 {
		t.sendStamp(s, x)
	}
	if x.QoS == 0 {
		t.sendOrQueue(s, x.Msg, &f)
	} else if !t.send(s, x.Msg, &f) {
		t.drop(s, id, x, DropTooLarge) // [MQTT-3.1.2-25]
	}
}

// pumpStore takes messages from the store and sends them, as many as the window and the socket have room for. The
// caller holds s.mu.
func (t *worker) pumpStore(s *session) {
	if s.storeReady.Swap(false) {
		s.storeHasMore = true
	}
	for s.storeHasMore {
		if s.held != nil {
			t.releaseHeld(s, false)
		}
		room := min(s.out.Send.Room(), len(t.next))
		if room == 0 || s.out.Send.Queued() > 0 || s.held != nil && s.held.blocked() || s.sentStoredQoS0 && s.awaitSocket() {
			return
		}
		n, more := s.store.Next(t.next[:room], t.now)
		s.storeHasMore = more
		for i := range t.next[:n] {
			if d := &t.next[i]; s.held == nil && (d.QoS > 0 || !s.hasUnsent()) || !t.holdStored(s, d) {
				t.sendStored(s, d)
			}
		}
		if clear(t.next[:n]); n == 0 {
			return
		}
	}
}

// hasUnsent reports whether a message with QoS 1 or 2 waits in memory. The caller holds s.mu.
func (s *session) hasUnsent() bool { return s.out.Send.Queued() > 0 || s.out.Send.AwaitsStore() }

// awaitSocket reports whether stored messages have to wait for the socket, because no window limits those with QoS 0.
// If so, pump runs again when the out-queue is empty. The caller holds s.mu.
func (s *session) awaitSocket() bool {
	if s.sentStoredQoS0 = s.io.Queued() > burstRoom; s.sentStoredQoS0 {
		s.storeReady.Store(true)
		s.io.NotifyDrained()
	}
	return s.sentStoredQoS0
}

// keepsIDs reports whether stored messages are sent with the store's packet identifiers, which outlast a restart. Other
// sessions also send messages that have none, and their clients do not come back with an old one.
func (s *session) keepsIDs() bool { return s.durable() && !s.forward }

// sendStored sends a message from the store. The caller holds s.mu.
func (t *worker) sendStored(s *session, d *store.Delivery) {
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
	case !t.stillEntitled(s, d.Msg, d.Group):
		t.deny(s, 0, &x)
		return
	case d.QoS == 0:
		s.store.Ack(d.LSN)
		s.sentStoredQoS0 = true
		t.sendSlot(s, &x, 0)
		return
	case d.QoS == 2:
		x.State = qos.Held
	}
	behind := s.out.Send.AwaitsStore()
	switch id := s.out.Send.Send(x); {
	case id == 0: // the window has no room for it, or still has its identifier; it will be the next to be sent
	case d.QoS == 2:
		t.recordPublish(s, id, d.LSN)
		t.pumpWindow(s)
	case behind: // pumpWindow sends it after the older message with QoS 2
		s.out.Send.Hold(id, qos.Held)
		s.out.Send.Settle(id, qos.Held)
	default:
		t.sendSlot(s, &x, id)
	}
}
