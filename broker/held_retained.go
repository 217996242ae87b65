package broker

import "github.com/myelin-mqtt/myelin/internal/core/held"

// This file lets the retained messages of a SUBSCRIBE go before newer messages. Package held describes the steps.

// mark is where a SUBSCRIBE falls among the messages of its session.
type mark = held.Mark[sendOptions]

// holdForRetained makes new messages wait for the retained messages of a SUBSCRIBE, until retainedSent is called.
func (s *session) holdForRetained() mark {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ensureHeld().BeginSubscribe(heldSession{s})
}

// olderSent reports whether all messages that arrived before the given SUBSCRIBE have been sent. Some of them may still
// be held back only because of an earlier SUBSCRIBE, so olderSent sends those messages first.
func (w *worker) olderSent(s lockedSession, subscribe mark) bool {
	h := s.held
	if h == nil || !h.WaitsForRetained() {
		return true
	}
	if h.IsLater(subscribe) {
		if !h.AdvanceTo(heldSession{s.session}, subscribe) {
			return false
		}
		w.releaseHeld(s, true)
	}
	return h.OlderSent(heldSession{s.session})
}

// retainedSent releases the messages that were held during a SUBSCRIBE, unless more retained messages are due.
func (c *conn) retainedSent(w *worker) {
	s := c.s
	if c.retainedJobs != nil || c.awaitsSubscription() {
		return
	}
	s.mu.Lock()
	ended := s.held != nil && s.held.EndSearch()
	s.mu.Unlock()
	if ended {
		w.pump(s)
	}
}
