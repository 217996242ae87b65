package broker

import "github.com/myelin-mqtt/myelin/packet"

// This file has the part of heldMessages that lets retained messages go first.

// holdForRetained makes new messages wait for the retained ones of a SUBSCRIBE, until retainedSent is called. It
// returns the present moment.
func (s *session) holdForRetained() mark {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.ensureHeld()
	now := mark{h, h.sent + len(h.direct), h.reached}
	if s.store != nil {
		now.lsn = max(now.lsn, s.store.Tail())
	}
	h.asking = true
	if !h.forRetained {
		h.forRetained = true
		h.brought = false
		h.replays = 0
		h.since = now
	}
	return now
}

// olderSent reports whether the messages from before a SUBSCRIBE were sent, which are older than the retained message
// of their topic. Some may have waited for the retained messages of an earlier SUBSCRIBE. The caller holds s.mu.
func (w *worker) olderSent(s *session, subscribe mark) bool {
	h := s.held
	if h == nil || !h.forRetained {
		return true
	}
	if subscribe.of == h && (subscribe.direct > h.since.direct || subscribe.lsn > h.since.lsn) {
		if !s.replaysSent() {
			return false
		}
		h.since = subscribe
		w.releaseHeld(s, true)
	}
	if s.out.Send.Queued() > 0 || h.blocked() || (len(h.direct) > 0 && !h.directWaits()) {
		return false
	}
	if h.reached >= h.since.lsn {
		return h.replays > 0 || !s.out.Send.AwaitsStore()
	}
	return !s.out.Send.AwaitsStore() && s.store.Tail() == 0
}

// retainedSent ends holdForRetained, unless more retained messages are due.
func (c *conn) retainedSent(w *worker) {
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
		w.pump(s)
	}
}

// sendsFirst returns the message to send now for a retained one with this QoS and LSN. A state must not go backwards,
// so if its topic has changed while others waited, that is the first new value. If that one cannot stand in for it,
// sendsFirst returns nil, and the retained message has to follow those that are held. h may be nil.
func (h *heldMessages) sendsFirst(m *packet.Publish, q packet.QoS, lsn uint64, now uint32) *packet.Publish {
	if h == nil {
		return m
	}
	updates := h.updates[string(m.Topic())]
	if updates == nil {
		return m
	}
	oldest := updates.oldest()
	first := oldest.message
	hasChanged := updates.retained > 0 || arrivedBefore(first, m)
	if oldest.tail > lsn || !hasChanged {
		return m
	}
	_, expired := first.Left(now)
	needsHigherQoS := q == m.QoS() && first.QoS() > q
	if expired || needsHigherQoS || !first.Retain() || len(first.Payload()) == 0 {
		return nil
	}
	return first
}

// arrivedBefore reports whether a is known to be older than b. A message is retained before it is delivered, so b may
// not be held yet.
func arrivedBefore(a, b *packet.Publish) bool {
	return a.At < b.At || (a.At == b.At && a.Nano < b.Nano)
}

// replaysSent reports whether the retained messages that were queued have been sent. The caller holds s.mu.
func (s *session) replaysSent() bool {
	if s.held.replays > 0 {
		if n, _ := s.store.Queued(); n > 0 {
			return false
		}
		s.held.replays = 0 // the rest has expired
	}
	return !s.hasUnsent()
}
