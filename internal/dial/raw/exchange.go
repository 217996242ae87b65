package raw

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// PacketID returns an unused packet identifier, as long as fewer than 65,535 are in use.
func (c *Conn) PacketID() uint16 {
	c.next++
	if c.next == 0 {
		c.next = 1
	}
	return c.next
}

// Subscribe subscribes to filters at QoS q, and returns the granted codes. It fails if the server refuses any filter; a
// lower QoS is not an error.
func (c *Conn) Subscribe(ctx context.Context, q packet.QoS, filters ...string) ([]packet.Reason, error) {
	var s packet.Subscribe
	for _, f := range filters {
		s.Filters = append(s.Filters, packet.Subscription{Filter: f, Options: packet.SubOptions(q)})
	}
	return c.SubscribeAs(ctx, s)
}

// SubscribeAs sends the given SUBSCRIBE packet and returns the granted codes. It returns a *RefusedError if the server
// refuses any filter.
func (c *Conn) SubscribeAs(ctx context.Context, s packet.Subscribe) ([]packet.Reason, error) {
	a, err := c.TrySubscribe(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, code := range a.Codes {
		if code.Failed() {
			return nil, &RefusedError{Packet: packet.SUBACK, Code: code, Reason: a.ReasonString}
		}
	}
	return a.Codes, nil
}

// TrySubscribe subscribes and returns the SUBACK, which contains a code for each filter [MQTT-3.8.4-6].
func (c *Conn) TrySubscribe(ctx context.Context, s packet.Subscribe) (*packet.Suback, error) {
	s.ID = c.PacketID()
	p, err := c.request(ctx, &s, packet.SUBACK)
	if err != nil {
		return nil, err
	}
	a := p.(*packet.Suback)
	if a.ID != s.ID {
		return nil, fault("the SUBACK has packet identifier %d instead of %d", a.ID, s.ID) // [MQTT-3.8.4-2]
	}
	if len(a.Codes) != len(s.Filters) {
		return nil, fault("the SUBACK has %d codes for %d filters", len(a.Codes), len(s.Filters))
	}
	return a, nil
}

// Unsubscribe ends subscriptions and returns the reason codes, which exist since MQTT 5.0.
func (c *Conn) Unsubscribe(ctx context.Context, filters ...string) ([]packet.Reason, error) {
	u := packet.Unsubscribe{ID: c.PacketID(), Filters: filters}
	p, err := c.request(ctx, &u, packet.UNSUBACK)
	if err != nil {
		return nil, err
	}
	a := p.(*packet.Unsuback)
	switch {
	case a.ID != u.ID: // [MQTT-3.10.4-5]
		return nil, fault("the UNSUBACK has packet identifier %d instead of %d", a.ID, u.ID)
	case c.Version >= packet.V5 && len(a.Codes) != len(filters):
		return nil, fault("the UNSUBACK has %d codes for %d filters", len(a.Codes), len(filters))
	}
	return a.Codes, nil
}

// Publish sends a message and completes its handshake. It returns an error if the server refuses the message.
func (c *Conn) Publish(ctx context.Context, m *packet.Message) error {
	code, reason, err := c.TryPublish(ctx, m)
	if code.Failed() {
		return &RefusedError{Packet: firstAck(m.QoS), Code: code, Reason: reason}
	}
	return err
}

// TryPublish sends a message, completes its handshake, and returns the server's reason code and reason string. A
// refusal is not treated as an error.
func (c *Conn) TryPublish(ctx context.Context, m *packet.Message) (code packet.Reason, reason string, err error) {
	id, err := c.SendPublish(ctx, m)
	if err != nil || m.QoS == 0 {
		return 0, "", err
	}
	code, reason, err = c.Complete(ctx, m.QoS, id)
	if err == nil && m.Retain && len(m.Payload) == 0 {
		delete(c.client.retained, m.Topic)
	}
	return code, reason, err
}

// SendPublish sends a PUBLISH without waiting for an answer.
func (c *Conn) SendPublish(ctx context.Context, m *packet.Message) (id uint16, err error) {
	if m.QoS > 0 {
		id = c.PacketID()
	}
	b, err := c.Encode(m, packet.PublishOpts{ID: id})
	if err != nil {
		return 0, err
	}
	return id, c.Write(ctx, b)
}

// Encode encodes a PUBLISH. It remembers topics of retained messages for Cleanup.
func (c *Conn) Encode(m *packet.Message, o packet.PublishOpts) ([]byte, error) {
	if m.Retain && len(m.Payload) > 0 {
		c.client.noteRetained(m.Topic)
	}
	p, err := packet.NewPublish(m, 0)
	if err != nil {
		return nil, fmt.Errorf("create the message: %w", err)
	}
	o.QoS = m.QoS
	o.Retain = m.Retain
	o.Expiry = m.Expiry
	return packet.AppendPublish(nil, p, c.Version, o), nil
}

// firstAck returns the type of the answer to a PUBLISH with QoS 1 or 2.
func firstAck(q packet.QoS) packet.Type {
	if q == packet.ExactlyOnce {
		return packet.PUBREC
	}
	return packet.PUBACK
}

func (c *Conn) sendAck(ctx context.Context, t packet.Type, id uint16) error {
	return c.Write(ctx, packet.AppendAck(nil, t, c.Version, id, packet.Success))
}

// Complete completes the handshake of a sent PUBLISH.
func (c *Conn) Complete(ctx context.Context, q packet.QoS, id uint16) (code packet.Reason, reason string, err error) {
	a, err := c.AwaitAck(ctx, firstAck(q), id)
	if err == nil && q == packet.ExactlyOnce && !a.Code.Failed() {
		err = c.Release(ctx, id)
	}
	if err != nil {
		return 0, "", err
	}
	return a.Code, a.ReasonString, nil
}

// CompleteAll completes the handshakes of several messages in parallel.
func (c *Conn) CompleteAll(ctx context.Context, q packet.QoS, ids []uint16) error {
	for _, id := range ids {
		a, err := c.AwaitAck(ctx, firstAck(q), id)
		if err != nil {
			return err
		}
		if a.Code.Failed() {
			return &RefusedError{Packet: a.Kind, Code: a.Code, Reason: a.ReasonString}
		}
		if q == packet.ExactlyOnce {
			if err := c.sendAck(ctx, packet.PUBREL, id); err != nil {
				return err
			}
		}
	}
	if q < packet.ExactlyOnce {
		return nil
	}
	for _, id := range ids {
		if _, err := c.AwaitAck(ctx, packet.PUBCOMP, id); err != nil {
			return err
		}
	}
	return nil
}

// Collect receives and acknowledges n messages. QoS 2 handshakes may be incomplete when it returns.
func (c *Conn) Collect(ctx context.Context, n int) (all []*packet.Publish, err error) {
	if n == 0 {
		return nil, nil
	}
	err = c.Each(ctx, func(m *packet.Publish) bool {
		all = append(all, m)
		return len(all) < n
	})
	return all, err
}

// Each receives and acknowledges messages until f returns false.
func (c *Conn) Each(ctx context.Context, f func(*packet.Publish) (more bool)) error {
	for more := true; more; {
		p, err := c.Await(ctx, "a message", func(p packet.Packet) bool {
			a, ok := p.(*packet.Ack)
			return p.Type() == packet.PUBLISH || (ok && a.Kind == packet.PUBREL)
		})
		if err != nil {
			return err
		}
		switch p := p.(type) {
		case *packet.Ack:
			delete(c.Unreleased, p.ID)
			err = c.sendAck(ctx, packet.PUBCOMP, p.ID)
		case *packet.Publish:
			again := false
			if p.QoS() == packet.ExactlyOnce && c.Unreleased != nil {
				again = c.Unreleased[p.ID]
				c.Unreleased[p.ID] = true
			}
			more = again || f(p)
			if p.QoS() > 0 {
				err = c.sendAck(ctx, firstAck(p.QoS()), p.ID)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Release performs the second half of a QoS 2 handshake.
func (c *Conn) Release(ctx context.Context, id uint16) error {
	if err := c.sendAck(ctx, packet.PUBREL, id); err != nil {
		return err
	}
	_, err := c.AwaitAck(ctx, packet.PUBCOMP, id)
	return err
}

// AwaitAck waits for an acknowledgement.
func (c *Conn) AwaitAck(ctx context.Context, t packet.Type, id uint16) (*packet.Ack, error) {
	p, err := c.Await(ctx, t.String(), func(p packet.Packet) bool {
		a, ok := p.(*packet.Ack)
		return ok && a.Kind == t && a.ID == id
	})
	if err != nil {
		return nil, err
	}
	return p.(*packet.Ack), nil
}

// NextMessage returns the next message without acknowledging it.
func (c *Conn) NextMessage(ctx context.Context) (*packet.Publish, error) {
	p, err := c.Await(ctx, "a message", func(p packet.Packet) bool { return p.Type() == packet.PUBLISH })
	if err != nil {
		return nil, err
	}
	return p.(*packet.Publish), nil
}

// Acknowledge acknowledges a message and completes its handshake.
func (c *Conn) Acknowledge(ctx context.Context, m *packet.Publish) error {
	switch m.QoS() {
	case packet.AtLeastOnce:
		return c.sendAck(ctx, packet.PUBACK, m.ID)
	case packet.ExactlyOnce:
		if err := c.sendAck(ctx, packet.PUBREC, m.ID); err != nil {
			return err
		}
		if _, err := c.AwaitAck(ctx, packet.PUBREL, m.ID); err != nil {
			return err
		}
		return c.sendAck(ctx, packet.PUBCOMP, m.ID)
	}
	return nil
}

// Receive returns the next message and acknowledges it.
func (c *Conn) Receive(ctx context.Context) (*packet.Publish, error) {
	m, err := c.NextMessage(ctx)
	if err != nil {
		return nil, err
	}
	return m, c.Acknowledge(ctx, m)
}

// Expect receives the next message, and returns an error unless it has the given payload.
func (c *Conn) Expect(ctx context.Context, payload string) (*packet.Publish, error) {
	m, err := c.Receive(ctx)
	what := fmt.Sprintf("the message %q", payload)
	if end, ok := errors.AsType[*EndError](err); ok {
		end.Expected = what
	} else if f, ok := errors.AsType[*FaultError](err); ok && f.Late && m == nil {
		return nil, late(what, c.Timeout)
	}
	if err != nil {
		return nil, err
	}
	if got := string(m.Payload()); got != payload {
		return nil, fault("received the message %.40q on %.80q instead of %q", got, m.Topic(), payload)
	}
	return m, nil
}

// ExpectSilence returns an error if a message arrives within Client.Quiet. The string argument says why none is
// expected, for use in the error message.
func (c *Conn) ExpectSilence(ctx context.Context, what string) error {
	m, err := c.stray(ctx)
	if m != nil {
		return fault("%s: received %.40q on %.80q", what, m.Payload(), m.Topic())
	}
	return err
}

// Drain receives and acknowledges messages until none arrives within Client.Quiet.
func (c *Conn) Drain(ctx context.Context) (all []*packet.Publish, err error) {
	for {
		m, err := c.stray(ctx)
		if m == nil {
			return all, err
		}
		if len(all) == maxBuffered {
			return nil, fmt.Errorf("more than %d messages received", maxBuffered)
		}
		all = append(all, m)
		if err := c.Acknowledge(ctx, m); err != nil {
			return nil, err
		}
	}
}

// stray returns the next buffered or received message, or nil if none arrives within Client.Quiet. It discards other
// packets.
func (c *Conn) stray(ctx context.Context) (*packet.Publish, error) {
	quiet, cancel := context.WithTimeout(ctx, c.client.Quiet)
	defer cancel()
	for {
		var p packet.Packet
		var err error
		if len(c.buffered) > 0 {
			p = c.buffered[0].p
			c.At = c.buffered[0].at
			c.buffered = c.buffered[1:]
		} else if p, err = c.NextPacket(quiet); err == errLate {
			return nil, ctx.Err()
		}
		if m, ok := p.(*packet.Publish); ok || err != nil {
			return m, err
		}
	}
}

// Close sends DISCONNECT and closes the connection. It does nothing if the connection is already closed.
func (c *Conn) Close(ctx context.Context) {
	if c.closed {
		return
	}
	// Do not wait long for a server that has stopped reading.
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = c.DisconnectWith(brief, &packet.Disconnect{})
}

// DisconnectWith sends d and closes the connection.
func (c *Conn) DisconnectWith(ctx context.Context, d *packet.Disconnect) error {
	err := c.Send(ctx, d)
	c.Abort()
	return err
}

// Abort closes the connection without DISCONNECT.
func (c *Conn) Abort() {
	if c.closed {
		return
	}
	c.closed = true
	c.client.Trace.noteEnd(c, true)
	close(c.aborted)
	_ = c.nc.Close() // an error would change nothing
	<-c.ended
}
