package broker

import (
	"crypto/tls"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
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
