package broker

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// leafListener takes the place of a listener's URL for the connection of a LeafSession.
const leafListener = "leaf"

// LeafSession is the durable session "$leaf", in which a leaf keeps messages for its cluster. It is meant for
// `myelin serve`; see docs/leaf.md. Its methods must not be called concurrently. It differs from other sessions:
//
//   - Only Dial connects to it. Authentication, access rules and quotas do not apply, and a busy broker accepts it.
//   - It never expires, and only the limits for all queues together apply to its queue.
//   - It also queues retained messages with QoS 0. It sends all that it has queued with at least QoS 1.
type LeafSession struct {
	b        *Broker
	listener *transport.Listener
}

// NewLeafSession gives access to the session. Subscribe creates it. b must not be a node of a cluster.
func NewLeafSession(b *Broker) *LeafSession {
	return &LeafSession{b, b.net.PrivateListener(leafListener, &listenerState{})}
}

// Reserve takes the client identifier away from clients for as long as the broker runs. Call it before the broker
// accepts clients. It fails if a client has subscriptions or messages under that identifier.
func (l *LeafSession) Reserve() error {
	if s, ok := l.b.Session(store.LeafID); ok && !l.Reserved() {
		if s.Subscriptions+s.Queued+s.Inflight > 0 {
			return fault.WithHint(errors.New("a client has the session "+store.LeafID+", which a leaf needs for itself"),
				"start without leaf.join, give the client another identifier, and delete the session with its "+
					"queued messages if you do not need them: myelin ctl end-session '"+store.LeafID+"'")
		}
		if err := l.b.EndSession(store.LeafID); err != nil {
			return err
		}
	}
	l.b.isLeaf.Store(true)
	l.b.leafMark.Store(true)
	return nil
}

// Reserved reports whether Reserve was called, or the broker still has the session from when it was a leaf. Dial,
// Subscribe and Release require that.
func (l *LeafSession) Reserved() bool { return l.b.leafMark.Load() }

// Dial returns a connection within the process. The caller speaks MQTT 5 on it, with the client identifier "$leaf".
func (l *LeafSession) Dial() (net.Conn, error) {
	l.b.apiCalls.RLock()
	defer l.b.apiCalls.RUnlock()
	if l.b.isClosed() {
		return nil, ErrClosed
	}
	return l.listener.Connect()
}

// Subscribe replaces the subscriptions, and queues the retained messages that only the new ones match. It waits until
// the session has no connection.
func (l *LeafSession) Subscribe(ctx context.Context, filters []string) error {
	return l.edit(ctx, func(s *session) error {
		var before []string
		for _, x := range s.subs() {
			before = append(before, x.filter())
		}
		covered := slices.Clone(before)
		for _, filter := range filters {
			if slices.Contains(covered, filter) {
				continue
			}
			parsed, err := topic.ParseFilter(filter)
			if err != nil {
				return err
			}
			l.queueRetained(s, filter, covered) // first, so that a crash cannot leave them out
			covered = append(covered, filter)
			subs := []store.Sub{{Filter: filter, Options: store.LeafOptions}}
			if err := awaitStore(ctx, func(c store.Completer) bool { return s.store.Subscribe(subs, c, 0) }); err != nil {
				return err
			}
			s.mu.Lock()
			s.addSubscription(newSubscription(filter, 0, store.LeafOptions))
			s.mu.Unlock()
			l.b.table.Subscribe(parsed, s.routeSub(0, store.LeafOptions), true)
		}
		for _, filter := range before {
			if slices.Contains(filters, filter) {
				continue
			}
			if err := awaitStore(ctx, func(c store.Completer) bool { return s.store.Unsubscribe([]string{filter}, c, 0) }); err != nil {
				return err
			}
			parsed, _ := topic.ParseFilter(filter) // it has been parsed before
			l.b.table.Unsubscribe(parsed, s)
			s.mu.Lock()
			s.removeSubscription(s.findSubscription(filter))
			s.mu.Unlock()
		}
		return nil
	})
}

func (l *LeafSession) queueRetained(s *session, filter string, except []string) {
	for cursor, more := l.b.store.Retained(filter), true; more; {
		var names []string
		more = cursor.Next(retainedNodes, func(name string, _ *packet.Publish) bool {
			names = append(names, name)
			return true
		})
		for _, name := range names {
			if !slices.ContainsFunc(except, func(f string) bool { return topic.Match(f, name) }) {
				s.store.QueueRetained(name, store.Target{QoS: 2, Flags: qos.Retain})
			}
		}
	}
}

// Release frees the packet identifiers of all QoS 2 messages that wait for a PUBREL. It waits until the session has
// no connection.
func (l *LeafSession) Release(ctx context.Context) error {
	return l.edit(ctx, func(s *session) error {
		if s.liveState == nil || s.in == nil {
			return nil
		}
		for _, id := range slices.Collect(s.in.Recv.IDs) {
			if err := awaitStore(ctx, func(c store.Completer) bool { return s.store.RecordPubrel(id, c, 0) }); err != nil {
				return err
			}
			s.in.Release(id)
		}
		return nil
	})
}

// edit calls f as the owner of the session, which it creates if necessary.
func (l *LeafSession) edit(ctx context.Context, f func(*session) error) error {
	b := l.b
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	switch err := b.shape.requireSingle("be a leaf"); {
	case b.isClosed():
		return ErrClosed
	case err != nil:
		return err
	case !l.Reserved():
		return errors.New("the client identifier " + store.LeafID + " is not reserved")
	}
	for ctx.Err() == nil {
		switch s := b.registry.lookup(store.LeafID); {
		case s == nil:
			if err := l.create(ctx); err != nil {
				return err
			}
		case b.registry.tryAcquire(s, &b.expirer.owner):
			defer b.registry.release(s, false)
			return f(s)
		default: // the last connection is about to end
			time.Sleep(time.Millisecond)
		}
	}
	return ctx.Err()
}

func (l *LeafSession) create(ctx context.Context) error {
	answer := make(leafClaim, 1)
	l.b.store.Claim(store.ClaimRequest{ClientID: store.LeafID, Expiry: neverExpires}, answer)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case a := <-answer:
		if a.err != nil {
			return a.err
		}
		a.s.Detach(neverExpires, false, nil, 0)
		return l.b.adopt(&store.StoredSession{ClientID: store.LeafID, Session: a.s, Expiry: neverExpires, Detached: l.b.now() / 1e9})
	}
}

// leafClaim receives the store's answer to a Claim.
type leafClaim chan openedSession

// Claimed implements store.Sink.
func (c leafClaim) Claimed(s store.Session, st *store.State, err error) {
	c <- openedSession{s, st, err}
}

// Ready implements store.Sink.
func (leafClaim) Ready() {}

// awaitStore makes a call of the store, and waits for its result.
func awaitStore(ctx context.Context, call func(store.Completer) (done bool)) error {
	result := make(publishResult, 1)
	if call(result) {
		return nil
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isLeaf reports whether LeafSession.Dial has made the connection.
func (c *conn) isLeaf() bool { return c.io.Listener().URL() == leafListener }

// isLeaf reports whether LeafSession.Dial has made the client's connection.
func (c *Client) isLeaf() bool { return c.Listener == leafListener }

// limitsForLeaf returns the limits for which a CONNACK has no property, if the client says that it is a leaf. Without
// them a leaf could not tell a payload that is too large from a full disk, and would send it again forever.
func (c *conn) limitsForLeaf(t *worker) []packet.UserProperty {
	if !slices.Contains(c.connect.User, packet.UserProperty{Key: "myelin", Value: "leaf"}) {
		return nil
	}
	return []packet.UserProperty{
		{Key: "max_payload_size", Value: strconv.Itoa(t.opts.MaxPayloadSize)},
		{Key: "max_topic_levels", Value: strconv.Itoa(t.opts.quotaFor(c.sharedClient()).MaxTopicLevels)},
	}
}
