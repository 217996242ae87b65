package broker

import (
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// walkCluster is registry.walk for the sessions of a cluster.
func (b *Broker) walkCluster(from SessionCursor, f func(store.SessionInfo) bool) (next SessionCursor) {
	for {
		some := b.cluster.Sessions(uint64(from), 256)
		if len(some) == 0 {
			return 0
		}
		for _, s := range some {
			if from = SessionCursor(s.Number); !f(s) {
				return from
			}
		}
		from++
	}
}

// inCluster reports whether the broker is a node of a cluster that has this session.
func (b *Broker) inCluster(clientID string) (has bool) {
	if b.cluster != nil {
		_, has = b.cluster.Session(clientID)
	}
	return has
}

// clusterInfo describes a session of a cluster. Only the node of a client knows its traffic.
func (b *Broker) clusterInfo(s store.SessionInfo) SessionInfo {
	if i, _ := b.sessionHere(s.ClientID); i.Connected {
		i.Node = s.Node
		return i
	}
	return SessionInfo{
		ClientID: s.ClientID, Connected: s.Node != "", Node: s.Node, Since: b.wallSecond(uint32(s.Since / 1e9)), Expiry: s.Expiry,
		Subscriptions: s.Subscriptions, Queued: s.Queued, Inflight: s.Inflight, Bytes: s.Bytes,
		Username: s.Username, Address: s.Address, Listener: s.Listener, Version: s.Version,
	}
}

// clusterSubscriptions returns the subscriptions of a client, ordered by filter.
func (b *Broker) clusterSubscriptions(clientID string) (subs []subscription) {
	for _, x := range b.cluster.Subscriptions(clientID) {
		subs = append(subs, newSubscription(x.Filter, x.ID, x.Options))
	}
	return subs
}

// absentSessions stand in for sessions of the cluster that lose messages while they are not on this node. They remember
// which losses were logged.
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
