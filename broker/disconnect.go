package broker

import (
	"errors"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// onDisconnect handles the client's DISCONNECT.
func (c *conn) onDisconnect(w *worker, b []byte, hdr int) error {
	var d packet.Disconnect
	if err := d.Parse(b, hdr, c.ver); err != nil {
		return c.failMalformed(w, b, err)
	}
	s := c.s
	if d.HasSessionExpiry && d.SessionExpiry != s.expiry.Load() {
		if s.expiry.Load() == 0 { // 3.14.2.2.2
			return c.fail(w, packet.ProtocolError, "session expiry changed from 0 at DISCONNECT")
		}
		s.expiry.Store(sess.LimitExpiry(d.SessionExpiry, c.bounds(w).MaxSessionExpiry))
	}
	waitsForWill := false
	if d.Code == packet.Success { // [MQTT-3.14.4-3]
		if will := s.lastWill(); will != nil && will.stored != nil { // a crash would publish it
			will.stored.Discard((*detachWaiter)(c))
			will.stored = nil
			waitsForWill = true
		}
		s.setWill(nil)
	}
	c.state = stDisconnecting
	c.code = d.Code
	if c.detach(w, errDisconnected, (*detachWaiter)(c)) && !waitsForWill {
		c.state = stClosed
		return errDisconnected
	}
	return nil
}

// detachWaiter is a connection that waits until the store has recorded the end or the detachment of a session.
type detachWaiter conn

// Done implements store.Completer. It may be called from any goroutine.
func (x *detachWaiter) Done(_ uint64, err error) {
	if err != nil {
		(*conn)(x).signal(sigDetachStored | sigDetachFailed)
	} else {
		(*conn)(x).signal(sigDetachStored)
	}
}

// detach separates the session from a connection that has ended with err. The session is either discarded or kept until
// it expires. detach returns false if the store has yet to record the change. The store then calls waiter, unless
// waiter is nil.
func (c *conn) detach(w *worker, err error, waiter store.Completer) bool {
	s := c.s
	if c.changesSubscriptions() { // the results will not reach the memory
		s.marks.Or(markUnsettled)
		c.finishUnsubscribes(w)
	}
	locked := w.lock(s)
	s.io = nil
	c.b.fullWindows.Delete(s)
	c.b.firstSent.Delete(s)
	s.aliases = nil
	sent := s.messages
	if s.store != nil {
		s.retainedJobs = c.retainedJobs
	}
	s.updateLoad()
	w.endHolding(locked)
	w.dropOversized(locked)
	w.unlock(locked)
	if c.code == packet.Success && !errors.Is(err, errDisconnected) {
		c.code = packet.UnspecifiedError
	}
	c.payload.Add(w.counts.payload) // finish would add it too late for the reports below
	w.counts.payload = 0
	c.reportDisconnected(w, err)
	if c.userIsGone(w) {
		defer c.b.requestReview()
	}
	if will := s.lastWill(); will != nil {
		will.client = c.describe().withoutConnection()
	}
	var departure store.Departure
	if c.hasPresence(w, s) {
		departure = store.Departure{Reason: c.endReason(err), Traffic: new(c.traffic())}
	}
	done, ended := c.b.shape.leave(w, s, departure, waiter)
	c.s = nil
	c.retainedJobs = nil
	c.b.registry.release(s, ended)
	c.countDisconnected(w, sent)
	return done
}

// startAway marks the client of a session as absent since now, in Unix nanoseconds. It starts the session's timers, and
// frees the memory that only a connection needs.
func (b *Broker) startAway(s *session, now int64) {
	s.awaySince.Store(uint32((now + 1e9 - 1) / 1e9))
	b.unloadMessages(s)
	s.dropIdleState()
	b.schedule(s)
}
