package broker

import (
	"cmp"
	"sync"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// clusterSessions is the directory of the sessions in the store of a cluster.
type clusterSessions struct {
	b     *Broker
	local localSessions // the sessions whose clients are connected to this node
}

func (d clusterSessions) count() int { return d.local.count() + d.b.cluster.Absent() }

func (d clusterSessions) walk(from SessionCursor, f func(SessionInfo) bool) SessionCursor {
	return d.walkStore(from, func(s store.SessionInfo) bool { return f(d.info(s)) })
}

func (d clusterSessions) walkSubscriptions(from SessionCursor, f subscriptionsVisitor) SessionCursor {
	return d.walkStore(from, func(s store.SessionInfo) bool {
		return f(SessionCursor(s.Number), s.ClientID, d.storedSubscriptions(s.ClientID))
	})
}

func (d clusterSessions) eachQueue(f func(SessionQueue)) {
	d.walk(0, func(s SessionInfo) bool {
		f(SessionQueue{ClientID: s.ClientID, Messages: s.Queued + s.Inflight, Bytes: s.Bytes, Connected: s.Connected})
		return true
	})
}

func (d clusterSessions) session(clientID string) (SessionInfo, bool) {
	if s, ok := d.b.cluster.Session(clientID); ok {
		return d.info(s), true
	}
	return SessionInfo{}, false
}

func (d clusterSessions) subscriptions(clientID string) ([]sess.Subscription, bool) {
	s, stored := d.b.cluster.Session(clientID)
	if subs, ok := d.local.subscriptions(clientID); ok && !s.Forward { // a forward edits them without its connection
		return subs, true
	}
	return d.storedSubscriptions(clientID), stored
}

func (d clusterSessions) members(filter string, _ topic.Filter) []string {
	return d.b.cluster.SharedMembers(filter)
}

func (d clusterSessions) disconnect(clientID string, code packet.Reason) bool {
	return d.local.disconnect(clientID, code) || d.b.cluster.Disconnect(clientID, code)
}

func (d clusterSessions) end(clientID string) error {
	if _, ok := d.b.cluster.Session(clientID); ok {
		return d.b.cluster.EndSession(clientID)
	}
	return d.local.end(clientID)
}

func (d clusterSessions) forwards() []string { return d.b.cluster.Forwards() }

func (d clusterSessions) isForward(clientID string) bool {
	s, _ := d.b.cluster.Session(clientID)
	return s.Forward
}

func (d clusterSessions) eachUser(f func(userSession)) {
	d.walkStore(0, func(s store.SessionInfo) bool {
		f(userSession{clientID: s.ClientID, user: d.b.storedUser(s.ClientID, s.Owner, s.OwnerID), storedID: s.OwnerID})
		return true
	})
}

func (d clusterSessions) endUserSession(o userSession) error {
	return d.b.cluster.Disown(o.clientID, o.storedID, true)
}

// walkStore calls f for the cluster's sessions, starting at from, until f returns false. It returns the position at
// which it stopped, or 0 at the end.
func (d clusterSessions) walkStore(from SessionCursor, f func(store.SessionInfo) bool) (next SessionCursor) {
	for {
		some := d.b.cluster.Sessions(uint64(from), 256)
		if len(some) == 0 {
			return 0
		}
		for _, s := range some {
			from = SessionCursor(s.Number)
			if !f(s) {
				return from
			}
		}
		from++
	}
}

// info describes a session of a cluster. Only the node of a client knows its traffic.
func (d clusterSessions) info(s store.SessionInfo) SessionInfo {
	if i, _ := d.local.session(s.ClientID); i.Connected {
		i.Node = s.Node
		if s.Forward && i.Queued+i.Inflight == 0 { // its connection may have lost the session to an edit
			i.Queued = s.Queued
			i.Inflight = s.Inflight
			i.Bytes = s.Bytes
		}
		return i
	}
	return SessionInfo{
		ClientID: s.ClientID, Connected: s.Node != "", Node: s.Node, Since: d.b.wallSecond(uint32(s.Since / 1e9)),
		Expiry: d.limitedExpiry(&s), Subscriptions: s.Subscriptions, Queued: s.Queued, Inflight: s.Inflight,
		Bytes: s.Bytes, Username: cmp.Or(s.Username, s.Owner), Address: s.Address, Listener: s.Listener, Version: s.Version,
	}
}

// storedSubscriptions returns the subscriptions of a client, ordered by filter.
func (d clusterSessions) storedSubscriptions(clientID string) (subs []sess.Subscription) {
	for _, x := range d.b.cluster.Subscriptions(clientID) {
		subs = append(subs, sess.NewSubscription(x.Filter, x.ID, x.Options))
	}
	return subs
}

// absentSessions holds placeholders for sessions of the cluster that lose messages while they are not on this node. A
// placeholder only records which losses have been logged.
type absentSessions struct {
	mu   sync.Mutex
	byID map[string]*session
}

const maxAbsentSessions = 16384

func (a *absentSessions) get(clientID string) *session {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.byID[clientID]
	if s == nil {
		if a.byID == nil || len(a.byID) >= maxAbsentSessions {
			a.byID = map[string]*session{}
		}
		s = newSession(clientID)
		a.byID[clientID] = s
	}
	return s
}
