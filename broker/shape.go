package broker

import (
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// shape is what differs between a single broker and a node of a cluster, where the store has the sessions. See single
// below, and node in cluster.go.
type shape interface {
	// available returns an error while the store cannot be reached.
	available() error
	// requireSingle returns an error that names the action, unless the broker is a single one.
	requireSingle(action string) error
	// admit may refuse a client before it asks for its session.
	admit(t *worker, c *conn) error
	// completeClaim adds what the store has to know about the connection.
	completeClaim(t *worker, c *conn, r *store.ClaimRequest)
	// identify records the client of a durable session, when it has authenticated again.
	identify(s *session, x store.Connection)
	// abandon releases a session that the store has opened for a connection that has ended. A new session is
	// discarded, because its client was never told about it. opened may be nil.
	abandon(s *session, opened store.Session)
	// leave is called when the connection of a session has ended. gone means that this broker forgets the session. If
	// done is false, the store has yet to record that, and calls w, which may be nil.
	leave(t *worker, s *session, w store.Completer) (done, gone bool)
	// cutOff reports whether a session was evicted because this broker cannot serve it.
	cutOff(s *session) bool
	// willRevoked is called when the access rules have removed a will.
	willRevoked(s *session)
	answerPing(t *worker, c *conn) error
	// routesInStore reports whether a subscription takes effect in the store, which also chooses the members of shared
	// subscriptions.
	routesInStore() bool
	// decline hands on messages of shared subscriptions that a session has taken and may not read.
	decline(t *worker, s *session, taken []store.Delivery)
}

// single is the shape of a broker that has all its sessions.
type single struct{ b *Broker }

func (single) available() error           { return nil }
func (single) requireSingle(string) error { return nil }
func (single) admit(*worker, *conn) error { return nil }
func (single) cutOff(*session) bool       { return false }
func (single) routesInStore() bool        { return false }

// willRevoked does nothing, because the access rules are asked again after a restart.
func (single) willRevoked(*session) {}

func (x single) completeClaim(t *worker, c *conn, r *store.ClaimRequest) {
	if s := c.connect.session.Load(); r.Expiry > 0 || s.store != nil {
		r.Connection = c.storedConnection(t)
		x.b.registry.setUser(s, user{r.Connection.Username, r.Connection.UserID})
	}
}

func (x single) identify(s *session, c store.Connection) {
	x.b.registry.setUser(s, user{c.Username, c.UserID})
	s.store.Identify(c)
}

func (single) answerPing(t *worker, _ *conn) error {
	t.sendPingresp()
	return nil
}

func (single) decline(t *worker, s *session, taken []store.Delivery) { t.handOnTaken(s, taken) }

func (x single) leave(t *worker, s *session, w store.Completer) (done, gone bool) {
	b, expiry := x.b, s.expiry.Load()
	if s.store == nil || expiry == 0 {
		return b.discardSession(t, s, w), true
	}
	if s.will != nil && (s.will.Delay > 0 || b.publishWill(t, s, false) == Later) {
		s.will.at = sess.WillAt(t.nowNano, 1e9, s.will.Delay, expiry)
	}
	s.mu.Lock()
	s.recordUnacknowledged()
	s.mu.Unlock()
	if done = s.store.Detach(expiry, s.will != nil, w, 0); s.member {
		b.handovers.left(s)
	}
	b.startAway(s, t.nowNano)
	return done, false
}

func (x single) abandon(s *session, opened store.Session) {
	b := x.b
	isNew := s.store == nil
	if isNew {
		s.setStore(opened)
	}
	s.setWill(nil)
	if isNew || s.store == nil {
		t := b.borrow()
		b.discardSession(t, s, nil)
		b.giveBack(t)
	} else {
		s.store.Detach(s.expiry.Load(), false, nil, 0)
		b.startAway(s, b.now())
	}
	b.registry.release(s, isNew)
}
