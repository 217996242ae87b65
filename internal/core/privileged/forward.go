package privileged

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// ForwardHost provides the sessions of bridges, sinks and the message history, and stores their state.
type ForwardHost interface {
	// Forward returns the forward with the given client identifier, which must begin with $. Repeated calls return the
	// same value. To create its session, call Reserve and then Subscribe.
	Forward(id string) Forward

	// Forwards returns the table of forwards that the program, the broker and the store share.
	Forwards() *store.Forwards

	// ReadForward returns a reader for the queue of a forward. messages and bytes limit how much the reader may have
	// fetched without acknowledging it. The Forward must not be edited until the reader is closed.
	ReadForward(ctx context.Context, id string, messages uint16, bytes int) (store.ForwardReader, error)

	// Requeue is like Forward.Publish, but returns store.ErrUnmatched if no stored session subscribes to the topic.
	Requeue(ctx context.Context, topic string, payload []byte) error

	// Replace is like Requeue, but each payload takes the place of a message that the forward with the given identifier
	// has fetched; see store.Original. Replace returns how many messages it has replaced, even with an error. A message
	// that has already left its session is neither replaced nor an error. After a success, the caller must acknowledge
	// all the messages.
	Replace(ctx context.Context, id, topic string, all ...store.Replacement) (int, error)

	// ForwardNotes returns the notes that are stored with a forward, even if the forward runs on another node.
	ForwardNotes(id string) string

	// SetForwardNotes replaces the notes of a forward in one edit.
	SetForwardNotes(ctx context.Context, id, notes string) error

	// RetainOwn retains a payload on topics below ForwardPrefix. An empty payload removes the retained messages.
	RetainOwn(ctx context.Context, payload []byte, topics ...string) error

	// NotifyForward sends a notice about a forward to another node of the cluster. On a single broker it does nothing.
	NotifyForward(node string, n store.ForwardNotice)

	// OnForwardNotice sets the function that receives notices from other nodes. A single broker gets no notices.
	OnForwardNotice(f func(store.ForwardNotice)) error

	// Identity returns a random string by which bridges recognize this broker, so that they can break loops. All nodes
	// of a cluster share it. A single broker gets a new identity at each start, unless SetIdentity is called.
	Identity() string

	// SetIdentity gives a single broker the Identity of an earlier run. Call it before Serve.
	SetIdentity(identity string)

	// DataDir returns the broker's data directory, or "" if it stores nothing.
	DataDir() string

	// MaxPacketSize returns the size of the largest packet that the broker accepts.
	MaxPacketSize() int

	// SetBridgeState publishes the connection state of one of this broker's bridges under $SYS.
	SetBridgeState(clientID string, up bool)

	// PipeForwards makes forwards connect through in-memory pipes, so that tests can run them in virtual time. It
	// requires the goroutine driver.
	PipeForwards()
}

// Forward is a persistent session owned by the broker, whose messages a worker forwards. It differs from other
// sessions:
//
//   - Only Dial connects to it. Authentication, the ACL and quotas do not apply, and a busy broker accepts it.
//   - It never expires, and its queue has its own limit.
//   - It can queue QoS 0 messages. It sends all queued messages at QoS 1 or higher.
//   - In a cluster it stays with the node that last edited or connected to it, until that node calls Leave, closes the
//     connection, or is silent for three seconds. Other nodes get store.ErrElsewhere meanwhile.
//
// Programs that embed the broker use package forward instead.
type Forward interface {
	// Reserve prevents clients from using the forward's client ID for as long as the broker runs, and limits the queue
	// to maxQueued bytes. It fails if a client has subscriptions or messages under that ID.
	Reserve(maxQueued int64) error

	// Subscribe replaces the subscriptions. A retained message is queued once, no matter how many new filters match it.
	Subscribe(ctx context.Context, filters []store.ForwardFilter) error

	// QueueRetained queues each retained message that one of the filters matches.
	QueueRetained(ctx context.Context, filters []string) error

	// ReleaseIDs frees the packet identifiers of all QoS 2 messages awaiting a PUBREL.
	ReleaseIDs(ctx context.Context) error

	// Welcome returns nil if the forward may run on this broker. It returns an error on a node that is cut off from its
	// cluster or is being drained. A drained node still runs its history, so that the other nodes can copy from it.
	Welcome() error

	// Held reports whether this broker currently holds the forward. A cluster node holds a forward from the time it
	// edits the forward until it calls Leave or loses the forward. A single broker holds every forward that has a
	// session.
	Held() bool

	// Leave lets other nodes take the forward.
	Leave()

	// Closed returns a channel that is closed when the broker starts shutting down.
	Closed() <-chan struct{}

	// Dial returns an in-process connection. The caller speaks MQTT 5 on it, using the forward's client ID.
	Dial() (net.Conn, error)

	// AwaitCommit waits until all messages up to the given Stamp.LSN are committed, so that they survive a crash.
	AwaitCommit(ctx context.Context, lsn uint64) error

	// Publish publishes a payload with QoS 2 to a topic below ForwardPrefix, and waits until it is stored. It also
	// works while the disk is full.
	Publish(ctx context.Context, topic string, payload []byte) error

	// Now returns the time of the broker's own clock, which does not jump when the wall clock is set.
	Now() time.Time

	// Oldest returns the arrival time of the oldest queued message, to the second, or the zero time.
	Oldest() (at time.Time)

	// Drops returns how many messages this broker has dropped from the queue since startup, by reason.
	Drops() map[string]uint64

	// Tap reports a message to the broker's taps. kind is event.SetAside or event.Abandoned.
	Tap(kind event.Kind, topic string, payload []byte, reason string)

	// Logger returns the broker's logger.
	Logger() *slog.Logger
}
