package broker

import (
	"context"
	"math"
	"net"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// LeafSession is the persistent session "$leaf", in which a leaf queues its outgoing messages. It has no queue limit of
// its own. Its methods must not be called concurrently.
//
// Deprecated: use package forward.
type LeafSession struct{ f *Forward }

// NewLeafSession returns a handle for the leaf session of b. The session itself is created by Subscribe. b must not be
// a node of a cluster.
//
// Deprecated: use package forward.
func NewLeafSession(b *Broker) *LeafSession { return &LeafSession{b.Forward(store.LeafID)} }

// Reserve prevents clients from using the session's client ID; see Forward.Reserve.
func (l *LeafSession) Reserve() error { return l.f.Reserve(math.MaxInt64) }

// Reserved reports whether Reserve was called, or the session remains from an earlier run as a leaf. Dial, Subscribe
// and Release require a reserved session.
func (l *LeafSession) Reserved() bool { return l.f.b.forwards.MaxQueued(l.f.id) > 0 }

// Dial returns an in-process MQTT 5 connection for the session; see Forward.Dial.
func (l *LeafSession) Dial() (net.Conn, error) { return l.f.Dial() }

// Subscribe replaces the subscriptions, and queues the retained messages that only the new ones match. It waits until
// the session has no connection.
func (l *LeafSession) Subscribe(ctx context.Context, filters []string) error {
	if err := l.f.b.shape.requireSingle("be a leaf"); err != nil {
		return err
	}
	subs := make([]ForwardFilter, len(filters))
	for i, f := range filters {
		subs[i] = ForwardFilter{Filter: f, QoS: packet.ExactlyOnce, Retained: true}
	}
	return l.f.Subscribe(ctx, subs)
}

// Release frees the packet identifiers of all QoS 2 messages awaiting a PUBREL.
func (l *LeafSession) Release(ctx context.Context) error { return l.f.ReleaseIDs(ctx) }
