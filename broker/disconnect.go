package broker

import (
	"errors"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// onDisconnect handles the client's DISCONNECT.
func (c *conn) onDisconnect(t *worker, b []byte, hdr int) error {
	var d packet.Disconnect
	if err := d.Parse(b, hdr, c.ver); err != nil {
		return c.failMalformed(t, b, err)
	}
	s := c.s
	if d.HasSessionExpiry && d.SessionExpiry != s.expiry.Load() {
		if s.expiry.Load() == 0 { // 3.14.2.2.2
			return c.fail(t, packet.ProtocolError, "session expiry changed from 0 at DISCONNECT")
		}
		s.expiry.Store(sess.LimitExpiry(d.SessionExpiry, c.bounds(t).MaxSessionExpiry))
	}
	waitsForWill := false
	if d.Code == packet.Success { // [MQTT-3.14.4-3]
		if w := s.lastWill(); w != nil && w.stored != nil { // a crash would publish it
			w.stored.Discard((*detachWaiter)(c))
			w.stored, waitsForWill = nil, true
		}
		s.setWill(nil)
	}
	c.state, c.code = stDisconnecting, d.Code
	if c.detach(t, errDisconnected, (*detachWaiter)(c)) && !waitsForWill {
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

// detach separates the session from the connection, because of err. The session stays until its expiry, or is
// discarded. If it returns false, the store has yet to record that, and calls w, which may be nil.
func (c *conn) detach(t *worker, err error, w store.Completer) bool {
	s := c.s
	s.mu.Lock()
	s.io, s.aliases = nil, nil
	if s.store != nil {
		s.retainedJobs = c.retainedJobs
	}
	s.updateLoad()
	t.endHolding(s)
	t.unlock(s)
	if c.code == packet.Success && !errors.Is(err, errDisconnected) {
		c.code = packet.UnspecifiedError
	}
	c.reportDisconnected(t, err)
	if c.userIsGone(t) {
		defer c.b.requestReview()
	}
	if w := s.lastWill(); w != nil {
		w.client = c.describe().withoutConnection()
	}
	done, ended := c.b.shape.leave(t, s, w)
	c.s, c.retainedJobs = nil, nil
	c.b.registry.release(s, ended)
	c.countDisconnected()
	return done
}

// startAway begins the time without a connection: the session's timers run from now, in Unix nanoseconds, and memory
// that only connections need is freed.
func (b *Broker) startAway(s *session, now int64) {
	s.awaySince.Store(uint32((now + 1e9 - 1) / 1e9))
	s.dropIdleState()
	b.schedule(s)
}
