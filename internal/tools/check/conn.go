package check

import (
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// conn is an MQTT connection used by a check. It wraps raw.Conn so that checks need no error handling: a method that
// fails records its error in the trial, and all later calls do nothing.
type conn struct {
	t   *trial
	raw *raw.Conn // only a step may send or receive with it
}

// open makes a network connection without sending a CONNECT.
func (t *trial) open(v packet.Version) *conn {
	return &conn{t, fetch(t, func() (*raw.Conn, error) { return t.client.Open(t.ctx, v) })}
}

// connect opens a connection and sends k. The step fails unless the server accepts it.
func (t *trial) connect(k packet.Connect) *conn {
	return &conn{t, fetch(t, func() (*raw.Conn, error) { return t.client.Connect(t.ctx, k) })}
}

// tryConnect opens a connection and sends the CONNECT packet k. Unlike connect, it does not fill in an empty client
// identifier, and a refusal does not fail the check. The caller must inspect the CONNACK.
func (t *trial) tryConnect(k packet.Connect) *conn {
	return &conn{t, fetch(t, func() (*raw.Conn, error) { return t.client.TryConnect(t.ctx, k) })}
}

// clean connects with a new session that ends with the connection.
func (t *trial) clean() *conn { return t.connect(packet.Connect{CleanStart: true}) }

// subscriber returns a clean connection with one subscription.
func (t *trial) subscriber(q packet.QoS, filter string) *conn {
	c := t.clean()
	c.subscribe(q, filter)
	return c
}

// pubSubPair connects a publisher, and a subscriber to filter.
func (t *trial) pubSubPair(q packet.QoS, filter string) (pub, sub *conn) {
	sub = t.subscriber(q, filter)
	return t.clean(), sub
}

func (c *conn) write(b []byte) {
	c.t.step(func() error { return c.raw.Write(c.t.ctx, b) })
}

func (c *conn) send(p packet.Packet) {
	c.t.step(func() error { return c.raw.Send(c.t.ctx, p) })
}

func (c *conn) ping() {
	c.t.step(func() error { return c.raw.Ping(c.t.ctx) })
}

func (c *conn) subscribe(q packet.QoS, filter string) (granted packet.QoS) {
	return c.subscribeAs(packet.SubOptions(q), filter, 0)
}

// subscribeAs subscribes with options, and with a subscription identifier unless id is 0.
func (c *conn) subscribeAs(o packet.SubOptions, filter string, id uint32) (granted packet.QoS) {
	c.t.step(func() error {
		codes, err := c.raw.SubscribeAs(c.t.ctx, packet.Subscribe{SubID: id, Filters: []packet.Subscription{{Filter: filter, Options: o}}})
		if err == nil {
			granted = packet.QoS(codes[0])
		}
		return err
	})
	return granted
}

func message(q packet.QoS, topic, payload string) *packet.Message {
	return &packet.Message{Topic: topic, Payload: []byte(payload), QoS: q}
}

// publish sends m and completes the QoS handshake. The step fails unless the server accepts the message.
func (c *conn) publish(m *packet.Message) {
	c.t.step(func() error { return c.raw.Publish(c.t.ctx, m) })
}

// tryPublish sends m, completes the QoS handshake, and returns the server's reason code.
func (c *conn) tryPublish(m *packet.Message) (code packet.Reason) {
	c.t.step(func() (err error) {
		code, _, err = c.raw.TryPublish(c.t.ctx, m)
		return err
	})
	return code
}

// sendPublish sends m without waiting for an answer, and returns the packet identifier. For QoS 1 and 2 it allocates an
// identifier if o.ID is 0.
func (c *conn) sendPublish(m *packet.Message, o packet.PublishOpts) uint16 {
	if o.ID == 0 && m.QoS > 0 {
		o.ID = c.raw.PacketID()
	}
	c.t.step(func() error {
		b, err := c.raw.Encode(m, o)
		if err != nil {
			return err
		}
		return c.raw.Write(c.t.ctx, b)
	})
	return o.ID
}

// complete completes the handshakes of messages that were sent, and requires that the server accepts them.
func (c *conn) complete(q packet.QoS, ids ...uint16) {
	if q > 0 {
		c.t.step(func() error { return c.raw.CompleteAll(c.t.ctx, q, ids) })
	}
}

func (c *conn) awaitAck(kind packet.Type, id uint16) *packet.Ack {
	return fetch(c.t, func() (*packet.Ack, error) { return c.raw.AwaitAck(c.t.ctx, kind, id) })
}

func (c *conn) release(id uint16) {
	c.t.step(func() error { return c.raw.Release(c.t.ctx, id) })
}

// fetchMessage calls f, unless the check has already ended, and returns the message from f. Once the check has ended,
// it returns a dummy message instead. A zero packet.Publish would not do, because its methods are not safe to call.
func (t *trial) fetchMessage(f func() (*packet.Publish, error)) *packet.Publish {
	m := fetch(t, f)
	if !t.ok() {
		m, _ = packet.NewPublish(&packet.Message{Topic: "none"}, 0) // it is valid
	}
	return m
}

// nextMessage waits for the next message and returns it without acknowledging it.
func (c *conn) nextMessage() *packet.Publish {
	return c.t.fetchMessage(func() (*packet.Publish, error) { return c.raw.NextMessage(c.t.ctx) })
}

func (c *conn) acknowledge(m *packet.Publish) {
	c.t.step(func() error { return c.raw.Acknowledge(c.t.ctx, m) })
}

func (c *conn) receive() *packet.Publish {
	return c.t.fetchMessage(func() (*packet.Publish, error) { return c.raw.Receive(c.t.ctx) })
}

func (c *conn) expect(payload string) *packet.Publish {
	return c.t.fetchMessage(func() (*packet.Publish, error) { return c.raw.Expect(c.t.ctx, payload) })
}

// expectSilence fails the check if a message arrives. The argument is the text to report in that case.
func (c *conn) expectSilence(otherwise string) {
	c.t.step(func() error { return c.raw.ExpectSilence(c.t.ctx, otherwise) })
}

// drain receives messages until the server is silent.
func (c *conn) drain() (all []*packet.Publish) {
	c.t.step(func() (err error) {
		all, err = c.raw.Drain(c.t.ctx)
		return err
	})
	return all
}

// awaitClose fails the check unless the server closes the connection. The parameter cause describes, for the report,
// what should have made the server close it.
func (c *conn) awaitClose(cause string) *raw.EndError {
	return fetch(c.t, func() (*raw.EndError, error) { return c.raw.AwaitClose(c.t.ctx, cause) })
}

// close closes the connection with a DISCONNECT.
func (c *conn) close() {
	if c.t.ok() {
		c.raw.Close(c.t.ctx)
	}
}

// abort closes the connection without a DISCONNECT.
func (c *conn) abort() {
	if c.t.ok() {
		c.raw.Abort()
	}
}

// leave sends the DISCONNECT packet d and gives the server time to close the connection. The wait keeps the check's
// next packet, on another connection, from being processed before d.
func (c *conn) leave(d *packet.Disconnect) {
	c.send(d)
	_ = c.t.try(func() { c.awaitClose("DISCONNECT") }) // the server does not have to close it
	c.abort()
}
