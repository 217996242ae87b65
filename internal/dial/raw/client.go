package raw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// Client makes the connections of one check or probe to a server. It remembers sessions and retained messages, and
// Cleanup removes them. It must not be used concurrently.
type Client struct {
	// Server is the address, and Net configures how to connect.
	Server dial.Target
	Net    dial.Options
	// ConnectTimeout limits connecting, without the MQTT handshake.
	ConnectTimeout time.Duration
	// Version, Username and Password are the defaults for CONNECT packets. A nil Password is omitted.
	Version  packet.Version
	Username string
	Password []byte
	// NewID generates a unique client identifier.
	NewID func() string
	// Timeout limits waiting for an answer. Quiet is how long to wait to be sure that nothing arrives.
	Timeout, Quiet time.Duration
	// MaxPacket is the maximum size of a received packet in bytes.
	MaxPacket int
	// MaxQoS is the maximum QoS that the server supports. NoRetain is set if it does not support retained messages.
	MaxQoS   packet.QoS
	NoRetain bool
	// ToleratesQuirks accepts the violations of the standard that package quirk knows.
	ToleratesQuirks bool
	// Trace records the packets.
	Trace Trace

	conns    []*Conn
	sessions map[string]packet.Version // client identifiers of sessions that outlive their connection
	retained map[string]bool           // topics with a retained message
}

// Connect connects with defaults for the missing fields of k. If the server refuses the connection, the error is a
// *RefusedError.
func (v *Client) Connect(ctx context.Context, k packet.Connect) (*Conn, error) {
	if k.ClientID == "" {
		k.ClientID = v.NewID()
	}
	c, err := v.TryConnect(ctx, k)
	if err != nil {
		return nil, err
	}
	return c, c.Accepted()
}

// TryConnect connects with the given client identifier, and leaves it to the caller to check the CONNACK.
func (v *Client) TryConnect(ctx context.Context, k packet.Connect) (*Conn, error) {
	c, err := v.Open(ctx, cmp.Or(k.Version, v.Version))
	if err != nil {
		return nil, err
	}
	return c, c.Handshake(ctx, k)
}

// Open makes a network connection without sending a CONNECT.
func (v *Client) Open(ctx context.Context, version packet.Version) (*Conn, error) {
	nc, err := v.Dial(ctx, v.Net)
	if err != nil {
		return nil, err
	}
	c := &Conn{
		client:  v,
		number:  len(v.conns) + 1,
		nc:      nc,
		Version: version,
		Timeout: v.Timeout,
		reads:   make(chan chunk, maxReads),
		ended:   make(chan struct{}),
		aborted: make(chan struct{}),
	}
	go c.listen() // ended by Abort or Cleanup
	v.conns = append(v.conns, c)
	return c, nil
}

// Dial makes a network connection, which the caller must close.
func (v *Client) Dial(ctx context.Context, o dial.Options) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, v.ConnectTimeout)
	defer cancel()
	return v.Server.Dial(ctx, o)
}

// Handshake sends the CONNECT with defaults for missing fields and reads the CONNACK.
func (c *Conn) Handshake(ctx context.Context, k packet.Connect) error {
	v := c.client
	k.Version = c.Version
	k.KeepAlive = cmp.Or(k.KeepAlive, 60)
	k.RequestProblemInfo = true
	if k.Username == "" && v.Username != "" {
		k.Username = v.Username
		k.HasUsername = true
	}
	if k.Password == nil && v.Password != nil {
		k.Password = v.Password
		k.HasPassword = true
	}
	if k.ClientID != "" && (k.SessionExpiry > 0 || (k.Version < packet.V5 && !k.CleanStart)) {
		if v.sessions == nil {
			v.sessions = map[string]packet.Version{}
		}
		v.sessions[k.ClientID] = k.Version
	}
	if k.Will != nil && k.Will.Retain {
		v.noteRetained(k.Will.Topic)
	}
	c.ID = k.ClientID
	if err := c.Send(ctx, &k); err != nil {
		return err
	}
	return c.ReadConnack(ctx)
}

// Accepted returns a *RefusedError unless the CONNACK reports success.
func (c *Conn) Accepted() error {
	if c.Connack.Code != packet.Success {
		return &RefusedError{Packet: packet.CONNACK, Code: c.Connack.Code, Reason: c.Connack.ReasonString}
	}
	return nil
}

// noteRetained remembers a topic that may have a retained message.
func (v *Client) noteRetained(topic string) {
	if v.NoRetain {
		return
	}
	if v.retained == nil {
		v.retained = map[string]bool{}
	}
	v.retained[topic] = true
}

// cleanupTimeout limits Cleanup.
const cleanupTimeout = 10 * time.Second

// Cleanup closes all connections and removes sessions and retained messages. It also works after ctx has ended.
func (v *Client) Cleanup(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if len(v.retained) > 0 {
		v.leaveAll(ctx)
	}
	for _, c := range v.conns {
		c.Close(ctx)
	}
	v.conns = nil
	var faults []error
	for _, id := range slices.Sorted(maps.Keys(v.sessions)) {
		c, err := v.Connect(ctx, packet.Connect{Version: v.sessions[id], ClientID: id, CleanStart: true})
		if err != nil {
			faults = append(faults, fmt.Errorf("remove the session %s: %w", id, err))
			continue
		}
		c.Close(ctx)
	}
	if len(v.retained) > 0 {
		faults = append(faults, v.clear(ctx))
	}
	for _, c := range v.conns {
		c.Close(ctx)
	}
	return errors.Join(faults...)
}

// clear removes retained messages.
func (v *Client) clear(ctx context.Context) error {
	c, err := v.Connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return fmt.Errorf("remove retained messages: %w", err)
	}
	for _, topic := range slices.Sorted(maps.Keys(v.retained)) {
		if err := c.Publish(ctx, &packet.Message{Topic: topic, Retain: true, QoS: min(1, v.MaxQoS)}); err != nil {
			return fmt.Errorf("remove the retained message of %s: %w", topic, err)
		}
	}
	// At QoS 0, only the answer to a PINGREQ shows that the server has processed the messages.
	return c.Ping(ctx)
}

// leaveAll sends DISCONNECT on all open connections, and waits up to a second for the server to close them. The wait
// lets the server finish processing earlier packets. Without it, Cleanup might try to remove a retained message before
// the server has stored that message.
func (v *Client) leaveAll(ctx context.Context) {
	brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	for _, c := range v.conns {
		if !c.closed && c.Send(brief, &packet.Disconnect{}) == nil {
			select {
			case <-c.ended:
			case <-brief.Done():
			}
			c.Abort()
		}
	}
}
