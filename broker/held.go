package broker

import (
	"bytes"
	"math"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// heldMessages are messages for a connected client that wait so that they do not overtake others:
//
//   - A QoS 0 message waits for older ones with QoS 1 or 2 that the window has room for, while they come from the
//     store.
//   - After a SUBSCRIBE, new messages wait for the retained ones.
//
// They take up to MaxOutboundBytes, and as much as the queue. Then the order is given up, and nothing is lost. Messages
// of shared subscriptions with QoS 1 or 2 never wait here, because another member may have to take them.
type heldMessages struct {
	direct []heldDirect
	stored []heldStored
	bytes  int // of all
	// The number and the bytes of those in direct that have QoS 1 or 2.
	reliable, reliableBytes int
	reached                 uint64 // the store has returned all LSNs below

	forRetained bool   // new messages wait for retained ones
	asking      bool   // not all of these have been sent or stored
	replays     int    // how many the store has yet to return
	backlog     uint64 // stored messages with lower LSNs are older than the SUBSCRIBE
	// updates has, by topic, the first held message that has replaced a retained one.
	updates map[string]*packet.Publish
}

type heldDirect struct {
	sendOptions
	tail        uint64 // stored messages with lower LSNs are older
	forRetained bool
}

type heldStored struct {
	store.Delivery
	forRetained bool
}

// heldSize returns the memory that a held message takes.
func heldSize(m *packet.Publish) int { return int(store.MessageSize(m)) + 64 }

// ensureHeld returns s.held, and creates it if necessary. The caller holds s.mu.
func (s *session) ensureHeld() *heldMessages {
	if s.held == nil {
		s.held = new(heldMessages)
	}
	return s.held
}

// add counts a message.
func (h *heldMessages) add(m *packet.Publish, forRetained bool) {
	h.bytes += heldSize(m)
	if forRetained && m.Retain() && len(m.Payload()) > 0 && h.updates[string(m.Topic())] == nil {
		if h.updates == nil {
			h.updates = map[string]*packet.Publish{}
		}
		h.updates[string(m.Topic())] = m
	}
}

// blocked reports whether a stored message waits for something else than retained messages.
func (h *heldMessages) blocked() bool {
	return len(h.stored) > 0 && !(h.forRetained && h.stored[0].forRetained)
}

// hold keeps a message that does not come from the store, if it has to wait. See deliverWith for tail. The caller holds
// s.mu.
func (t *worker) hold(s *session, p *packet.Publish, f *sendOptions, tail uint64) bool {
	if f.qos > 0 && f.group != 0 {
		return false
	}
	if f.qos > 0 || s.store == nil {
		tail = 0
	} else {
		tail = min(tail, s.store.Tail())
	}
	send := &s.out.Send
	if s.held == nil && (tail == 0 || send.Room() == 0 || send.Queued() > 0) && !send.AwaitsStore() ||
		f.qos == 0 && !f.burst && t.isSlow(s, s.io.Queued()) {
		return false
	}
	h, size := s.ensureHeld(), int(store.MessageSize(p))
	if l := t.opts.limits(); h.bytes > t.opts.MaxOutboundBytes || f.qos > 0 && l.Full(h.reliable, h.reliableBytes, size) {
		expiry := t.expiry
		t.flushHeld(s)
		t.beginMessage(p, expiry)
		return false
	}
	x := heldDirect{*f, tail, h.forRetained}
	if x.burst = true; x.kept == nil {
		x.kept = t.keepMessage(p)
	}
	if f.qos > 0 {
		h.reliable, h.reliableBytes = h.reliable+1, h.reliableBytes+size
	}
	h.direct = append(h.direct, x)
	h.add(x.kept, x.forRetained)
	return true
}

// holdStored sends the held messages that are older than one from the store, and keeps that one if it has to wait.
// The caller holds s.mu.
func (t *worker) holdStored(s *session, d *store.Delivery) bool {
	if h := s.held; h != nil {
		if h.reached = d.LSN; h.bytes > t.opts.MaxOutboundBytes {
			t.flushHeld(s)
			return false
		}
		t.releaseHeld(s, false)
	}
	h := s.ensureHeld()
	h.reached = d.LSN + 1
	forRetained := h.forRetained && d.LSN >= h.backlog
	if d.Flags&qos.Replay != 0 && forRetained {
		// If the topic has changed twice, its newest message must not come before the older change.
		first := h.updates[string(d.Msg.Topic())]
		if h.replays--; first == nil || bytes.Equal(first.Payload(), d.Msg.Payload()) {
			return false
		}
	}
	if d.QoS > 0 && d.Flags&qos.Shared != 0 || !forRetained && len(h.stored) == 0 && (d.QoS > 0 || !s.hasUnsent()) {
		return false
	}
	h.stored = append(h.stored, heldStored{*d, forRetained})
	h.add(d.Msg, forRetained)
	return true
}

// releaseHeld sends the held messages that need not wait any longer, in order. idle means that pumpStore has nothing
// in its hands. The caller holds s.mu.
func (t *worker) releaseHeld(s *session, idle bool) {
	h := s.held
	if idle && h.forRetained && !h.asking && !s.hasUnsent() && (h.replays <= 0 || s.storedMessages() == 0) {
		h.forRetained, h.updates = false, nil
	}
	for {
		older := h.reached
		if len(h.stored) > 0 {
			older = h.stored[0].LSN
		} else if idle && (s.store == nil || s.store.Tail() == 0 || s.out.Send.Room() == 0 || s.out.Send.Queued() > 0) {
			older = math.MaxUint64
		}
		switch {
		case len(h.direct) > 0 && h.direct[0].tail <= older && !(h.forRetained && h.direct[0].forRetained):
			if s.out.Send.AwaitsStore() {
				return
			}
			t.sendFirstDirect(s)
		case h.blocked() && (h.stored[0].QoS > 0 || !s.hasUnsent()):
			t.sendFirstStored(s)
		default:
			if len(h.direct)+len(h.stored) == 0 && !h.forRetained {
				s.held = nil
			}
			return
		}
	}
}

// storedMessages returns how many messages the store has for the session. The caller holds s.mu.
func (s *session) storedMessages() (n int) {
	if s.store != nil {
		n, _ = s.store.Queued()
	}
	return n
}

// flushHeld sends all held messages now. The caller holds s.mu.
func (t *worker) flushHeld(s *session) {
	for h := s.held; len(h.direct)+len(h.stored) > 0; {
		if len(h.stored) == 0 || len(h.direct) > 0 && h.direct[0].tail <= h.stored[0].LSN {
			t.sendFirstDirect(s)
		} else {
			t.sendFirstStored(s)
		}
	}
	s.held, t.waitingFilters = nil, nil
}

func (t *worker) sendFirstDirect(s *session) {
	h := s.held
	f := h.direct[0].sendOptions
	h.direct[0], h.direct = heldDirect{}, h.direct[1:]
	if h.bytes -= heldSize(f.kept); f.qos > 0 {
		h.reliable, h.reliableBytes = h.reliable-1, h.reliableBytes-int(store.MessageSize(f.kept))
	}
	switch left, expired := f.kept.Left(t.now); {
	case !t.stillEntitled(s, f.kept):
		t.lose(f.kept, DropDenied)
	case expired && f.kept.At != t.now: // an interval of 0 lets a message go to those who are connected
		t.lose(f.kept, DropExpired)
	default:
		t.beginMessage(f.kept, left)
		t.sendOrQueue(s, f.kept, &f)
	}
}

func (t *worker) sendFirstStored(s *session) {
	h := s.held
	d := h.stored[0].Delivery
	h.stored[0], h.stored = heldStored{}, h.stored[1:]
	h.bytes -= heldSize(d.Msg)
	if _, expired := d.Msg.Left(t.now); expired { // [MQTT-3.3.2-5]
		s.store.Ack(d.LSN)
		t.lose(d.Msg, DropExpired)
		return
	}
	t.sendStored(s, &d)
}

// holdForRetained makes new messages wait for the retained ones of a SUBSCRIBE, until retainedSent is called.
func (s *session) holdForRetained() {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.ensureHeld()
	if !h.forRetained {
		if h.forRetained, h.replays, h.backlog = true, 0, h.reached; s.store != nil {
			h.backlog = max(h.backlog, s.store.Tail())
		}
	}
	h.asking = true
}

// backlogSent reports whether the messages from before the SUBSCRIBE were sent. The retained message of their topic is
// newer. The caller holds s.mu.
func (s *session) backlogSent() bool {
	h := s.held
	return h == nil || !h.forRetained || s.out.Send.Queued() == 0 && !h.blocked() && (len(h.direct) == 0 || h.direct[0].forRetained) &&
		(h.reached >= h.backlog && (h.replays > 0 || !s.out.Send.AwaitsStore()) || !s.hasUnsent() && s.store.Tail() == 0)
}

// retainedSent ends holdForRetained, unless more retained messages are due.
func (c *conn) retainedSent(t *worker) {
	s := c.s
	if c.retainedJobs != nil || c.awaitsSubscription() {
		return
	}
	s.mu.Lock()
	waits := s.held != nil && s.held.asking
	if waits {
		s.held.asking = false
	}
	s.mu.Unlock()
	if waits {
		t.pump(s)
	}
}

// endHolding is called when the connection has ended. Messages with QoS 0 that are not stored end with it, and the next
// connection gets the others first. The caller holds s.mu.
func (t *worker) endHolding(s *session) {
	h := s.held
	if h == nil {
		return
	}
	h.forRetained, h.asking, h.updates = false, false, nil
	h.direct = slices.DeleteFunc(h.direct, func(x heldDirect) bool {
		if x.qos == 0 {
			h.bytes -= heldSize(x.kept)
			t.lose(x.kept, DropSlow)
		}
		return x.qos == 0
	})
	if len(h.direct)+len(h.stored) == 0 {
		s.held = nil
	}
}

// messages returns what is held. h may be nil.
func (h *heldMessages) messages() (all []*packet.Publish) {
	if h == nil {
		return nil
	}
	for _, x := range h.direct {
		all = append(all, x.kept)
	}
	for _, x := range h.stored {
		all = append(all, x.Msg)
	}
	return all
}
