package forward

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Queue is the session of a forward, as its worker sees it. Its methods are safe for concurrent use.
type Queue struct {
	// Broker is the broker that holds the session. Log adds the forward's name to each line.
	Broker *broker.Broker
	Log    *slog.Logger
	// Node is the name of the broker in its cluster, or "".
	Node string

	spec    Spec
	id      string
	session privileged.Forward
	aside   privileged.Forward // has the rejected messages
	nudged  chan struct{}      // ends a pause; buffered, for one wake-up
	report
	handover handover
	intake   intake
	batching *batcher                     // while Batches runs; only its goroutine uses the field
	first    atomic.Pointer[FirstMessage] // see Status.First

	mu        sync.Mutex // held while the session is changed
	connected bool

	asideMu      sync.Mutex // held while the second session is changed or read
	asideLimited bool       // the store knows its limit
	listed       weak.Pointer[listing]
}

// Name returns the name of the forward.
func (q *Queue) Name() string { return q.spec.Name }

// nudge ends the worker's current pause. If the worker is not pausing, its next pause is skipped.
func (q *Queue) nudge() { background.Wake(q.nudged) }

// Now returns the time of the broker's own clock, which does not jump when the wall clock is set.
func (q *Queue) Now() time.Time { return q.session.Now() }

// InTheWay reports whether q is the history's queue and its backlog is what keeps the disk full.
func (q *Queue) InTheWay() bool {
	return q.id == store.HistoryID && privileged.Of(q.Broker).Forwards().HistoryInTheWay.Load()
}

// Except returns Spec.Except.
func (q *Queue) Except() []string { return q.spec.Except }

// Secrets calls Spec.Secrets, if the forward has that function.
func (q *Queue) Secrets(topic string) (some, all bool) {
	if q.spec.Secrets == nil {
		return false, false
	}
	return q.spec.Secrets(topic)
}

// Connect opens an MQTT connection to the forward's session. The parameter window limits how many unacknowledged
// messages the broker sends. A worker may have only one connection at a time. The connection ends when ctx ends, but
// the worker must still call Close. Without a connection, messages wait and expire as they do for an offline client.
//
// In a cluster, a successful Connect proves that this node still runs the forward.
func (q *Queue) Connect(ctx context.Context, window uint16) (c *Conn, _ error) {
	err := q.attach(ctx, func() (err error) {
		c, err = connect(ctx, q.session, q.id, window)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.retry = q.retryTopic()
	c.closed = q.detach
	return c, nil
}

// attach makes sure that this node holds the session, and calls open to create a connection or a reader. If that
// succeeds, the queue counts as connected until detach is called.
func (q *Queue) attach(ctx context.Context, open func() error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	err := q.hold(ctx)
	if err == nil {
		err = open()
	}
	q.connected = q.connected || err == nil
	return err
}

func (q *Queue) detach() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.connected = false
}

// keep makes sure that the session exists and belongs to this node. It does nothing while the worker is connected.
func (q *Queue) keep(ctx context.Context) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hold(ctx)
}

// hold makes sure that the forward's session exists, and recreates the session if an operator has deleted it. In a
// cluster, hold also claims the session for this node. The caller holds mu.
func (q *Queue) hold(ctx context.Context) error {
	if q.connected || (q.session.Held() && q.Incarnation() != "") {
		return nil
	}
	return q.take(ctx)
}

// take claims the session for this node, and stores the current filters and notes in it. The caller holds mu.
func (q *Queue) take(ctx context.Context) error {
	if !q.session.Held() { // until it has the session, a node may not know the latest notes
		if err := q.session.QueueRetained(ctx, nil); err != nil {
			return err
		}
	}
	notes := q.Notes()
	var topics []string
	if q.spec.Adapt != nil {
		notes, topics = q.spec.Adapt(notes)
	}
	if len(topics) > 0 { // before the notes change, so that a crash cannot leave these messages out
		if err := q.session.QueueRetained(ctx, topics); err != nil {
			return err
		}
	}
	return q.store(ctx, notes, q.paused())
}

// SessionOf returns the client identifier of a forward. node is "" unless each node has a session of its own.
func SessionOf(name, node string) string {
	if node == "" {
		return broker.ForwardPrefix + name
	}
	return broker.ForwardPrefix + name + "@" + node
}

var errConnected = errors.New("the worker is connected to its session")

// SetNotes replaces the worker's notes. Each note must be valid as the end of a topic filter. Like QueueRetained and
// ReleaseIDs, it fails while the worker is connected.
func (q *Queue) SetNotes(ctx context.Context, notes []string) error {
	return q.edit(func() error { return q.store(ctx, notes, q.paused()) })
}

// QueueRetained queues each retained message that one of the filters matches.
func (q *Queue) QueueRetained(ctx context.Context, filters []string) error {
	return q.edit(func() error { return q.session.QueueRetained(ctx, filters) })
}

// ReleaseIDs frees the packet identifiers of unfinished QoS 2 handshakes, in which the worker has sent the PUBLISH but
// not the PUBREL.
func (q *Queue) ReleaseIDs(ctx context.Context) error {
	return q.edit(func() error { return q.session.ReleaseIDs(ctx) })
}

func (q *Queue) edit(change func() error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.connected {
		return errConnected
	}
	return change()
}

// collects reports whether the session has a subscription for the messages of clients.
func (q *Queue) collects() (yes bool) {
	_ = q.Broker.SubscriptionsOf(q.id, func(s broker.SubscriptionInfo) bool {
		yes = !isNote(s.Filter) && s.Filter != q.retryTopic()
		return !yes
	})
	return yes
}

// retire stops the session from collecting messages. Its queued messages and its notes stay.
func (q *Queue) retire(ctx context.Context) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.session.Leave()
	return q.session.Subscribe(ctx, asFilters(subscribedNotes(q.Broker, q.id)))
}

// Delete deletes the session, the rejected messages and the memos. It returns broker.ErrConnected while a worker runs.
func (q *Queue) Delete() error {
	q.session.Leave()
	for _, id := range []string{q.id, q.asideID()} {
		err := q.Broker.EndSession(id)
		for i := 0; i < 100 && errors.Is(err, broker.ErrConnected); i++ { // the last connection may be about to end
			time.Sleep(10 * time.Millisecond)
			err = q.Broker.EndSession(id)
		}
		if err != nil && !errors.Is(err, broker.ErrNoSession) {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), editTime)
	defer cancel()
	return q.RemoveMemos(ctx, q.Memos("#"))
}
