package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Authenticator decides who may connect. Auth is called for each CONNECT, and for each AUTH packet of an enhanced
// authentication. It must return immediately, and call done exactly once, from any goroutine, before or after it
// returns. Nothing is read from the client until done is called.
type Authenticator interface {
	Auth(r *AuthRequest, done func(AuthAnswer))
}

// DelayReporter is an Authenticator that reports how long clients currently wait for a response. The broker calls Wait
// several times a second to determine its Load.
type DelayReporter interface {
	Authenticator
	Wait() time.Duration
}

// AuthRequest is one step of an authentication.
type AuthRequest struct {
	Client   *Client
	Password []byte // from the CONNECT; nil if absent
	// CleanStart, KeepAlive, Will and User come from the CONNECT, and must not be changed. They are zero with
	// Reauthenticate.
	CleanStart bool
	KeepAlive  uint16       // in seconds, as requested by the client
	Will       *packet.Will // nil if absent
	User       []packet.UserProperty
	// Method and Data come from the CONNECT or AUTH packet of an enhanced authentication.
	Method string
	Data   []byte
	// Reauthenticate means that the client is already connected and is reauthenticating [MQTT-4.12.1-1].
	Reauthenticate bool
	// State is the State of the previous answer in this authentication, or nil.
	State any
}

// AuthAnswer is the answer to an AuthRequest.
type AuthAnswer struct {
	// Code is packet.Success, a failure, or packet.ContinueAuthentication. With ContinueAuthentication the broker sends
	// Data to the client, and waits for the client's next AUTH packet [MQTT-4.12.0-2].
	Code packet.Reason
	// Data is sent in the AUTH or CONNACK packet of an enhanced authentication.
	Data []byte
	// Reason says why the client is refused. It is logged, and sent to MQTT 5 clients as the Reason String. An answer
	// with a Reason or a Detail refuses the client even if its Code is packet.Success.
	Reason string
	// Detail may hold details of a refusal that the client should not see. It becomes Failure.Detail.
	Detail string
	// Username replaces the user name in the CONNECT, unless it is empty.
	Username string
	// User is added to the CONNACK of an MQTT 5 client, even on refusal. It is omitted if it is not valid UTF-8 or
	// would exceed the client's maximum packet size.
	User []packet.UserProperty
	// State is passed to the next step.
	State any
	// Grant becomes Client.Grant. It can tell the Authorizer what the credentials allow. The broker does not use it.
	Grant any
	// Proof becomes Client.Proof. It can tell a Revalidator why the client was accepted; the broker ignores it.
	Proof any
	// Expires is when the credentials expire. The client is then disconnected with reason code 0xA0, unless it has
	// reauthenticated. Zero means never.
	Expires time.Time
}

// Action is what a client wants to do.
type Action uint8

// The actions.
const (
	Publish Action = iota
	Subscribe
	// Receive means that a message is about to be delivered to the client. This action is used only with a ReadFilter.
	// The answer applies to all messages with this topic until Epoch changes, unless Once is set. Later and Unavailable
	// count as Deny. Access must not call the broker, and Client.TLS returns nil.
	Receive
)

// Decision is the answer of an Authorizer.
type Decision uint8

// The decisions. After Later the client is paused until done is called, and the request is then repeated.
const (
	Deny Decision = iota
	Allow
	Later
	// Unavailable means that the Authorizer cannot decide right now; it is not a denial. A PUBLISH or SUBSCRIBE gets no
	// response, and the connection is closed with 0x89. A CONNECT gets 0x88. Sessions keep their subscriptions, queues
	// and wills. AccessRequest.Rule is logged as the cause.
	Unavailable
)

// Authorizer decides who may publish and subscribe to which topics.
//
// The broker caches a client's permission to publish to a topic until the client uses another topic or Epoch changes.
// It rechecks all subscriptions when a session is resumed, when a client reauthenticates, and on Broker.Reauthorize. It
// checks a will at CONNECT, and again if Epoch has changed. The decision in effect when the will is due applies. Before
// resending a message for a subscription that the client has removed, the broker checks whether the client may
// subscribe to the message's topic. A ReadFilter gets the action Receive instead.
//
// Before a wildcard subscription delivers a message, the broker asks whether the client may subscribe to the message's
// topic, at QoS 0. The answer applies until Epoch changes, unless Once is set. The broker cannot wait for this answer:
// after Later or Unavailable, it withholds the message and asks again for the next. A ReadFilter does not get these
// questions.
type Authorizer interface {
	// Access must return immediately. If it does not know the answer, it returns Later and calls done when it does. It
	// must not keep q or call the broker.
	Access(q *AccessRequest, done func()) Decision
	// Epoch returns a new number whenever the rules change.
	Epoch() uint32
}

// UnknownGrant replaces a Client.Grant that was lost in a broker restart. An Authorizer sees it when the will of a
// client is due before that client has reconnected. The will was allowed when the client last connected.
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
	// QoS is the requested QoS. The Authorizer may lower it to grant a subscription at a lower QoS [MQTT-3.8.4-7].
	QoS    packet.QoS
	Retain bool
	// Recheck means that the Authorizer has allowed this before: a will at its CONNECT, or an active subscription on
	// the current connection.
	Recheck bool

	// Rule names the rule that determined the answer, for logging.
	Rule string
	// Once makes the answer apply to this message only.
	Once bool
	// Work is the number of rules checked. If a client causes a lot of work, the broker serves other clients before it
	// continues with this client.
	Work int
}
