package broker

import (
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// directory lists and manages sessions for the exported methods of Broker, whose comments give the details. See
// localSessions below, and clusterSessions in inspect_cluster.go.
type directory interface {
	count() int
	walk(from SessionCursor, f func(SessionInfo) bool) (next SessionCursor)
	walkSubscriptions(from SessionCursor, f subscriptionsVisitor) (next SessionCursor)
	eachQueue(f func(SessionQueue))
	session(clientID string) (SessionInfo, bool)
	// subscriptions returns those of a session, ordered by filter, and whether the session exists.
	subscriptions(clientID string) ([]subscription, bool)
	// members returns the client identifiers of the members of a shared subscription, in any order.
	members(filter string, parsed topic.Filter) []string
	disconnect(clientID string, code packet.Reason) bool
	end(clientID string) error
}

// subscriptionsVisitor gets the subscriptions of one session, ordered by filter. It returns false to stop the walk.
type subscriptionsVisitor func(at SessionCursor, clientID string, subs []subscription) bool

// localSessions is the directory of the sessions in this broker's registry.
type localSessions struct{ b *Broker }

func (d localSessions) count() int {
	n, _ := d.b.registry.count()
	return n
}

func (d localSessions) walk(from SessionCursor, f func(SessionInfo) bool) SessionCursor {
	return d.b.registry.walk(from, func(m visitedSession) bool { return f(d.b.info(m.s, m.c)) })
}

func (d localSessions) walkSubscriptions(from SessionCursor, f subscriptionsVisitor) SessionCursor {
	return d.b.registry.walk(from, func(m visitedSession) bool { return f(m.at, m.s.ClientID(), m.s.sorted()) })
}

func (d localSessions) eachQueue(f func(SessionQueue)) {
	d.b.registry.eachSession(func(s *session) { f(s.queueSize()) })
}

func (d localSessions) session(clientID string) (SessionInfo, bool) {
	if s := d.b.registry.lookup(clientID); s != nil {
		return d.b.info(s, d.b.registry.connected(clientID)), true
	}
	return SessionInfo{}, false
}

func (d localSessions) subscriptions(clientID string) ([]subscription, bool) {
	if s := d.b.registry.lookup(clientID); s != nil {
		return s.sorted(), true
	}
	return nil, false
}

func (d localSessions) members(_ string, parsed topic.Filter) (ids []string) {
	if g := d.b.table.Group(parsed); g != nil {
		for _, m := range g.Members() {
			if !m.To.ended() {
				ids = append(ids, m.To.ClientID())
			}
		}
	}
	return ids
}

func (d localSessions) disconnect(clientID string, code packet.Reason) bool {
	c := d.b.registry.connected(clientID)
	if c != nil {
		c.signal(sigDisconnect | uint32(code)<<disconnectCodeShift)
	}
	return c != nil
}

func (d localSessions) end(clientID string) error {
	b := d.b
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	if b.isClosed() {
		return ErrClosed
	}
	s := b.registry.lookup(clientID)
	if s == nil {
		return ErrNoSession
	}
	// The expirer's owner can be shared, because it does the same. A client that connects now waits.
	if !b.registry.tryAcquire(s, &b.expirer.owner) {
		return ErrConnected
	}
	t := b.borrow()
	b.discardSession(t, s, nil)
	b.registry.release(s, true)
	b.giveBack(t)
	return nil
}
