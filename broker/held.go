package broker

import (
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
//   - A QoS 0 message that a full disk keeps out of the queue waits for all that are in it. If there is no room for it
//     here either, it is dropped.
//   - After a SUBSCRIBE, new messages wait for the retained ones.
//
// They take as much as may wait for the socket, and as much as the queue. Then the order is given up, and nothing is
// lost. Messages of shared subscriptions with QoS 1 or 2 never wait here, because another member may have to take them.
type heldMessages struct {
	direct  []heldDirect
	stored  []store.Delivery
	bytes   int // of all
	sent    int // how many have left direct
	largest int // the bytes of one, which do not count towards the limit
	// The number and the bytes of those in direct that have QoS 1 or 2.
	reliable, reliableBytes int
	reached                 uint64 // the store has returned all LSNs below

	forRetained bool // new messages wait for retained ones
	asking      bool // not all of these have been sent or stored
	brought     bool // the SUBSCRIBE has brought one
	replays     int  // how many the store has yet to return
	since       mark // the SUBSCRIBE whose retained messages are being sent
	updates     heldUpdates
}

type heldDirect struct {
	sendOptions
	tail uint64 // stored messages with lower LSNs are older
	// patient marks a message with QoS 0 that follows the older ones even if they wait for the window: a retained value
	// that has waited for a SUBSCRIBE, or a message that bypasses the store.
	patient bool
}

// mark is a moment in the messages of a session. Those from this place of direct on, counting from the first that was
// ever held, and stored ones from this LSN on, are newer.
type mark struct {
	of     *heldMessages
	direct int
	lsn    uint64
}

// directWaits reports whether the first message of direct waits for retained ones.
func (h *heldMessages) directWaits() bool { return h.forRetained && h.sent >= h.since.direct }

// storedWaits is directWaits for a stored message.
func (h *heldMessages) storedWaits(lsn uint64) bool { return h.forRetained && lsn >= h.since.lsn }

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
func (h *heldMessages) add(m *packet.Publish) {
	h.bytes, h.largest = h.bytes+heldSize(m), max(h.largest, heldSize(m))
}

// blocked reports whether a stored message waits for something else than retained messages.
func (h *heldMessages) blocked() bool {
	return len(h.stored) > 0 && !h.storedWaits(h.stored[0].LSN)
}

// hold keeps a message that does not come from the store, if it has to wait. See deliverWith for tail. The caller holds
// s.mu.
func (w *worker) hold(s *session, p *packet.Publish, f *sendOptions, tail uint64) bool {
	if f.qos > 0 && f.group != 0 {
		return false
	}
	if f.bypass && f.qos == 0 && s.held != nil && w.holdsTooMuch(s) && s.store.Tail() != 0 {
		w.lose(p, DropDiskFull)
		return true
	}
	size := int(store.MessageSize(p))
	if h, l := s.held, w.opts.limits(); h != nil && (w.holdsTooMuch(s) || (f.qos > 0 && l.Full(h.reliable, h.reliableBytes, size))) {
		expiry := w.expiry
		w.stopWaiting(s)
		w.beginMessage(p, expiry)
	}
	if f.qos > 0 || s.store == nil {
		tail = 0
	} else {
		tail = min(tail, s.store.Tail())
	}
	send := &s.out.Send
	followsStore := tail != 0 && (f.bypass || (send.Room() > 0 && send.Queued() == 0))
	if s.held == nil && !followsStore && !send.AwaitsStore() {
		return false
	}
	if f.qos == 0 && !f.burst && w.isSlow(s, s.io.Queued()) {
		return false
	}
	h := s.ensureHeld()
	w.keep(p, &f.copies)
	x := heldDirect{*f, max(tail, h.reached), f.qos == 0 && (f.bypass || (h.forRetained && p.Retain()))}
	x.burst = true
	if f.qos > 0 {
		h.reliable++
		h.reliableBytes += size
	}
	h.direct = append(h.direct, x)
	h.add(x.kept)
	if h.forRetained {
		h.updates.add(update{message: x.kept, place: uint64(h.sent + len(h.direct) - 1), tail: x.tail})
	}
	return true
}

// holdsTooMuch reports whether the held messages exceed what may wait for the socket. The caller holds s.mu.
func (w *worker) holdsTooMuch(s *session) bool {
	return s.held.bytes-s.held.largest > w.b.memoryQueues.fitSocket(w.opts, s)
}

// stopWaiting sends the held messages, because there are too many. They stay behind what the store can return at once.
// The caller holds s.mu.
func (w *worker) stopWaiting(s *session) {
	s.held.forRetained = false
	s.held.updates = nil
	if s.store != nil {
		s.storeHasMore = true
		w.pumpStore(s)
	}
	if s.held != nil {
		w.releaseHeld(s, true)
	}
	if h := s.held; h != nil && (w.holdsTooMuch(s) || h.reliable > 0) {
		w.flushHeld(s)
	}
}

// holdStored sends the held messages that are older than one from the store, and keeps that one if it has to wait.
// The caller holds s.mu.
func (w *worker) holdStored(s *session, d *store.Delivery) bool {
	if h := s.held; h != nil {
		h.reached = d.LSN
		if w.holdsTooMuch(s) {
			h.forRetained, h.updates = false, nil // for other reasons they only wait until pumpStore stops
		}
		w.releaseHeld(s, false)
	}
	h := s.ensureHeld()
	h.reached = d.LSN + 1
	forRetained := h.storedWaits(d.LSN)
	if d.Flags&qos.Replay != 0 && forRetained {
		h.replays--
		if first := h.sendsFirst(d.Msg, d.QoS, d.LSN, w.now); first != nil {
			d.Msg, d.QoS = first, min(d.QoS, first.QoS())
			return false
		}
	}
	if (d.QoS > 0 && d.Flags&qos.Shared != 0) || (!forRetained && len(h.stored) == 0 && (d.QoS > 0 || !s.hasUnsent())) {
		return false
	}
	h.stored = append(h.stored, *d)
	h.add(d.Msg)
	if forRetained {
		h.updates.add(update{message: d.Msg, stored: true, place: d.LSN, tail: d.LSN})
	}
	return true
}

// releaseHeld sends the held messages that need not wait any longer, in order. idle means that pumpStore has nothing
// in its hands. The caller holds s.mu.
func (w *worker) releaseHeld(s *session, idle bool) {
	h := s.held
	if idle && h.forRetained && !h.asking && (!h.brought || s.replaysSent()) {
		h.forRetained = false
		h.updates = nil
	}
	for {
		older := h.reached
		patient := len(h.direct) > 0 && h.direct[0].patient
		windowFull := s.out.Send.Room() == 0 || s.out.Send.Queued() > 0
		if len(h.stored) > 0 {
			older = h.stored[0].LSN
		} else if idle && (s.store == nil || s.store.Tail() == 0 || (windowFull && !patient)) {
			older = math.MaxUint64
		}
		switch {
		case len(h.direct) > 0 && h.direct[0].tail <= older && !h.directWaits():
			if s.out.Send.AwaitsStore() || (patient && s.hasUnsent()) {
				return
			}
			w.sendFirstDirect(s)
		case h.blocked() && (h.stored[0].QoS > 0 || !s.hasUnsent()):
			w.sendFirstStored(s)
		default:
			if len(h.direct)+len(h.stored) == 0 && !h.forRetained {
				s.held = nil
			}
			return
		}
	}
}

// flushHeld sends all held messages now. The caller holds s.mu.
func (w *worker) flushHeld(s *session) {
	for h := s.held; len(h.direct)+len(h.stored) > 0; {
		if len(h.stored) == 0 || (len(h.direct) > 0 && h.direct[0].tail <= h.stored[0].LSN) {
			w.sendFirstDirect(s)
		} else {
			w.sendFirstStored(s)
		}
	}
	s.held = nil
}

func (w *worker) sendFirstDirect(s *session) {
	h := s.held
	f := h.direct[0].sendOptions
	h.updates.remove(update{message: f.kept, place: uint64(h.sent)})
	h.direct[0], h.direct, h.sent = heldDirect{}, h.direct[1:], h.sent+1
	h.bytes -= heldSize(f.kept)
	if f.qos > 0 {
		h.reliable, h.reliableBytes = h.reliable-1, h.reliableBytes-int(store.MessageSize(f.kept))
	}
	switch left, expired := f.kept.Left(w.now); {
	case !w.stillEntitled(s, f.kept, f.group):
		w.lose(f.kept, DropDenied)
	case expired && f.kept.At != w.now: // an interval of 0 lets a message go to those who are connected
		w.lose(f.kept, DropExpired)
	default:
		w.beginMessage(f.kept, left)
		w.sendOrQueue(s, f.kept, &f)
	}
}

func (w *worker) sendFirstStored(s *session) {
	h := s.held
	d := h.stored[0]
	h.updates.remove(update{message: d.Msg, stored: true, place: d.LSN})
	h.stored[0], h.stored = store.Delivery{}, h.stored[1:]
	h.bytes -= heldSize(d.Msg)
	if _, expired := d.Msg.Left(w.now); expired { // [MQTT-3.3.2-5]
		s.store.Ack(d.LSN)
		w.lose(d.Msg, DropExpired)
		return
	}
	w.sendStored(s, &d)
}

// endHolding is called when the connection has ended. Messages with QoS 0 that are not stored end with it, and the next
// connection gets the others first. The caller holds s.mu.
func (w *worker) endHolding(s *session) {
	h := s.held
	if h == nil {
		return
	}
	h.forRetained = false
	h.asking = false
	h.updates = nil
	h.direct = slices.DeleteFunc(h.direct, func(x heldDirect) bool {
		switch {
		case x.qos == 0:
			w.lose(x.kept, DropSlow)
		case s.durable() && !w.opts.budget().CanStore(len(x.kept.Bytes())): // see dropOversized
			h.reliable--
			h.reliableBytes -= int(store.MessageSize(x.kept))
			w.lose(x.kept, DropTooLarge)
		default:
			return false
		}
		h.bytes -= heldSize(x.kept)
		return true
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
