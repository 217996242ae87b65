package broker

import (
	"slices"
	"strings"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// sessionView is a copy of a session's state at one moment. Code that only reads a session uses a view, and so need
// not own or lock the session.
type sessionView struct {
	io            *transport.Conn // nil without a connection
	store         store.Session   // nil if the session ends with its connection
	reachable     bool            // a connection or an in-process reader takes the messages
	forward       bool
	since         uint32 // when the session became reachable or absent, in Unix seconds
	subscriptions int
	inflight      int

	// These fields describe the current or the last connection.
	version      packet.Version
	sentMessages uint64
	sentPayload  uint64
	will         *sessionWill

	// Only viewWithBacklog sets these fields.
	queued int
	bytes  int64 // the topics and payloads of the messages that are queued or in flight
}

// view returns the state of the session, without asking the store. Any goroutine may call it.
func (s *session) view() sessionView {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.viewLocked()
}

// viewWithBacklog returns the state of the session, including the size of its queues. It holds the lock while it asks
// the store, because it would otherwise miss a message that moves from the store to the window.
func (s *session) viewWithBacklog() sessionView {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.viewLocked()
	if s.store != nil {
		messages, bytes := s.store.Queued()
		v.queued = messages
		v.bytes = int64(bytes)
	}
	if s.liveState == nil {
		return v
	}
	for _, m := range s.held.Messages() {
		v.queued++
		v.bytes += store.MessageSize(m)
	}
	v.queued += s.out.Send.Queued()
	v.bytes += int64(s.out.Send.Bytes - s.out.Send.PropertyBytes() + s.out.Send.QueueBytes)
	return v
}

func (s *session) viewLocked() sessionView {
	v := sessionView{
		io:            s.connection(),
		store:         s.store,
		reachable:     s.reachable(),
		forward:       s.store != nil && s.forward, // the owner may change s.forward until the session has a store
		since:         s.awaySince.Load(),
		subscriptions: len(s.subs.All()),
	}
	if v.reachable {
		v.since = s.since
	}
	if s.liveState != nil {
		v.inflight = s.out.Send.Live()
		v.version = s.ver
		v.sentMessages = s.messages
		v.sentPayload = s.payload
		v.will = s.will
	}
	return v
}

// sorted returns the subscriptions ordered by filter. The caller need not own the session.
func (s *session) sorted() []sess.Subscription {
	s.mu.Lock()
	subs := slices.Clone(s.subs.All())
	s.mu.Unlock()
	slices.SortFunc(subs, func(a, b sess.Subscription) int { return strings.Compare(a.Filter(), b.Filter()) })
	return subs
}
