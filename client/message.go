package client

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Message is an application message. Its main fields are:
//
//	Topic   string
//	Payload []byte
//	QoS     packet.QoS
//	Retain  bool
//
// [packet.Message] describes these and the MQTT 5 properties: PayloadFormat, Expiry, HasExpiry, ContentType,
// ResponseTopic, Correlation and User.
type Message = packet.Message

// Received is a message received for a subscription. Handlers may keep it unless Options.Lend is set.
type Received struct {
	Message
	// Dup reports that the server sent the message again, so a handler may have seen it before. A Client never delivers
	// a QoS 2 message twice. After a program restart, an unacknowledged message can arrive again.
	Dup bool
	// PacketID is the packet identifier, or 0 at QoS 0.
	PacketID uint16
	// SubscriptionIDs are the identifiers of the subscriptions for which the server has sent this copy. MQTT 5.0 only.
	SubscriptionIDs []uint32
	// At is the time of arrival, with a monotonic clock reading.
	At time.Time

	c      *Client
	conn   uint64    // number of the connection that delivered it
	serial uint64    // distinguishes messages with the same packet identifier
	sealed []byte    // encrypted payload, until the message was processed
	place  uint32    // position in Client.toAck
	oneID  [1]uint32 // storage for SubscriptionIDs
}

// Receipt is the server's acknowledgement of a published message.
type Receipt struct {
	// Code is the reason code of the PUBACK, PUBREC or PUBCOMP, such as packet.NoMatchingSubscribers. It is
	// packet.Success at QoS 0 and before MQTT 5.0.
	Code packet.Reason
	// Reason is the Reason String, if any.
	Reason string
	// PacketID is the packet identifier of the message, or 0 at QoS 0.
	PacketID uint16
}

// Subscription is a topic filter with its options.
type Subscription struct {
	// Filter is the topic filter. For a shared subscription it begins with $share/NAME/.
	Filter string
	// QoS is the maximum quality of service for received messages.
	QoS packet.QoS
	// NoLocal excludes messages published by this client. MQTT 5.0 only.
	NoLocal bool
	// RetainAsPublished preserves the RETAIN flag set by the publisher. MQTT 5.0 only.
	RetainAsPublished bool
	// RetainHandling controls when the server sends retained messages: 0 always, 1 only for a new subscription, 2
	// never. MQTT 5.0 only.
	RetainHandling byte
	// ID is the Subscription Identifier, 1 to 268,435,455, or 0 to let the client choose one. All subscriptions of
	// one call must have the same ID, and other calls must not use it. MQTT 5.0 only.
	ID uint32
}

// Filter returns a Subscription with no other options.
func Filter(filter string, qos packet.QoS) Subscription {
	return Subscription{Filter: filter, QoS: qos}
}

// Handler processes received messages, one at a time and in order of arrival. The message is acknowledged when the
// handler returns, unless Options.ManualAck is set. A handler may block, and may call the client and wait for the
// server, as Publish and Request do. Options.Inbox limits the messages queued in the meantime.
type Handler func(*Received)
