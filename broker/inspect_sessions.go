package broker

import (
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// SessionInfo describes a session and its connection.
type SessionInfo struct {
	ClientID  string
	Connected bool
	// Since is when the current connection was opened, or when the last connection was closed.
	Since time.Time
	// Expiry is how many seconds the session is kept after its connection closes; 0xFFFFFFFF means forever.
	Expiry        uint32
	Subscriptions int
	Queued        int   // messages waiting to be sent
	Inflight      int   // messages that were sent but not fully acknowledged
	Bytes         int64 // topics and payloads of Queued and Inflight

	// The remaining fields describe the connection, and are zero if there is none. As an exception, Username is also
	// set for an offline client if a UserKeeper knows the user.
	Username, Address, Listener string
	Version                     packet.Version
	Outbound                    int          // bytes waiting to be written to the client
	PublishIn, PublishOut       uint64       // messages from and to the client
	PayloadIn, PayloadOut       uint64       // bytes of their payloads
	Dropped                     []DropReason // why the client has lost messages
	Node                        string       // in a cluster: the node that the client is connected to
}

// Sessions calls f for each session, in no particular order, until f returns false. Pass the cursor 0 to start at the
// beginning. If f returns false, the result is the cursor of the session that f was given; pass it to a later call to
// resume there. The result is 0 once all sessions have been visited.
//
// No lock is held while f runs, so sessions may start and end during the call.
func (b *Broker) Sessions(from SessionCursor, f func(SessionInfo) bool) (next SessionCursor) {
	return b.directory.walk(from, f)
}

// ClientMessages calls f for each connected client, with the number of messages that the client has sent and received
// on its connection. It is faster than Sessions.
func (b *Broker) ClientMessages(f func(clientID string, in, out uint64)) {
	b.registry.walk(0, func(m visitedSession) bool {
		if m.c == nil || m.c.io == nil {
			return true
		}
		f(m.s.ClientID(), m.c.messages.Load(), m.s.view().sentMessages)
		return true
	})
}

// Session returns the session for a client ID and reports whether it exists.
func (b *Broker) Session(clientID string) (SessionInfo, bool) { return b.directory.session(clientID) }

// info describes the session s. c is the connection that owns the session, or nil if there is none.
func (b *Broker) info(s *session, c *conn) SessionInfo {
	v := s.viewWithBacklog()
	i := SessionInfo{
		ClientID: s.ClientID(), Connected: v.reachable, Since: b.wallSecond(v.since), Expiry: b.limitedExpiry(s, v.forward),
		Subscriptions: v.subscriptions, Queued: v.queued, Inflight: v.inflight, Bytes: v.bytes,
	}
	if v.reachable {
		i.Version = v.version
		i.PublishOut = v.sentMessages
		i.PayloadOut = v.sentPayload
	}
	io := v.io
	if io == nil {
		i.Username = b.registry.user(s).name
		return i
	}
	i.Outbound = io.Queued()
	i.Address = io.RemoteAddr()
	i.Listener = io.Listener().URL()
	if c != nil && c.io == io {
		i.PublishIn = c.messages.Load()
		i.PayloadIn = c.payload.Load()
		if who := c.client.Load(); who != nil {
			i.Username = who.Username
		}
	}
	for d, logged := DropReason(0), s.marks.Load(); d < event.DropReasons; d++ {
		if logged&(1<<d) != 0 {
			i.Dropped = append(i.Dropped, d)
		}
	}
	return i
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	ClientID string
	Filter   string // as the client sent it, including $share
	ID       uint32 // the Subscription Identifier, or 0
	Options  packet.SubOptions
}

// Subscriptions calls f for the subscriptions of all sessions, until f returns false. The subscriptions of one session
// are ordered by filter.
//
// The first two arguments specify where to start. Pass 0 and "" for the beginning, or the two results of an earlier
// call to resume. The first result is the session at which the call stopped, or 0 at the end. The second is the last
// filter of that session for which f returned true.
func (b *Broker) Subscriptions(from SessionCursor, behind string, f func(SubscriptionInfo) bool) (next SessionCursor, last string) {
	next = b.directory.walkSubscriptions(from, func(at SessionCursor, clientID string, subs []sess.Subscription) bool {
		last = ""
		if at == from {
			last = behind
		}
		for _, x := range subs {
			if x.Filter() <= last { // filters are never empty
				continue
			}
			if !f(SubscriptionInfo{ClientID: clientID, Filter: x.Filter(), ID: x.ID, Options: x.Options}) {
				return false
			}
			last = x.Filter()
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
		if !f(SubscriptionInfo{ClientID: clientID, Filter: x.Filter(), ID: x.ID, Options: x.Options}) {
			break
		}
	}
	return nil
}

// SharedMembers returns the sorted client IDs of the members of a shared subscription. The filter begins with $share.
func (b *Broker) SharedMembers(filter string) (members []string) {
	f, err := topic.ParseFilter(filter)
	if err != nil || f.Share == "" {
		return nil
	}
	members = b.directory.members(filter, f)
	slices.Sort(members)
	return members
}

var (
	// ErrNoSession is returned if a client has no session.
	ErrNoSession = errors.New("no session has this client identifier")
	// ErrConnected is returned by EndSession if the client is connected.
	ErrConnected = store.ErrConnected
)

// EndSession ends the session of a client that is not connected, including its subscriptions and queued messages. After
// Disconnect, a single broker first waits up to a second for the connection to close.
func (b *Broker) EndSession(clientID string) error { return b.directory.end(clientID) }

// ConnectedClient describes a connected client as its Authorizer sees it.
func (b *Broker) ConnectedClient(clientID string) (Client, bool) {
	c := b.registry.connected(clientID)
	if c == nil {
		return Client{}, false
	}
	who := c.client.Load()
	if who == nil {
		return Client{}, false
	}
	return *who.withoutConnection(), true
}
