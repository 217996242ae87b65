package store

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// LeafID is the client identifier of the session in which a leaf keeps messages for its cluster. On other brokers
	// a client may use it.
	LeafID = "$leaf"
	// LeafOptions are the options of all subscriptions of that session.
	LeafOptions = 2 | packet.NoLocal | packet.RetainAsPublished
)

// LeafMark is true while the session LeafID belongs to the broker. Only the limits for all queues together apply to it
// then.
type LeafMark struct{ atomic.Bool }

// Covers reports whether clientID names the session of a leaf. m may be nil.
func (m *LeafMark) Covers(clientID string) bool { return clientID == LeafID && m != nil && m.Load() }

// OfLeaf reports whether a leaf has stored the session, and it is not empty. The stored format has no field for that,
// so its contents decide. OfLeaf calls the engine.
func (s *StoredSession) OfLeaf() bool {
	return s.ClientID == LeafID && s.Expiry == math.MaxUint32 && s.User == "" && s.Will == nil &&
		!slices.ContainsFunc(s.Subs, func(x Sub) bool { return x.Options != LeafOptions || x.ID != 0 }) &&
		len(s.Subs)+s.Messages() > 0
}

// Messages counts the messages that are queued or in flight. It calls the engine.
func (s *StoredSession) Messages() int {
	queued, _ := s.Session.Queued()
	return queued + len(s.Out)
}
