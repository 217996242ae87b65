package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options configures a Client. Only the server is required, either in Servers or as an argument to Dial.
type Options struct {
	// Servers are the URLs of the servers, tried in this order. The schemes are tcp (or mqtt), tls (or ssl, mqtts,
	// tcps, mqtt+ssl), ws, wss and unix; the default ports are 1883, 8883, 80 and 443. A user name and password in a
	// URL are used if Username is empty.
	Servers []string

	// Version is the MQTT version: packet.V31, V311 or V5. By default the client uses 5.0 and falls back to 3.1.1
	// if the server does not support it.
	Version packet.Version
	// ClientID is the client ID. If it is empty, the server (5.0) or the client (3.1.1) generates one. It is required
	// with a Store.
	ClientID string
	// CleanStart discards an existing session on the first connection. Reconnecting always resumes the session.
	CleanStart bool
	// SessionExpiry is how long the server keeps the session after the connection closes, in whole seconds up to
	// 0xFFFFFFFE. A negative value means forever. With 0 the session ends with the connection. Unacknowledged QoS 1
	// messages are republished in a new session, and QoS 2 messages that were sent fail with ErrOutcomeUnknown.
	SessionExpiry time.Duration
	// KeepAlive is the keep-alive interval in whole seconds. 0 means 60 s, a negative value disables it.
	KeepAlive time.Duration
	// Username and Password are sent in the CONNECT packet. A nil Password is omitted.
	Username string
	Password []byte
	// Credentials, if set, provides the user name and password for each connection attempt.
	Credentials func(ctx context.Context) (username string, password []byte, err error)
	// Auth, if set, performs enhanced authentication. MQTT 5.0 only.
	Auth Authenticator
	// Will is the will message, which the server publishes if the connection closes without DISCONNECT.
	Will *packet.Will
	// User contains the user properties of the CONNECT packet. MQTT 5.0 only.
	User []packet.UserProperty
	// SubscribeUser and UnsubscribeUser contain the user properties of SUBSCRIBE and UNSUBSCRIBE packets.
	SubscribeUser, UnsubscribeUser []packet.UserProperty

	// MaxFilters is the maximum number of topic filters in one SUBSCRIBE packet; Subscribe sends several packets if
	// necessary. 0 means no limit. AWS IoT accepts 8.
	MaxFilters int

	// ReceiveMaximum limits the unacknowledged QoS 1 and 2 messages that the server may send. 0 means 256 or Inbox,
	// whichever is lower. MQTT 5.0 only. The client tolerates a server that sends more, as Mosquitto 2.0.11 does, up to
	// 65,535 messages and the limits of Inbox.
	ReceiveMaximum uint16
	// MaxInflight limits the unacknowledged QoS 1 and 2 messages that this client sends, in addition to the server's
	// limit. 0 means 1024. Before MQTT 5.0, the server cannot announce its limit, so the default drops to 20 once a QoS
	// 2 message has been sent on the connection.
	MaxInflight uint16
	// MaxPacket is the maximum size of a received packet in bytes. 0 means 16 MiB. With MQTT 5.0 the server drops
	// larger messages. With earlier versions the client acknowledges and discards them, logs this, and counts them in
	// Stats.Dropped.
	MaxPacket uint32
	// TopicAliasMaximum is the number of topic aliases that the server may use. 0 means 16, and a negative value
	// disables them. MQTT 5.0 only.
	TopicAliasMaximum int
	// SendAliases is the number of topic aliases that this client uses, if the server allows them. 0 means 16, and a
	// negative value disables them. MQTT 5.0 only.
	SendAliases int

	// TLS configures tls:// and wss:// connections. If it is nil, the client trusts the system CAs. LoadTLS creates a
	// configuration from files. Only the URL scheme enables TLS; New warns if this is set for a tcp:// or ws:// server.
	TLS *tls.Config
	// Dial, if set, creates the network connections. The default is net.Dialer, with multicast DNS for NAME.local.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Header contains additional headers of the WebSocket upgrade request.
	Header http.Header
	// Network is "tcp", "tcp4" or "tcp6". The default is "tcp".
	Network string
	// ConnectTimeout limits each connection attempt, from name resolution to CONNACK. 0 means 10 s.
	ConnectTimeout time.Duration
	// AckTimeout limits the wait for PINGRESP and for the shutdown to complete. 0 means 10 s. The client waits longer
	// while its own upload is still in progress.
	AckTimeout time.Duration

	// NoReconnect closes the client instead of reconnecting.
	NoReconnect bool
	// RetryConnect makes Connect retry until its context is done. By default it fails after trying each server once.
	RetryConnect bool
	// MinBackoff and MaxBackoff limit the delay between connection attempts. The delay doubles after each failure
	// and is then shortened at random by up to half. 0 means 250 ms and 30 s.
	MinBackoff, MaxBackoff time.Duration
	// OnState is called for each change of state, in order. It must not block, and must not call the client except
	// from another goroutine.
	OnState func(StateEvent)

	// QueueMessages and QueueBytes limit the QoS 1 and 2 messages waiting to be sent. QueueBytes counts topics and
	// payloads. 0 means 10,000 messages and 64 MiB.
	QueueMessages, QueueBytes int
	// QueueFull selects what happens when the queue is full. The default is Wait.
	QueueFull QueueFull
	// QueueQoS0 also queues QoS 0 messages while there is no connection. By default publishing them fails with
	// ErrNotConnected.
	QueueQoS0 bool
	// Store keeps the session across program restarts. If it is nil, the session is kept in memory. A stored
	// message is sent until it is acknowledged, so it can arrive twice even at QoS 2 if the server loses the session.
	Store Store
	// OnResent receives the result of each message that an earlier run has left in the Store, like the callback of
	// PublishAsync. It must not block. A message that is still unacknowledged when the client closes is reported by
	// the next run. The payload is as sent, so it may be encrypted. If the server had accepted a QoS 2 message before
	// the restart, only its QoS is left, and the topic is empty.
	OnResent func(*Message, Receipt, error)

	// Inbox is the number of messages that may wait for handlers before the client stops reading. 0 means 256.
	//
	// While a call waits for the server, the client keeps reading, because a handler may have made that call. QoS 0
	// messages may then use up to Inbox × 256 KiB, which is 64 MiB by default. The same limit applies to QoS 1 and 2
	// messages once their number exceeds ReceiveMaximum.
	//
	// If a limit is reached and no handler returns for a second, the client drops further QoS 0 messages. It never
	// drops QoS 1 or 2 messages; at their limit, the waiting calls fail with ErrInboxFull instead.
	Inbox int
	// ManualAck leaves acknowledgements to the handlers, which call Received.Ack.
	ManualAck bool
	// Inline calls handlers on the goroutine that reads from the connection. This avoids queueing, but a handler
	// must not block or wait for this client.
	Inline bool
	// Lend, with Inline, reuses the memory of a message after its handler returns, which saves a copy of each
	// message. Handlers must copy what they keep.
	Lend bool
	// OnMessage receives messages that match no subscription of this client, such as messages queued in a resumed
	// session before Subscribe is called.
	//
	// If OnMessage is nil and the session was created by an earlier client, such QoS 1 and 2 messages stay
	// unacknowledged until Subscribe provides a handler. They take up space in the server's window, so call Unsubscribe
	// for filters that the program no longer needs, which discards their messages. Other messages without a handler are
	// discarded immediately.
	OnMessage Handler

	// Encryption, if set, encrypts the payloads of published messages and of the will, and decrypts received ones.
	Encryption Encryption
	// OnUndecryptable receives messages that Encryption cannot decrypt, with the reason. No other handler gets them.
	// They are acknowledged and counted in Stats.Undecryptable.
	OnUndecryptable func(*Received, error)

	// Trace observes packets and connection phases.
	Trace Trace
	// Log receives the client's log messages. If it is nil, the client uses slog.Default and logs only problems that
	// the program could not otherwise detect, such as a subscription that cannot be renewed, or dropped messages. A
	// failure that repeats, such as a refused reconnect, is then logged once.
	Log *slog.Logger
}

// QueueFull selects what Publish does when the queue is full.
type QueueFull uint8

// The values of Options.QueueFull.
const (
	Wait       QueueFull = iota // wait until there is space or the context is done
	Refuse                      // return ErrQueueFull
	DropOldest                  // drop the oldest queued message, which fails with ErrDropped
)

// Authenticator performs enhanced authentication, [MQTT-4.12]. Its methods are never called concurrently.
type Authenticator interface {
	// Method returns the name of the authentication method, such as SCRAM-SHA-256.
	Method() string
	// Start starts an exchange, for a new connection or for Reauthenticate. data is sent in the CONNECT or AUTH packet;
	// nil means no data.
	Start(ctx context.Context) (data []byte, err error)
	// Continue returns the answer to data sent by the server.
	Continue(ctx context.Context, data []byte) (answer []byte, err error)
	// Finish checks the data that the server sent with its final success response.
	Finish(ctx context.Context, data []byte) error
}

// ConnState is the state of a client.
type ConnState uint8

// The states of a client.
const (
	Idle       ConnState = iota // Connect has not been called
	Connecting                  // a connection attempt is in progress
	Connected                   // the server has accepted the connection
	Waiting                     // waiting before the next attempt
	Closed                      // the client has stopped and cannot be reused
)

// StateEvent describes a change of state.
type StateEvent struct {
	State ConnState
	// At is the time of the change, with a monotonic clock reading.
	At time.Time
	// Server is the URL of the server, if the event concerns one.
	Server string
	// Err is the cause if State is Waiting or Closed. It is nil after Disconnect.
	Err error
	// Attempt counts connection attempts since the last success, starting at 1.
	Attempt int
	// Retry is the delay before the next attempt if State is Waiting.
	Retry time.Duration
	// SessionPresent reports that the server resumed the session. It is set if State is Connected.
	SessionPresent bool
}

// Fixed limits.
const (
	windowBytes = 8 << 20   // further messages are queued once those in flight reach this size
	outFull     = 256 << 10 // messages are queued once the write buffer reaches this size
	maxAliases  = 65535
)

// complete sets defaults and validates the options.
func (o *Options) complete() (servers []dial.Target, err error) {
	if len(o.Servers) == 0 {
		return nil, errors.New("no server address is given")
	}
	for _, s := range o.Servers {
		t, err := dial.Parse(s)
		if err != nil {
			return nil, err
		}
		if o.Username == "" && t.User != "" {
			o.Username = t.User
			if o.Password == nil && t.HasPassword {
				o.Password = []byte(t.Password)
			}
		}
		servers = append(servers, t)
	}
	switch o.Version {
	case 0, packet.V31, packet.V311, packet.V5:
	default:
		return nil, fmt.Errorf("unsupported MQTT version %s", o.Version)
	}
	if o.Store != nil && o.ClientID == "" {
		return nil, errors.New("a stored session needs a client identifier")
	}
	if o.SessionExpiry != 0 && o.ClientID == "" && o.Version != 0 && o.Version < packet.V5 {
		return nil, errors.New("a session that outlives its connection needs a client identifier")
	}
	if o.Lend && !o.Inline {
		return nil, errors.New("option Lend requires option Inline")
	}
	if o.Will != nil {
		if _, err := packet.NewPublish(&o.Will.Message, 0); err != nil {
			return nil, fmt.Errorf("check the will: %w", err)
		}
	}
	o.KeepAlive = cmp.Or(o.KeepAlive, time.Minute)
	if o.KeepAlive > 65535*time.Second {
		return nil, fmt.Errorf("keep alive of %s exceeds the protocol's maximum of 65,535 s", o.KeepAlive)
	}
	o.Inbox = cmp.Or(o.Inbox, 256)
	o.ReceiveMaximum = cmp.Or(o.ReceiveMaximum, uint16(min(o.Inbox, 256)))
	o.MaxPacket = cmp.Or(o.MaxPacket, 16<<20)
	o.TopicAliasMaximum = cmp.Or(o.TopicAliasMaximum, 16)
	o.SendAliases = cmp.Or(o.SendAliases, 16)
	o.TopicAliasMaximum = min(max(o.TopicAliasMaximum, 0), maxAliases)
	o.SendAliases = min(max(o.SendAliases, 0), maxAliases)
	o.ConnectTimeout = cmp.Or(o.ConnectTimeout, 10*time.Second)
	o.AckTimeout = cmp.Or(o.AckTimeout, 10*time.Second)
	o.MinBackoff = cmp.Or(o.MinBackoff, 250*time.Millisecond)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, 30*time.Second)
	o.MaxBackoff = max(o.MaxBackoff, o.MinBackoff)
	o.QueueMessages = cmp.Or(o.QueueMessages, 10_000)
	o.QueueBytes = cmp.Or(o.QueueBytes, 64<<20)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return servers, nil
}

// warnOfMistakes logs options that are valid, but probably not what the program means.
func (o *Options) warnOfMistakes(log *slog.Logger, servers []dial.Target) {
	for _, s := range servers {
		if o.TLS != nil && (s.Scheme == "tcp" || s.Scheme == "ws") {
			log.Warn("the MQTT client ignores its TLS settings, because the server's URL does not use TLS",
				"server", s.String(), "hint", "write mqtts:// or wss:// to encrypt the connection")
		}
	}
	check := func(name string, d, shortest time.Duration) {
		// Other libraries take the number 0xFFFFFFFF for a session that never expires.
		if (d > 0 && d < shortest) || d == math.MaxUint32 {
			log.Warn("a duration of the MQTT client is very short", "option", name, "value", d,
				"hint", "a number without a unit counts nanoseconds: multiply it by time.Second")
		}
	}
	check("KeepAlive", o.KeepAlive, time.Second)
	check("SessionExpiry", o.SessionExpiry, time.Second)
	check("ConnectTimeout", o.ConnectTimeout, time.Millisecond)
	check("AckTimeout", o.AckTimeout, time.Millisecond)
	check("MinBackoff", o.MinBackoff, time.Millisecond)
	check("MaxBackoff", o.MaxBackoff, time.Millisecond)
}

// expiry returns the Session Expiry Interval.
func (o *Options) expiry() uint32 {
	switch s := o.SessionExpiry / time.Second; {
	case o.SessionExpiry < 0:
		return 0xFFFFFFFF
	case s == 0 && o.SessionExpiry > 0:
		return 1
	default:
		return uint32(min(s, 0xFFFFFFFE))
	}
}
