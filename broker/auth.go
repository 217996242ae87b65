package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Authenticator decides who may connect. Auth is called for each CONNECT, and for each AUTH packet of an enhanced
// authentication. It must return immediately, and call done exactly once, from any goroutine, before or after it
// returns. Until then nothing is read from the client.
type Authenticator interface {
	Auth(r *AuthRequest, done func(AuthAnswer))
}

// DelayReporter is an Authenticator that can tell how long clients currently wait for an answer. The broker calls Wait
// several times a second to determine its Load.
type DelayReporter interface {
	Authenticator
	Wait() time.Duration
}

// AuthRequest is one step of an authentication.
type AuthRequest struct {
	Client   *Client
	Password []byte // from the CONNECT; nil: none
	// CleanStart, KeepAlive, Will and User come from the CONNECT, and must not be changed. They are zero with
	// Reauthenticate.
	CleanStart bool
	KeepAlive  uint16       // in seconds, as the client has asked
	Will       *packet.Will // nil: none
	User       []packet.UserProperty
	// Method and Data come from the CONNECT or AUTH packet of an enhanced authentication.
	Method string
	Data   []byte
	// Reauthenticate means that the client is connected, and authenticates again [MQTT-4.12.1-1].
	Reauthenticate bool
	// State is the State of the last answer in this authentication, or nil.
	State any
}

// AuthAnswer is the answer to an AuthRequest.
type AuthAnswer struct {
	// Code is packet.Success, a failure, or packet.ContinueAuthentication. With ContinueAuthentication the broker sends
	// Data to the client, and waits for the client's next AUTH packet [MQTT-4.12.0-2].
	Code packet.Reason
	// Data is sent in the AUTH or CONNACK packet of an enhanced authentication.
	Data []byte
	// Reason is logged, and sent to MQTT 5 clients as Reason String.
	Reason string
	// Detail may say more about a refusal than the client should learn. It becomes Failure.Detail.
	Detail string
	// Username replaces the user name in the CONNECT, unless it is empty.
	Username string
	// User is added to the CONNACK of an MQTT 5 client, also to a refusal. It is left out if it is not valid UTF-8, or
	// would exceed the client's maximum packet size.
	User []packet.UserProperty
	// State is passed to the next step.
	State any
	// Grant becomes Client.Grant. It can tell the Authorizer what the credentials allow. The broker does not use it.
	Grant any
	// Proof becomes Client.Proof. It can remind a Revalidator why the client was accepted. The broker does not use it.
	Proof any
	// Expires is when the credentials expire. The client is disconnected then, with reason code 0xA0, unless it has
	// authenticated again. Zero: never.
	Expires time.Time
}

// Action is what a client wants to do.
type Action uint8

// The actions.
const (
	Publish Action = iota
	Subscribe
	// Receive means that a message is about to be delivered to the client. Only a ReadFilter gets it. The answer
	// applies to all messages with this topic until Epoch changes, unless Once is set. Later and Unavailable count as
	// Deny. Access must not call the broker, and Client.TLS returns nil.
	Receive
)

// Decision is the answer of an Authorizer.
type Decision uint8

// The decisions. After Later the client is paused until done is called. Then the same question is asked again.
const (
	Deny Decision = iota
	Allow
	Later
	// Unavailable means that the Authorizer cannot decide now, and is no denial. A PUBLISH or SUBSCRIBE gets no answer,
	// and its connection ends with 0x89. A CONNECT gets 0x88. Sessions keep their subscriptions, queues and wills.
	// AccessRequest.Rule is logged as the cause.
	Unavailable
)

// Authorizer decides who may publish and subscribe to which topics.
//
// The broker remembers that a client may publish to a topic until the client uses another topic or Epoch changes. It
// asks again for all subscriptions when a session is resumed, when a client authenticates again, and at
// Broker.Reauthorize. It asks for a will at the CONNECT, and again if Epoch has changed. The answer that applies when
// the will is due decides. Before the broker repeats a message whose subscription the client has ended, it asks whether
// the client may subscribe to the topic of the message. A ReadFilter gets the action Receive instead.
type Authorizer interface {
	// Access must return immediately. If it does not know the answer, it returns Later, and calls done when it does. It
	// must not keep q.
	Access(q *AccessRequest, done func()) Decision
	// Epoch returns a new number whenever the rules change.
	Epoch() uint32
}

// UnknownGrant takes the place of a Client.Grant that was lost in a restart of the broker. An Authorizer sees it when
// the will of a client is due before that client has reconnected. The will was allowed when the client last connected.
type UnknownGrant struct{}

// RoleProvider is an Authorizer that knows the roles of users, which Quota.Roles refers to. Epoch must change whenever
// a user's roles change.
type RoleProvider interface {
	Authorizer
	Roles(username string) []string
}

// AccessRequest is a question to an Authorizer. The Authorizer may set Rule, Once and Work as part of its answer.
type AccessRequest struct {
	Client *Client
	Action Action
	// Topic is a topic name, or for Subscribe a topic filter without $share and the share name.
	Topic string
	// QoS is what the client asks for. To grant a subscription with a lower QoS, the Authorizer lowers it
	// [MQTT-3.8.4-7].
	QoS    packet.QoS
	Retain bool
	// Recheck means that the Authorizer has allowed this before: a will at its CONNECT, or an active subscription on
	// the current connection.
	Recheck bool

	// Rule names the rule that has decided, for the log.
	Rule string
	// Once makes the answer apply to this message only.
	Once bool
	// Work is the number of rules that were checked. If a client causes much work, the broker serves other clients
	// before it continues with this client.
	Work int
}
