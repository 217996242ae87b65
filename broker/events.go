package broker

import (
	"crypto/tls"

	"github.com/myelin-mqtt/myelin/internal/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// Client describes a client. It is shared and must not be changed.
type Client struct {
	// ID is the client identifier, which the broker may have assigned.
	ID string
	// Username is the user name that was authenticated.
	Username string
	// FromCertificate means that Username comes from the client's certificate; see Listener.Identify.
	FromCertificate bool
	// Grant is AuthAnswer.Grant.
	Grant any
	// Proof is AuthAnswer.Proof.
	Proof any
	// Address is the client's network address, and Listener the URL of the listener that it has connected to.
	Address, Listener string
	// Version is the protocol version.
	Version packet.Version

	io             *transport.Conn
	meter          *meter // nil until it is needed; guarded by the lock of the client's session
	authorizerDone func() // called when an Authorizer that answered Later knows more
}

// TLS returns the state of the client's TLS connection, including its certificate, or nil.
func (c *Client) TLS() *tls.ConnectionState {
	if c.io == nil {
		return nil
	}
	return c.io.TLS()
}

// Events are functions that are called when something happens. All are optional. They are called from any goroutine,
// must return immediately, and must not call the broker.
type Events struct {
	// Started is called when Serve has opened all listeners of the options.
	Started func()
	// Connected is called after a successful CONNACK. resumed means that there was a session.
	Connected func(c *Client, resumed bool)
	// Disconnected is called when the connection of such a client has ended. code is that of the DISCONNECT, whichever
	// side sent it, and err says more.
	Disconnected func(c *Client, code packet.Reason, err error)
	// Refused is called for a connection that ends without a successful CONNACK.
	Refused func(address string, code packet.Reason, err error)
	// SessionEnded is called when a session has ended, with everything that was queued in it.
	SessionEnded func(clientID string)
	// Subscribed and Unsubscribed are called for each filter.
	Subscribed   func(c *Client, filter string, qos packet.QoS)
	Unsubscribed func(c *Client, filter string)
	// Dropped is called for each message that is lost. clientID is empty if that affects no particular session.
	Dropped func(clientID string, topic string, why DropReason)
}

// DropReason is why a message was dropped.
type DropReason uint8

// The reasons to drop a message.
const (
	// DropQueueFull: the session's queue was full.
	DropQueueFull DropReason = iota
	// DropSlow: it has QoS 0, and too much waits to be written to the client.
	DropSlow
	// DropExpired: its expiry interval had passed.
	DropExpired
	// DropTooLarge: it exceeds the subscriber's Maximum Packet Size [MQTT-3.1.2-25], Options.MaxPayloadSize, or, from
	// an MQTT 3.x client, Options.MaxPacketSize.
	DropTooLarge
	// DropDenied: the access rules forbid publishing or receiving it.
	DropDenied
	// DropRetainFull: it was not retained, because there are too many retained messages.
	DropRetainFull
	// DropNoMember: no member of the shared subscription can get it.
	DropNoMember
	// DropSessionEnded: it was queued in a session that has ended.
	DropSessionEnded
	// DropRefused: it was refused, because a queue is full or the store has failed. Its publisher was told.
	DropRefused
	// DropUnreadable: it cannot be read from the disk.
	DropUnreadable
	// DropSubscriber: an in-process subscriber is too slow.
	DropSubscriber
	// DropDiskFull: it has QoS 0, and could not be retained or queued because the disk is full.
	DropDiskFull
	// DropQuota: its publisher or its subscriber is over a quota.
	DropQuota
	// DropOverload: it has QoS 0, and the broker is overloaded.
	DropOverload
	dropReasons
)

var dropNames = [dropReasons]string{"queue full", "slow consumer", "expired", "too large", "denied", "retained full",
	"no member", "session ended", "refused", "unreadable", "slow subscriber", "disk full", "over quota", "overload"}

// DropReasons returns all reasons.
func DropReasons() []DropReason {
	all := make([]DropReason, dropReasons)
	for i := range all {
		all[i] = DropReason(i)
	}
	return all
}

// code returns the closest reason code of the standard.
func (d DropReason) code() packet.Reason {
	switch d {
	case DropQueueFull, DropSlow, DropRetainFull, DropRefused, DropSubscriber, DropDiskFull, DropQuota, DropOverload:
		return packet.QuotaExceeded
	case DropTooLarge:
		return packet.PacketTooLarge
	case DropDenied:
		return packet.NotAuthorized
	case DropNoMember:
		return packet.NoMatchingSubscribers
	}
	return packet.UnspecifiedError
}

// String returns the name that logs and counters use.
func (d DropReason) String() string {
	if d < dropReasons {
		return dropNames[d]
	}
	return "unknown"
}
