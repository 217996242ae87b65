//lint:file-ignore SA1019 Deprecated names must keep working.

package released

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestClientAPI compiles a use of each exported name.
func TestClientAPI(*testing.T) {
	var _ func(ctx context.Context, server string, o client.Options) (*client.Client, error) = client.Dial
	var _ error = client.ErrClosed
	var _ error = client.ErrDropped
	var _ error = client.ErrExpired
	var _ error = client.ErrFileInUse
	var _ error = client.ErrInboxFull
	var _ error = client.ErrKeepAlive
	var _ error = client.ErrNotConnected
	var _ error = client.ErrQueueFull
	var _ error = client.ErrSessionLost
	var _ error = client.ErrTooLong
	var _ error = client.ErrUndeliverable
	var _ error = client.ErrUnsupported
	var _ func(filter string, qos packet.QoS) client.Subscription = client.Filter
	var _ func(err error) string = client.Hint
	var _ func(f client.TLSFiles) (*tls.Config, error) = client.LoadTLS
	var _ func(o client.Options) (*client.Client, error) = client.New
	var _ func(dir string, o client.FileOptions) (*client.File, error) = client.OpenFile
	var _ func(topic string) string = client.ResponseTopicV3
	var _ func(username string, password []byte) client.Authenticator = client.SCRAM
	var _ func(get func(ctx context.Context) (string, error)) client.Authenticator = client.Token
	var _ client.Authenticator = interface {
		Continue(ctx context.Context, data []byte) (answer []byte, err error)
		Finish(ctx context.Context, data []byte) error
		Method() string
		Start(ctx context.Context) (data []byte, err error)
	}(nil)
	var _ interface {
		Continue(ctx context.Context, data []byte) (answer []byte, err error)
		Finish(ctx context.Context, data []byte) error
		Method() string
		Start(ctx context.Context) (data []byte, err error)
	} = client.Authenticator(nil)
	_ = func(x *client.Client) {
		var _ func() error = x.Close
		var _ func(ctx context.Context) error = x.Connect
		var _ func(ctx context.Context) error = x.Disconnect
		var _ func(ctx context.Context, d *packet.Disconnect) error = x.DisconnectWith
		var _ func() <-chan struct{} = x.Done
		var _ func() error = x.Err
		var _ func(ctx context.Context) error = x.Flush
		var _ func(ctx context.Context, m *client.Message) (client.Receipt, error) = x.Publish
		var _ func(ctx context.Context, m *client.Message, done func(client.Receipt, error)) error = x.PublishAsync
		var _ func(ctx context.Context) error = x.Reauthenticate
		var _ func(ctx context.Context, m *client.Message) (*client.Received, error) = x.Request
		var _ func(ctx context.Context, filter client.Subscription, f func(*client.Received) *client.Message) error = x.Respond
		var _ func() (s client.Session, ok bool) = x.Session
		var _ func() client.ConnState = x.State
		var _ func() client.Stats = x.Stats
		var _ func(ctx context.Context, h client.Handler, subs ...client.Subscription) ([]packet.Reason, error) = x.Subscribe
		var _ func(ctx context.Context, h client.Handler, subs ...client.Subscription) ([]*client.Message, error) = x.SubscribeRetained
		var _ func(ctx context.Context, filters ...string) error = x.Unsubscribe
	}
	var _ = client.ConnState(*new(uint8))
	var _ client.ConnState
	_ = func(x *client.DialError) {
		var _ client.Phase = x.Phase
		var _ string = x.Address
		var _ error = x.Err
		var _ func() string = x.Error
		var _ func() bool = x.Timeout
		var _ func() error = x.Unwrap
	}
	var _ client.Encryption = interface {
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
	}(nil)
	var _ interface {
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
	} = client.Encryption(nil)
	_ = func(x *client.File) {
		var _ func() error = x.Close
		var _ func(records []client.Record) error = x.Commit
		var _ func() int64 = x.Cut
		var _ func() (client.State, error) = x.Load
	}
	_ = func(x *client.FileDamageError) {
		var _ string = x.File
		var _ int64 = x.Offset
		var _ string = x.Reason
		var _ func() string = x.Error
		var _ func() string = x.Hint
	}
	_ = func(x *client.FileFormatError) {
		var _ string = x.File
		var _ uint32 = x.Version
		var _ func() string = x.Error
		var _ func() string = x.Hint
	}
	_ = func(x *client.FileOptions) {
		var _ bool = x.NoSync
	}
	var _ = client.Handler(*new(func(*client.Received)))
	var _ client.Handler
	_ = func(x *client.Kept) {
		var _ uint64 = x.Seq
		var _ uint16 = x.ID
		var _ bool = x.Released
		var _ []byte = x.Packet
		var _ uint32 = x.At
	}
	_ = func(x *client.Message) {
		var _ string = x.Topic
		var _ []byte = x.Payload
		var _ packet.QoS = x.QoS
		var _ bool = x.Retain
		var _ byte = x.PayloadFormat
		var _ uint32 = x.Expiry
		var _ bool = x.HasExpiry
		var _ string = x.ContentType
		var _ string = x.ResponseTopic
		var _ []byte = x.Correlation
		var _ []packet.UserProperty = x.User
		var _ func() error = x.Check
	}
	_ = func(x *client.Options) {
		var _ []string = x.Servers
		var _ packet.Version = x.Version
		var _ string = x.ClientID
		var _ bool = x.CleanStart
		var _ time.Duration = x.SessionExpiry
		var _ time.Duration = x.KeepAlive
		var _ string = x.Username
		var _ []byte = x.Password
		var _ func(ctx context.Context) (username string, password []byte, err error) = x.Credentials
		var _ client.Authenticator = x.Auth
		var _ *packet.Will = x.Will
		var _ []packet.UserProperty = x.User
		var _ []packet.UserProperty = x.SubscribeUser
		var _ []packet.UserProperty = x.UnsubscribeUser
		var _ int = x.MaxFilters
		var _ uint16 = x.ReceiveMaximum
		var _ uint16 = x.MaxInflight
		var _ uint32 = x.MaxPacket
		var _ int = x.TopicAliasMaximum
		var _ int = x.SendAliases
		var _ *tls.Config = x.TLS
		var _ func(ctx context.Context, network string, address string) (net.Conn, error) = x.Dial
		var _ http.Header = x.Header
		var _ string = x.Network
		var _ time.Duration = x.ConnectTimeout
		var _ time.Duration = x.AckTimeout
		var _ bool = x.NoReconnect
		var _ bool = x.RetryConnect
		var _ time.Duration = x.MinBackoff
		var _ time.Duration = x.MaxBackoff
		var _ func(client.StateEvent) = x.OnState
		var _ int = x.QueueMessages
		var _ int = x.QueueBytes
		var _ client.QueueFull = x.QueueFull
		var _ bool = x.QueueQoS0
		var _ client.Store = x.Store
		var _ int = x.Inbox
		var _ bool = x.ManualAck
		var _ bool = x.Inline
		var _ bool = x.Lend
		var _ client.Handler = x.OnMessage
		var _ client.Encryption = x.Encryption
		var _ func(*client.Received, error) = x.OnUndecryptable
		var _ client.Trace = x.Trace
		var _ *slog.Logger = x.Log
	}
	_ = func(x *client.PacketEvent) {
		var _ bool = x.Sent
		var _ time.Time = x.At
		var _ []byte = x.Bytes
		var _ packet.Version = x.Version
	}
	var _ = client.Phase(*new(uint8))
	_ = func(x *client.Phase) {
		var _ func() string = x.String
	}
	_ = func(x *client.PhaseEvent) {
		var _ client.Phase = x.Phase
		var _ time.Time = x.Begin
		var _ time.Time = x.End
		var _ string = x.Address
		var _ error = x.Err
		var _ *tls.ConnectionState = x.State
	}
	var _ = client.QueueFull(*new(uint8))
	var _ client.QueueFull
	_ = func(x *client.ReasonError) {
		var _ packet.Type = x.Packet
		var _ packet.Reason = x.Code
		var _ string = x.Reason
		var _ string = x.Server
		var _ func() string = x.Error
		var _ func() bool = x.Permanent
	}
	_ = func(x *client.Receipt) {
		var _ packet.Reason = x.Code
		var _ string = x.Reason
		var _ uint16 = x.PacketID
	}
	_ = func(x *client.Received) {
		var _ client.Message = x.Message
		var _ bool = x.Dup
		var _ uint16 = x.PacketID
		var _ []uint32 = x.SubscriptionIDs
		var _ time.Time = x.At
		var _ func() = x.Ack
		var _ func() error = x.Check
	}
	_ = func(x *client.Record) {
		var _ client.RecordKind = x.Kind
		var _ uint16 = x.ID
		var _ uint32 = x.At
		var _ uint64 = x.Seq
		var _ []byte = x.Packet
		var _ string = x.ClientID
	}
	var _ = client.RecordKind(*new(uint8))
	var _ client.RecordKind
	var _ client.ReplayMemory = interface {
		Done(topic string, payload []byte, retained bool)
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Remember(file string) (io.Closer, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
	}(nil)
	var _ interface {
		Done(topic string, payload []byte, retained bool)
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Remember(file string) (io.Closer, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
	} = client.ReplayMemory(nil)
	_ = func(x *client.Session) {
		var _ string = x.Server
		var _ packet.Version = x.Version
		var _ string = x.ClientID
		var _ packet.Connack = x.Connack
		var _ *tls.ConnectionState = x.TLS
		var _ net.Addr = x.Local
		var _ net.Addr = x.Remote
	}
	_ = func(x *client.State) {
		var _ string = x.ClientID
		var _ uint64 = x.Next
		var _ []client.Kept = x.Out
		var _ []uint16 = x.In
		var _ func(r client.Record) = x.Apply
	}
	_ = func(x *client.StateEvent) {
		var _ client.ConnState = x.State
		var _ time.Time = x.At
		var _ string = x.Server
		var _ error = x.Err
		var _ int = x.Attempt
		var _ time.Duration = x.Retry
		var _ bool = x.SessionPresent
	}
	_ = func(x *client.Stats) {
		var _ uint64 = x.Connects
		var _ uint64 = x.Sent
		var _ uint64 = x.Arrived
		var _ uint64 = x.PacketsIn
		var _ uint64 = x.PacketsOut
		var _ uint64 = x.BytesIn
		var _ uint64 = x.BytesOut
		var _ uint64 = x.Acknowledged
		var _ uint64 = x.Resent
		var _ uint64 = x.Duplicates
		var _ uint64 = x.Unwanted
		var _ uint64 = x.Undecryptable
		var _ uint64 = x.Dropped
		var _ int = x.Queued
		var _ int = x.Inflight
		var _ int = x.Unhandled
		var _ int = x.Unclaimed
	}
	_ = func(x *client.StatusError) {
		var _ int = x.Code
		var _ string = x.Location
		var _ string = x.Text
		var _ func() string = x.Error
		var _ func() error = x.Unwrap
	}
	var _ client.Store = interface {
		Close() error
		Commit([]client.Record) error
		Load() (client.State, error)
	}(nil)
	var _ interface {
		Close() error
		Commit([]client.Record) error
		Load() (client.State, error)
	} = client.Store(nil)
	_ = func(x *client.SubscribeError) {
		var _ packet.Type = x.Packet
		var _ []string = x.Filters
		var _ []packet.Reason = x.Codes
		var _ string = x.Reason
		var _ func() string = x.Error
	}
	_ = func(x *client.Subscription) {
		var _ string = x.Filter
		var _ packet.QoS = x.QoS
		var _ bool = x.NoLocal
		var _ bool = x.RetainAsPublished
		var _ byte = x.RetainHandling
		var _ uint32 = x.ID
	}
	_ = func(x *client.TLSFiles) {
		var _ []string = x.CAs
		var _ string = x.Cert
		var _ string = x.Key
		var _ string = x.PKCS12
		var _ string = x.Password
		var _ string = x.ServerName
		var _ []string = x.ALPN
		var _ bool = x.Insecure
		var _ bool = x.AnyName
		var _ string = x.Ciphers
		var _ string = x.MinVersion
		var _ string = x.MaxVersion
	}
	_ = func(x *client.Trace) {
		var _ func(client.PacketEvent) = x.Packet
		var _ func(client.PhaseEvent) = x.Phase
	}
	var _ client.WillChecker = interface {
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
		WillOutdated(topic string, sealed []byte) bool
	}(nil)
	var _ interface {
		Open(topic string, payload []byte, retained bool) ([]byte, error)
		Seal(topic string, payload []byte) ([]byte, error)
		SealWill(topic string, payload []byte) ([]byte, error)
		WillOutdated(topic string, sealed []byte) bool
	} = client.WillChecker(nil)
}

func TestConstantsOfClient(t *testing.T) {
	for _, x := range []struct {
		name      string
		got, want any
	}{
		{"client.Closed", client.Closed, client.ConnState(4)},
		{"client.Connected", client.Connected, client.ConnState(2)},
		{"client.Connecting", client.Connecting, client.ConnState(1)},
		{"client.DropOldest", client.DropOldest, client.QueueFull(2)},
		{"client.Idle", client.Idle, client.ConnState(0)},
		{"client.PhaseDNS", client.PhaseDNS, client.Phase(1)},
		{"client.PhaseTCP", client.PhaseTCP, client.Phase(2)},
		{"client.PhaseTLS", client.PhaseTLS, client.Phase(3)},
		{"client.PhaseWebSocket", client.PhaseWebSocket, client.Phase(4)},
		{"client.RecordDone", client.RecordDone, client.RecordKind(4)},
		{"client.RecordForgotten", client.RecordForgotten, client.RecordKind(6)},
		{"client.RecordMessage", client.RecordMessage, client.RecordKind(1)},
		{"client.RecordReceived", client.RecordReceived, client.RecordKind(5)},
		{"client.RecordReleased", client.RecordReleased, client.RecordKind(3)},
		{"client.RecordSent", client.RecordSent, client.RecordKind(2)},
		{"client.RecordSession", client.RecordSession, client.RecordKind(7)},
		{"client.Refuse", client.Refuse, client.QueueFull(1)},
		{"client.Wait", client.Wait, client.QueueFull(0)},
		{"client.Waiting", client.Waiting, client.ConnState(3)},
	} {
		if x.got != x.want {
			t.Errorf("%s is %v, and was %v", x.name, x.got, x.want)
		}
	}
}
