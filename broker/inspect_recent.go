package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// The broker remembers its latest events, to explain later why a client is missing or a message did not arrive.

// Activity is a recent action of a client. Its kind determines which fields are set. Strings are at most 256 bytes.
//
//	Kind     ActivityKind
//	At       time.Time
//	ClientID string // empty for the broker or the embedding program
//	Username string
//	Topic    string
//	Address  string // empty for a Unix socket
//	Code     packet.Reason
//	Text     string
//	// Expiry is the session's expiry interval, and WillDelay the will's delay, both in seconds.
//	Expiry, WillDelay uint32
//	Messages          int // number of messages that the client published on the connection
//	KeepAlive         uint16
//	QoS               packet.QoS
//	// Resumed means that the client continued a session. Replaced means that it discarded a session that had
//	// subscriptions, which a cluster node cannot detect.
//	CleanStart, Resumed, Replaced bool
//	Retain, Empty, Dup            bool
//	PacketID                      uint16
//	Checksum                      uint32 // of the payload; 0 if it is unknown
//	Sampled                       bool   // later messages on this topic in the same second were not recorded
//	Filtered                      bool   // at the time, the ACL could deny individual messages; set for all kinds
type Activity = recent.Activity

// ActivityKind is the type of an Activity.
type ActivityKind = recent.ActivityKind

// Activity kinds and their fields.
const (
	// ClientConnected has Username, Address, CleanStart, Resumed, Replaced, Expiry and KeepAlive. Topic and WillDelay
	// describe the will.
	ClientConnected ActivityKind = recent.ClientConnected
	// ClientDisconnected has Address, Code, Text, Expiry and Messages. Code is Success after a normal DISCONNECT.
	ClientDisconnected ActivityKind = recent.ClientDisconnected
	// ClientSubscribed has the filter of a new subscription in Topic, and QoS.
	ClientSubscribed ActivityKind = recent.ClientSubscribed
	// ClientResubscribed has the filter of a subscription that already existed in Topic, and QoS.
	ClientResubscribed ActivityKind = recent.ClientResubscribed
	// ClientUnsubscribed has the filter in Topic. Code is NotAuthorized if the ACL suspended the subscription, and
	// AdministrativeAction if an operator removed it.
	ClientUnsubscribed ActivityKind = recent.ClientUnsubscribed
	// MessageInvalid is a PUBLISH that makes the broker close the connection. Topic is set, but may be invalid.
	MessageInvalid ActivityKind = recent.MessageInvalid
	// MessagePublished is a message or a will that has passed all checks. It has Topic, QoS, Retain, Empty, Dup,
	// PacketID, Checksum and Sampled.
	MessagePublished ActivityKind = recent.MessagePublished
)

// ActivityReport lists the recent activities of clients.
//
//	Activities []Activity // the oldest first
//	// The report covers every client that has connected since ClientsSince, and every topic that has had a message
//	// since TopicsSince.
//	ClientsSince, TopicsSince time.Time
//	RulesChanged              time.Time // the last ACL change, or startup
//	// QueuesQoS0 means that QoS 0 messages are queued for offline clients.
//	QueuesQoS0 bool
//	// Unacknowledged lists the QoS 1 messages that a subscriber had not acknowledged when its connection ended, the
//	// latest first. At and ClientID describe the end of the connection; Topic and Checksum describe the message.
//	Unacknowledged []Activity
type ActivityReport = recent.ActivityReport

// Failure is a connection that was refused, or that closed without a normal DISCONNECT from the client.
//
//	At       time.Time
//	ClientID string // empty if the client did not send it
//	Username string // as the client sent it, at most 256 bytes; it may not have been verified
//	Address  string
//	Refused  bool // it got no successful CONNACK
//	Code     packet.Reason
//	Text     string
//	Detail   string // from the Authenticator; it may reveal whether a user exists
type Failure = recent.Failure

// Loss describes messages that one client has lost for one reason.
//
//	ClientID string
//	// Refused is true if the client published the messages and the broker did not accept them. It is false if the
//	// client is a subscriber that should have received them.
//	Refused  bool
//	Why      DropReason
//	Topic    string // of the last message, at most 256 bytes; empty if the message was only on disk
//	Messages uint64
//	// First and Last are the times of the first and the last loss, to the second.
//	First, Last time.Time
type Loss = recent.Loss

// LostMessage is one message that a client has lost.
//
//	ClientID string
//	Refused  bool // as in Loss
//	Why      DropReason
//	Topic    string // at most 256 bytes
//	At       time.Time
type LostMessage = recent.LostMessage

// RefusedSubscription is a topic filter that the broker refused in a SUBSCRIBE.
//
//	ClientID string
//	Filter   string // at most 256 bytes
//	Code     packet.Reason
//	Rule     string // the ACL rule that denies it; empty for other reasons
//	At       time.Time
type RefusedSubscription = recent.RefusedSubscription

const (
	// RememberedMessages is the maximum number of messages per topic that RecentActivity returns.
	RememberedMessages = recent.MessagesPerTopic
	// RememberedLosses is the maximum number of entries that RecentLosses returns, one for each client and reason.
	RememberedLosses = recent.MaxLosses
	// RememberedBytes is the maximum length, in bytes, of a client-supplied string in the lists of recent events.
	RememberedBytes = recent.TextBytes
)

// Denial is a message, a will or a subscription that the Authorizer denied.
type Denial struct {
	ClientID string
	Username string
	Action   Action // Publish or Subscribe
	Topic    string // topic name or filter, at most 256 bytes
	At       time.Time
}

// RecentActivity returns recent client activity. The broker keeps 24 activities for each of 2048 clients and 8 messages
// for each of 2048 topics, or fewer clients and topics if it has little memory. A busy broker records only one message
// per topic per second. A cluster node reports the activity of its own clients.
func (b *Broker) RecentActivity() ActivityReport {
	r := b.recent.Activity(b.started)
	r.QueuesQoS0 = b.shape.rules().QueueQoS0
	return r
}

// RecentFailures returns the recent failed connections of a client, newest first. An empty clientID selects all
// clients. The broker remembers 1024 failures in total. A client that keeps failing evicts its own entries first.
func (b *Broker) RecentFailures(clientID string) []Failure { return b.recent.Failures(clientID) }

// RecentLosses returns the messages that a client has lost, most recent loss first. An empty clientID selects all
// clients. The broker remembers 1024 combinations of client and reason, and evicts the oldest combination first.
func (b *Broker) RecentLosses(clientID string) []Loss { return b.recent.Losses(clientID) }

// LostMessages returns the latest lost or refused messages for which f returns true, newest first. The broker remembers
// 1024 messages.
func (b *Broker) LostMessages(f func(LostMessage) bool) []LostMessage {
	return b.recent.LostMessages(f)
}

// RefusedSubscriptions returns the recently refused subscriptions of a client, newest first. The broker remembers the
// last 1024 refusals in total, not per client.
func (b *Broker) RefusedSubscriptions(clientID string) (all []RefusedSubscription) {
	return b.recent.RefusedSubscriptions(clientID)
}

// Denials returns the requests that the Authorizer has recently denied to a user's clients, newest first. It includes
// clients that have since disconnected. The broker remembers the last 1024 denials in total, not per user.
func (b *Broker) Denials(username string) (all []Denial) {
	for _, x := range b.recent.Denials(username) {
		action := Publish
		if x.Subscribe {
			action = Subscribe
		}
		all = append(all, Denial{x.ClientID, x.Username, action, x.Topic, x.At})
	}
	return all
}

// newMemory returns a recorder of recent events that is subscribed to the broker's event stream.
func (b *Broker) newMemory() *recent.Memory {
	return recent.New(&b.events, recent.Options{
		Now: b.now, Wall: b.wall, WallSecond: b.wallSecond, Filters: b.filters,
		Budget: func() budget.Memory { return b.options().budget() },
	})
}
