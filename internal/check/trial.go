package check

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// trial is the state of a running check. It must not be used concurrently.
type trial struct {
	*env
	name   string
	detail string
	values map[string]any
	began  time.Time
	*raw.Client
}

func (e *env) trial(r row) *trial {
	began := time.Now()
	return &trial{env: e, name: r.name, began: began, Client: &raw.Client{
		Server: e.o.Server, Net: e.o.Net, ConnectTimeout: e.o.ConnectTimeout,
		Version: e.version, Username: e.o.Username, Password: e.o.Password, NewID: e.id,
		Timeout: e.o.Patience, Quiet: e.o.Quiet, MaxPacket: e.o.MaxPayload + 128<<10,
		MaxQoS: e.qos(2), NoRetain: e.canRetain() != nil, Trace: raw.Trace{Began: began},
	}}
}

// setDetail sets the detail of the finding.
func (t *trial) setDetail(format string, args ...any) { t.detail = fmt.Sprintf(format, args...) }

// also appends to the detail.
func (t *trial) also(format string, args ...any) {
	if t.detail != "" {
		t.detail += "; "
	}
	t.detail += fmt.Sprintf(format, args...)
}

// value sets a value of the finding.
func (t *trial) value(name string, v any) {
	if t.values == nil {
		t.values = map[string]any{}
	}
	t.values[name] = v
}

// topic returns a topic or filter that only this check uses.
func (t *trial) topic(name string) string { return t.prefix + t.name + "/" + name }

// id returns a unique client identifier that every server must accept [MQTT-3.1.3-5]: at most 23 letters and
// digits, unless IDPrefix is set.
func (e *env) id() string { return fmt.Sprintf("%s%s%d", e.o.IDPrefix, e.nonce, e.ids.Add(1)) }

// v5 skips the check before MQTT 5.0.
func (t *trial) v5() error {
	if t.version < packet.V5 {
		return skipped("MQTT 5.0 only")
	}
	return nil
}

// qos returns q, or the server's Maximum QoS if it is lower.
func (e *env) qos(q packet.QoS) packet.QoS {
	if most := e.connack.MaxQoS; most != nil {
		return min(q, *most)
	}
	return q
}

// clean connects with a new session that ends with the connection.
func (t *trial) clean(ctx context.Context) (*raw.Conn, error) {
	return t.Connect(ctx, packet.Connect{CleanStart: true})
}

// two returns a publisher and a subscriber.
func (t *trial) two(ctx context.Context, q packet.QoS, filter string) (pub, sub *raw.Conn, err error) {
	if sub, err = t.clean(ctx); err != nil {
		return nil, nil, err
	}
	if _, err = sub.Subscribe(ctx, q, filter); err != nil {
		return nil, nil, err
	}
	pub, err = t.clean(ctx)
	return pub, sub, err
}

// durable returns a CONNECT for a session that outlives its connection.
func (t *trial) durable(id string) packet.Connect {
	return packet.Connect{ClientID: id, SessionExpiry: sessionExpiry}
}

// sessionExpiry is the lifetime in seconds of sessions that cannot be removed.
const sessionExpiry = 300

// keep creates a durable session, which must be new.
func (t *trial) keep(ctx context.Context, id string) (*raw.Conn, error) {
	c, err := t.Connect(ctx, t.durable(id))
	if err != nil {
		return nil, err
	}
	switch {
	case c.Connack.SessionPresent:
		return nil, broken("a session is present for a client identifier that was never used")
	case c.Connack.SessionExpiry != nil && *c.Connack.SessionExpiry == 0:
		return nil, absent("no session outlives its connection: CONNACK has Session Expiry Interval 0")
	}
	return c, nil
}

// leave disconnects, and waits until the server has closed the connection, too.
func (t *trial) leave(ctx context.Context, c *raw.Conn) {
	if c.Send(ctx, &packet.Disconnect{}) == nil {
		for {
			if _, err := c.NextPacket(ctx); err != nil {
				break // it is closed, or the server does not close it in time
			}
		}
	}
	c.Abort()
}

// resume reconnects to a session, which must exist.
func (t *trial) resume(ctx context.Context, id string) (*raw.Conn, error) {
	c, err := t.Connect(ctx, t.durable(id))
	if err != nil {
		return nil, err
	}
	if !c.Connack.SessionPresent && c.Version > packet.V31 { // 3.1 has no Session Present flag
		return nil, broken("no session present after coming back")
	}
	return c, nil
}
