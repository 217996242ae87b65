package broker

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// SessionInfo describes a session and its connection.
type SessionInfo struct {
	ClientID  string
	Connected bool
	// Since is when the connection began, or when the last one ended.
	Since time.Time
	// Expiry is how many seconds the session exists after its connection; 0xFFFFFFFF: forever.
	Expiry        uint32
	Subscriptions int
	Queued        int   // messages that wait to be sent
	Inflight      int   // messages that were sent but not fully acknowledged
	Bytes         int64 // topics and payloads of both

	// The rest describes the connection. It is zero if there is none.
	Username, Address, Listener string
	Version                     packet.Version
	Outbound                    int          // bytes that wait to be written to the client
	PublishIn, PublishOut       uint64       // messages from the client and to it
	PayloadIn, PayloadOut       uint64       // bytes of their payloads
	Dropped                     []DropReason // why the client has lost messages
	Node                        string       // in a cluster: the node that the client is connected to
}

// Sessions calls f for each session, beginning at a cursor, until f returns false. It returns the cursor of that
// session, so that a later call can continue with it, or 0 at the end. The first call uses 0. The order has no meaning.
// Sessions may begin and end meanwhile: no lock is held while f runs.
func (b *Broker) Sessions(from SessionCursor, f func(SessionInfo) bool) (next SessionCursor) {
	return b.directory.walk(from, f)
}

// ClientMessages calls f with the messages from and to each connected client since it connected. It is faster than
// Sessions.
func (b *Broker) ClientMessages(f func(clientID string, in, out uint64)) {
	b.registry.walk(0, func(m visitedSession) bool {
		if m.c == nil || m.c.io == nil {
			return true
		}
		var out uint64
		m.s.mu.Lock()
		if m.s.liveState != nil {
			out = m.s.liveState.messages
		}
		m.s.mu.Unlock()
		f(m.s.ClientID(), m.c.messages.Load(), out)
		return true
	})
}

// Session returns the session of a client identifier, and whether there is one.
func (b *Broker) Session(clientID string) (SessionInfo, bool) { return b.directory.session(clientID) }

// info describes a session that c owns. c may be nil.
func (b *Broker) info(s *session, c *conn) SessionInfo {
	i := SessionInfo{ClientID: s.ClientID()}
	since := s.awaySince.Load()
	s.mu.Lock()
	stored, io := s.store, s.connection()
	i.Expiry = b.limitedExpiry(s, stored != nil && s.forward)
	if io != nil {
		since, i.PublishOut, i.PayloadOut = s.liveState.since, s.liveState.messages, s.liveState.payload
	}
	i.Subscriptions = len(s.subs())
	if s.liveState != nil {
		i.Queued, i.Inflight = s.out.Send.Queued(), s.out.Send.Live()
		i.Bytes = int64(s.out.Send.Bytes + s.out.Send.QueueBytes)
		i.Version = s.liveState.ver
	}
	s.mu.Unlock()
	i.Since = b.wallSecond(since)
	if stored != nil {
		n, bytes := stored.Queued()
		i.Queued += n
		i.Bytes += int64(bytes)
	}
	if io == nil {
		i.Version = 0
		return i
	}
	i.Connected, i.Outbound = true, io.Queued()
	i.Address, i.Listener = io.RemoteAddr(), io.Listener().URL()
	if c != nil && c.io == io {
		i.PublishIn, i.PayloadIn = c.messages.Load(), c.payload.Load()
		if who := c.client.Load(); who != nil {
			i.Username = who.Username
		}
	}
	for d, told := DropReason(0), s.loggedDrops.Load(); d < dropReasons; d++ {
		if told&(1<<d) != 0 {
			i.Dropped = append(i.Dropped, d)
		}
	}
	return i
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	ClientID string
	Filter   string // as the client sent it, including $share
	ID       uint32 // the Subscription Identifier; 0: none
	Options  packet.SubOptions
}

// Subscriptions calls f for the subscriptions of the sessions from a cursor on, until f returns false. Those of one
// session are ordered by filter. To continue, pass the results to the next call: next is the cursor, 0 at the end, and
// last is the last filter of that session for which f returned true. The first call uses 0 and "".
func (b *Broker) Subscriptions(from SessionCursor, behind string, f func(SubscriptionInfo) bool) (next SessionCursor, last string) {
	next = b.directory.walkSubscriptions(from, func(at SessionCursor, clientID string, subs []subscription) bool {
		if last = ""; at == from {
			last = behind
		}
		for _, x := range subs {
			if x.filter() <= last { // filters are never empty
				continue
			}
			if !f(SubscriptionInfo{ClientID: clientID, Filter: x.filter(), ID: x.id, Options: x.options}) {
				return false
			}
			last = x.filter()
		}
		return true
	})
	return next, last
}

// SubscriptionsOf calls f for the subscriptions of one session, ordered by filter, until f returns false.
func (b *Broker) SubscriptionsOf(clientID string, f func(SubscriptionInfo) bool) error {
	subs, ok := b.directory.subscriptions(clientID)
	if !ok {
		return ErrNoSession
	}
	for _, x := range subs {
		if !f(SubscriptionInfo{ClientID: clientID, Filter: x.filter(), ID: x.id, Options: x.options}) {
			break
		}
	}
	return nil
}

// sorted returns the subscriptions ordered by filter. The caller need not own the session.
func (s *session) sorted() []subscription {
	s.mu.Lock()
	subs := slices.Clone(s.subs())
	s.mu.Unlock()
	slices.SortFunc(subs, func(a, b subscription) int { return strings.Compare(a.filter(), b.filter()) })
	return subs
}

var (
	// ErrNoSession is returned if a client has no session.
	ErrNoSession = errors.New("no session has this client identifier")
	// ErrConnected is returned by EndSession if the client is connected.
	ErrConnected = store.ErrConnected
)

// EndSession ends the session of a client that is not connected, including its subscriptions and queued messages.
func (b *Broker) EndSession(clientID string) error { return b.directory.end(clientID) }

// ConnectedClient describes a client that is connected, as its Authorizer knows it.
func (b *Broker) ConnectedClient(clientID string) (Client, bool) {
	c := b.registry.connected(clientID)
	if c == nil {
		return Client{}, false
	}
	who := c.client.Load()
	if who == nil {
		return Client{}, false
	}
	return Client{
		ID: who.ID, Username: who.Username, FromCertificate: who.FromCertificate, Grant: who.Grant, Proof: who.Proof,
		Address: who.Address, Listener: who.Listener, Version: who.Version,
	}, true
}
