package privileged

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
)

// Inspector reports the state of a broker and its clients, and changes nothing.
type Inspector interface {
	// Started returns when the broker was created. RecentActivity knows nothing before that time.
	Started() time.Time

	// Descriptors returns how many file descriptors the process may have, and how many clients they are enough for.
	Descriptors() (limit, clients int)

	// StatsOfDevices returns the broker's figures, with Myelin's own clients subtracted from the numbers of clients,
	// sessions, subscriptions and messages. Network bytes, packets and losses still include these clients.
	StatsOfDevices() snapshot.Stats

	// Evidence returns what this broker has seen of its clients, for package judge.
	Evidence() judge.Evidence

	// CountSessions returns the number of sessions.
	CountSessions() int

	// EachClient calls f for each session, in no order. It allocates far less than Sessions, and knows the user of an
	// absent client. f must not keep its argument.
	EachClient(f func(*snapshot.Client))

	// EachOpenVisit calls f for each client that is connected to this broker. The visits lack Will and Durable.
	EachOpenVisit(f func(snapshot.Visit))

	// UserOf returns the user with which a client is or was last connected, or "". It does not read from the disk.
	UserOf(clientID string) string

	// IsOwnClient reports whether a client is part of Myelin. That includes agents that have published a report to this
	// broker.
	IsOwnClient(clientID string) bool

	// IsTracked reports whether the configuration tracks the messages of a topic.
	IsTracked(topic string) bool
	// VersionOf returns the protocol version with which a client is or was last connected, or 0. It may read from the
	// disk.
	VersionOf(clientID string) packet.Version
	// CrowdingClients returns the clients whose messages are not tracked, because too many wait for them.
	CrowdingClients() []string
	// NeverConnected reports whether an operator has created the session of a user, and no client has used it yet. It
	// may read from the disk.
	NeverConnected(clientID string) bool

	// LastStart returns when a client last connected, and whether it asked for a clean start.
	LastStart(clientID string) (at time.Time, clean bool)

	// LastClientWith returns the client that uses a client identifier in this broker or its cluster, or that used it
	// last.
	LastClientWith(clientID string) judge.Holder

	// Endings returns the recent failed connections of a client, including the causes that RecentFailures omits.
	Endings(clientID string) recent.Endings

	// Denials returns what the Authorizer has recently denied to a user. Unlike the public Denials, it includes the QoS
	// and the RETAIN flag of each message.
	Denials(username string) []recent.Denial

	// Unsent returns how many bytes wait in the broker's socket for a client; SessionInfo.Outbound does not include
	// them. It returns 0 if the client is not connected to this broker, or if the system cannot tell.
	Unsent(clientID string) int

	// Waiting returns the first messages in the stored queue of a client. It may read from the disk.
	Waiting(clientID string, limit int) []snapshot.Waiting

	// QueueLimitsOf returns the limits that are in force for the queue of a client, online or offline. Settings without
	// a limit are omitted.
	QueueLimitsOf(clientID string) []session.NamedLimit

	// QueueQuota describes the quota of a client's queue, such as "quotas.users.a.max_queued_messages is 5". It is
	// empty if the general limits apply.
	QueueQuota(clientID string) string

	// QueuePolicy returns what a full queue does. In a cluster it may differ from the options.
	QueuePolicy() session.Policy

	// NearlyFullQueues returns the number of stored queues that are nearly full. It visits every session.
	NearlyFullQueues() int
}

// Watcher reports events as they happen.
type Watcher interface {
	// WatchVisits calls f when a client of this broker connects, and when it leaves, until stop is called. f must
	// return immediately, and must not call the broker.
	WatchVisits(f func(snapshot.Visit)) (stop func())

	// WatchProblems calls f for each refused connection, subscription or message, and for each lost message, until stop
	// is called. f must return immediately, and must not call the broker.
	WatchProblems(f func(event.Event)) (stop func())

	// WatchLosses calls f for each message with QoS 1 or 2 that the broker could not keep for a client, until stop is
	// called. It omits drops that were asked for, such as by an expiry interval or the ACL, and the broker's own
	// clients. f must return immediately, and must not call the broker.
	//
	// A message that is only on the disk has an unknown QoS, and is included. It can have QoS 0 only if
	// queue.qos0 is set.
	WatchLosses(f func(clientID string, why event.DropReason)) (stop func())

	// WatchUnretained calls f for each accepted message that the broker could not retain, until stop is called. f must
	// return immediately, and must not call the broker.
	WatchUnretained(f func(why event.DropReason)) (stop func())

	// NearlyFullOfRetained reports whether the retained messages are within a tenth of a limit.
	NearlyFullOfRetained() bool

	// WatchHistoryLosses calls f for each new message that the history of this broker or of another node has no room
	// for, until stop is called. f must return immediately, must not keep m, and must not call the broker.
	WatchHistoryLosses(f func(m *packet.Publish)) (stop func())

	// WatchSample calls f for the messages that the broker's recent activity records, until stop is called. These are
	// all messages of a quiet broker. A busy one samples each topic once a second, and only a limited number of topics.
	// f must return immediately, must not keep m, and must not call the broker.
	WatchSample(f func(clientID string, m *packet.Publish)) (stop func())
}
