package client

import (
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	readFirst = 512      // initial size of the read buffer
	readLarge = 64 << 10 // maximum size, except for longer packets
	readIdle  = time.Second
)

// read reads packets until the connection ends, and returns the reason.
func (c *Client) read(conn *connection) error {
	buf := make([]byte, max(readFirst, len(conn.rest)))
	n := copy(buf, conn.rest)
	conn.rest = nil
	for {
		used, err := c.feed(conn, buf[:n])
		if err != nil {
			return c.rejectPacket(conn, err)
		}
		n = copy(buf, buf[used:n])
		switch {
		case n == len(buf): // the packet is longer than the buffer, but within MaxPacket
			buf = append(buf, make([]byte, len(buf))...)
		case n == 0 && len(buf) > readLarge:
			buf = make([]byte, readLarge)
		}
		before := c.lastRead.Load()
		k, err := conn.Read(buf[n:])
		now := c.since()
		c.lastRead.Store(now)
		n += k
		switch {
		case n == len(buf) && len(buf) < readLarge:
			buf = append(buf, make([]byte, len(buf))...)
		case n < readFirst && len(buf) > readFirst && now-before > int64(readIdle): // little traffic: use a small buffer again
			buf = append(make([]byte, 0, readFirst), buf[:n]...)[:readFirst]
			conn.inline = nil
			conn.lent = nil
		}
		if err != nil && k == 0 {
			if cause := conn.cause.Load(); cause != nil {
				return *cause
			}
			if errors.Is(err, io.EOF) {
				return fmt.Errorf("the server closed the connection: %w", err)
			}
			return fmt.Errorf("read: %w", err)
		}
	}
}

// rejectPacket closes the connection because of an invalid packet, and returns err. With MQTT 5.0 it first tells the
// server of a protocol error in a DISCONNECT.
func (c *Client) rejectPacket(conn *connection, err error) error {
	if e, ok := errors.AsType[*packet.Error](err); ok && conn.version >= packet.V5 {
		conn.uplink.Stop()
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		_ = c.writePacket(conn, &packet.Disconnect{Code: e.Code}) // best effort
	}
	conn.Close()
	return err
}

// feed processes the complete packets in b and returns their size.
func (c *Client) feed(conn *connection, b []byte) (used int, err error) {
	at := c.start.Add(time.Duration(c.lastRead.Load()))
	c.mu.Lock()
	if c.unclaimed.review {
		c.claim(conn)
	}
	for err == nil && used < len(b) {
		if conn.oversized.size > 0 {
			var n int
			n, err = c.skip(conn, b[used:], at)
			used += n
			continue
		}
		n, hdr, bad := packet.Frame(b[used:], int(c.o.MaxPacket))
		if bad != nil && conn.maySkip(b[used:], bad) {
			size := packet.FrameSize(b[used:])
			conn.oversized = oversized{size: size, left: size}
			continue
		}
		if bad != nil {
			err = fmt.Errorf("read a packet: %w", bad)
			break
		}
		if n == 0 {
			break
		}
		if c.o.Trace.Packet != nil {
			c.o.Trace.Packet(PacketEvent{At: at, Bytes: b[used : used+n], Version: conn.version})
		}
		c.stats.PacketsIn++
		if err = c.handlePacket(conn, b[used:used+n], hdr, at); err != nil {
			if _, said := errors.AsType[*ReasonError](err); !said { // a ReasonError already names the packet type
				err = fmt.Errorf("read %s: %w", packet.FrameType(b[used:]), err)
			}
		}
		used += n
	}
	c.stats.BytesIn += uint64(used)
	c.watchProgress()
	if err == nil {
		c.pump()
	}
	c.unlock()
	if len(conn.inline) > 0 {
		c.handleInline(conn)
	}
	if len(conn.responses) > 0 {
		c.handleResponses(conn)
	}
	if err == nil {
		c.awaitRoom(conn)
	}
	return used, err
}

// handlePacket processes one packet; mu is held.
func (c *Client) handlePacket(conn *connection, b []byte, hdr int, at time.Time) error {
	switch t := packet.FrameType(b); t {
	case packet.PUBLISH:
		return c.onPublish(conn, b, hdr, at)
	case packet.PUBACK, packet.PUBREC, packet.PUBCOMP:
		return c.onAck(conn, t, b, hdr)
	case packet.PUBREL:
		return c.onPubrel(conn, b, hdr)
	case packet.SUBACK:
		return c.onSuback(conn, b, hdr)
	case packet.UNSUBACK:
		return c.onUnsuback(conn, b, hdr)
	case packet.PINGRESP:
		c.trial.awaitsPing = false
		return (&packet.Pingresp{}).Parse(b, hdr, conn.version)
	case packet.DISCONNECT:
		return disconnectError(b, hdr, conn.version)
	case packet.AUTH:
		return c.onAuth(conn, b, hdr)
	default:
		return &packet.Error{Code: packet.ProtocolError, Text: "a server must not send this packet"}
	}
}

// disconnectError returns the error for the server's DISCONNECT, which exists only in MQTT 5.0.
func disconnectError(b []byte, hdr int, v packet.Version) error {
	if v < packet.V5 {
		return &packet.Error{Code: packet.ProtocolError, Text: "a server must not send DISCONNECT before MQTT 5.0"}
	}
	var d packet.Disconnect
	if err := d.Parse(b, hdr, v); err != nil {
		return err
	}
	return &ReasonError{packet.DISCONNECT, d.Code, d.ReasonString, d.ServerReference}
}

// resumeReceiver prepares the receiving state for a new connection; mu is held.
func (c *Client) resumeReceiver(conn *connection) {
	c.rcv.Max = 0
	if conn.version >= packet.V5 {
		c.rcv.Max = math.MaxUint16 // see Options.ReceiveMaximum
	}
	c.rcv.Resume()
	c.firstToAck += uint32(c.toAck.n)
	c.toAck = deque[toAck]{}
}

// toAck is a message of this connection that needs an acknowledgement.
type toAck struct {
	id    uint16
	qos   packet.QoS
	ready bool
	aside bool // it is unclaimed, and later acknowledgements do not wait for it
}

// openQoS2 is a QoS 2 message that was passed to a handler but not acknowledged.
type openQoS2 struct {
	serial uint64
	place  uint32 // position in Client.toAck, on connection gen
	gen    uint64
	ready  bool // acknowledged by the handler
}

// onPublish processes a received message; mu is held.
func (c *Client) onPublish(conn *connection, b []byte, hdr int, at time.Time) error {
	var p packet.Publish
	if err := p.Parse(b, hdr, conn.version); err != nil {
		return err
	}
	if err := conn.resolve(&p, c.o.TopicAliasMaximum); err != nil {
		return err
	}
	c.stats.Arrived++
	q := p.QoS()
	place := c.firstToAck + uint32(c.toAck.n)
	var serial uint64
	switch q {
	case 1:
		if !c.rcv.Begin() {
			return &packet.Error{Code: packet.ReceiveMaximumExceeded, Text: "more unacknowledged messages than the client allows"}
		}
		c.toAck.push(toAck{id: p.ID, qos: 1})
	case 2:
		dup, ok := c.rcv.Publish(p.ID)
		if !ok { // [MQTT-3.3.4-7]
			return &packet.Error{Code: packet.ReceiveMaximumExceeded, Text: "more unacknowledged messages than the client allows"}
		}
		if dup {
			c.stats.Duplicates++
			switch x := c.opened[p.ID]; {
			case x == nil || x.ready:
				c.toAck.push(toAck{id: p.ID, qos: 2})
				c.ready(conn, place)
			case x.gen != conn.gen: // its handler is still running; on the same connection, one PUBREC acknowledges both
				c.toAck.push(toAck{id: p.ID, qos: 2})
				x.place = place
				x.gen = conn.gen
			}
			return nil
		}
		c.toAck.push(toAck{id: p.ID, qos: 2})
		if c.opened == nil {
			c.opened = make(map[uint16]*openQoS2)
		}
		serial = c.stats.Arrived
		c.opened[p.ID] = &openQoS2{serial: serial, place: place, gen: conn.gen}
	}
	if q > 0 && c.toAck.n > int(c.o.ReceiveMaximum) && conn.version >= packet.V5 && !conn.exceeded {
		conn.exceeded = true
		c.log.Warn("the server exceeds the Receive Maximum", "server", conn.server, "maximum", c.o.ReceiveMaximum)
	}
	m := c.received(conn)
	*m = Received{Dup: p.Dup(), PacketID: p.ID, At: at, c: c, conn: conn.gen, place: place, serial: serial}
	if conn.oversized.size > 0 {
		c.dropOversized(m, &p, conn.oversized.size)
		return nil
	}
	if p.HasSubID() {
		m.SubscriptionIDs = p.SubIDs(m.oneID[:0])
	}
	a := arrival{m: m, to: c.routeFor(p.Topic(), m.SubscriptionIDs), size: int32(len(b)), reliable: q > 0}
	m.Topic = a.to.topic
	for _, x := range c.collections {
		x.add(&p, m.Topic)
	}
	switch {
	case c.awaitsClaim(a):
		c.keepUnclaimed(a, &p)
		return nil
	case c.o.Lend:
		p.View(&m.Message)
	default:
		p.Decode(&m.Message)
	}
	c.dispatch(conn, a)
	return nil
}

// received returns the Received to fill in for the next message. With Options.Lend it reuses an earlier value instead
// of allocating.
func (c *Client) received(conn *connection) *Received {
	if !c.o.Lend {
		return new(Received)
	}
	for len(conn.lent) <= len(conn.inline) {
		conn.lent = append(conn.lent, new(Received))
	}
	return conn.lent[len(conn.inline)]
}

// resolve replaces a topic alias by the topic.
func (conn *connection) resolve(p *packet.Publish, limit int) error {
	switch n := int(p.Alias); {
	case n == 0 && len(p.Topic()) == 0:
		return &packet.Error{Code: packet.ProtocolError, Text: "the message has neither a topic nor a topic alias"}
	case n == 0:
		return nil
	case n > limit: // [MQTT-3.1.2-26]
		return &packet.Error{Code: packet.TopicAliasInvalid, Text: "the topic alias exceeds the maximum"}
	case len(p.Topic()) > 0:
		for len(conn.serverAliases) < n {
			conn.serverAliases = append(conn.serverAliases, nil)
		}
		conn.serverAliases[n-1] = append([]byte(nil), p.Topic()...)
		return nil
	case n > len(conn.serverAliases) || conn.serverAliases[n-1] == nil:
		return &packet.Error{Code: packet.ProtocolError, Text: "unknown topic alias"}
	default:
		p.SetTopic(conn.serverAliases[n-1])
		return nil
	}
}

// Ack acknowledges the message. Without Options.ManualAck, the client acknowledges it when the handlers have returned.
//
// Acknowledgements are sent in the order in which the messages arrived [MQTT-4.6.0-2], so an unacknowledged message
// delays all later acknowledgements. Ack does nothing at QoS 0, when called again, and for a QoS 1 message whose
// connection has closed.
func (m *Received) Ack() {
	if m.QoS == 0 || m.c == nil {
		return
	}
	m.c.mu.Lock()
	m.c.acknowledge(m)
	m.c.unlock()
}

// acknowledge marks a message as acknowledged; mu is held.
func (c *Client) acknowledge(m *Received) {
	c.processed(m)
	switch m.QoS {
	case 1:
		if conn := c.conn; conn != nil && conn.gen == m.conn {
			c.ready(conn, m.place)
		}
	case 2:
		x := c.opened[m.PacketID]
		if x == nil || x.serial != m.serial || x.ready {
			return
		}
		x.ready = true
		c.record(Record{Kind: RecordReceived, ID: m.PacketID})
		if conn := c.conn; conn != nil && conn.gen == x.gen {
			c.ready(conn, x.place)
		}
	}
}

// ready marks a received message as ready to be acknowledged. The parameter place is the message's position in the
// order of arrival. Acknowledgements must keep that order [MQTT-4.6.0-2], [MQTT-4.6.0-3], so they are sent only up to
// the first message that is not ready yet.
func (c *Client) ready(conn *connection, place uint32) {
	i := place - c.firstToAck
	if i >= uint32(c.toAck.n) {
		return
	}
	c.toAck.at(int(i)).ready = true
	for c.toAck.n > 0 && c.toAck.at(0).ready {
		x := c.toAck.pop()
		c.firstToAck++
		switch {
		case x.aside:
		case x.qos == 1:
			c.rcv.End()
			c.answer(conn, packet.PUBACK, x.id, packet.Success)
		default:
			c.answer(conn, packet.PUBREC, x.id, packet.Success)
		}
	}
}

// onPubrel completes a received QoS 2 message; mu is held.
func (c *Client) onPubrel(conn *connection, b []byte, hdr int) error {
	id, _, err := packet.ParseAck(b, hdr, conn.version)
	if err != nil {
		return err
	}
	code := packet.Success
	if x := c.opened[id]; x != nil && !x.ready {
		return &packet.Error{Code: packet.ProtocolError, Text: "PUBREL for a message that was not acknowledged"}
	}
	delete(c.opened, id)
	if !c.rcv.Release(id) {
		code = packet.PacketIdentifierNotFound
	} else {
		c.record(Record{Kind: RecordForgotten, ID: id})
	}
	c.answer(conn, packet.PUBCOMP, id, code)
	return nil
}
