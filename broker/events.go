package broker

import (
	"crypto/tls"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// Client describes a client. It is shared and must not be changed.
type Client struct {
	// ID is the client ID, which the broker may have assigned.
	ID string
	// Username is the authenticated user name.
	Username string
	// FromCertificate means that Username comes from the client's certificate; see Listener.Identify.
	FromCertificate bool
	// Grant is the value that the Authenticator returned in AuthAnswer.Grant.
	Grant any
	// Proof is the value that the Authenticator returned in AuthAnswer.Proof.
	Proof any
	// Address is the client's network address, and Listener the URL of the listener it connected to.
	Address, Listener string
	// Version is the protocol version.
	Version packet.Version

	io             *transport.Conn
	tls            *tls.ConnectionState // for a Client without io
	meter          *meter               // nil until it is needed; guarded by the lock of the client's session
	authorizerDone func()               // called when an Authorizer that answered Later knows more
}

// TLS returns the state of the client's TLS connection, including its certificate. It returns nil without TLS, and in
// Options.OnPublish for a will, whose connection is already closed.
func (c *Client) TLS() *tls.ConnectionState {
	if c.io == nil {
		return c.tls
	}
	return c.io.TLS()
}

// Events holds callbacks for broker events. All are optional. They may be called from any goroutine, must return
// immediately, and must not call the broker.
type Events struct {
	// Started is called when Serve has opened all configured listeners.
	Started func()
	// Connected is called after a successful CONNACK. resumed means that a session already existed.
	Connected func(c *Client, resumed bool)
	// Disconnected is called when an accepted client's connection has closed. code is the reason code of the
	// DISCONNECT, whichever side sent it, and err gives details.
	Disconnected func(c *Client, code packet.Reason, err error)
	// Refused is called for a connection that closes without a successful CONNACK.
	Refused func(address string, code packet.Reason, err error)
	// SessionEnded is called when a session has ended and its queued messages are discarded.
	SessionEnded func(clientID string)
	// Subscribed and Unsubscribed are called for each filter.
	Subscribed   func(c *Client, filter string, qos packet.QoS)
	Unsubscribed func(c *Client, filter string)
	// Dropped is called for each lost message. clientID is empty if no particular session is affected.
	Dropped func(clientID string, topic string, why DropReason)
}

// listenTo subscribes each function that is not nil to its events in the stream.
func (x Events) listenTo(s *event.Stream) {
	on := func(set bool, f func(event.Event), kinds ...event.Kind) {
		if set {
			s.Read(f, kinds...)
		}
	}
	client := func(e event.Event) *Client { return e.Conn.Data.(*conn).describe() }
	on(x.Started != nil, func(event.Event) { x.Started() }, event.Started)
	on(x.Connected != nil, func(e event.Event) { x.Connected(client(e), e.Connect.Resumed) }, event.Connected)
	on(x.Disconnected != nil, func(e event.Event) { x.Disconnected(client(e), e.Code, e.Err) }, event.Disconnected)
	on(x.Refused != nil, func(e event.Event) { x.Refused(e.Address, e.Code, e.Err) }, event.ConnectRefused)
	on(x.SessionEnded != nil, func(e event.Event) { x.SessionEnded(e.ClientID) }, event.SessionEnded)
	on(x.Subscribed != nil, func(e event.Event) { x.Subscribed(client(e), e.Topic, e.QoS) }, event.Subscribed, event.Resubscribed)
	on(x.Unsubscribed != nil, func(e event.Event) { x.Unsubscribed(client(e), e.Topic) }, event.Unsubscribed)
	on(x.Dropped != nil, func(e event.Event) { x.Dropped(e.ClientID, e.Topic, e.Why) }, event.Lost, event.Refused)
}
