package raw

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/quirk"
	"github.com/myelin-mqtt/myelin/packet"
)

// Conn is one connection of a Client. It sends only what it is told to and reads packets on request. It must not be
// used concurrently.
type Conn struct {
	ID      string // client identifier
	Version packet.Version
	Connack packet.Connack
	Timeout time.Duration
	// Since, if set, is the time from which Timeout is counted. Otherwise each call starts a new timeout.
	Since time.Time
	// KeepAlive, if set, is the time without writes after which waiting methods send a PINGREQ. After three
	// unanswered intervals the connection counts as broken.
	KeepAlive time.Duration
	// Unreleased, if not nil, holds the packet identifiers of received QoS 2 messages that are not released yet.
	// Conn.Each uses it to skip duplicates. Pass it to the next connection of the same session.
	Unreleased map[uint16]bool
	// At is the time of arrival of the last returned packet. Wrote is the time of the last write.
	At, Wrote time.Time

	client *Client
	number int // number of this connection, from 1
	nc     net.Conn

	buf        []byte // received data; the part from off on is not parsed yet
	off        int
	read       time.Time // time of the last read
	buffered   []arrival // packets received while waiting for another one
	aliases    map[uint16]string
	next       uint16             // last used packet identifier
	disconnect *packet.Disconnect // the server's DISCONNECT
	closed     bool               // closed by this side

	reads chan chunk    // from listen
	ended chan struct{} // closed when listen has returned and set end
	end   struct {      // the final read
		at  time.Time
		err error
	}
	aborted chan struct{} // closed by Abort
}

// arrival is a packet with its time of arrival.
type arrival struct {
	p  packet.Packet
	at time.Time
}

// maxReads is how many chunks of received data can wait for the caller. This buffer lets reading continue while the
// caller is busy, so that the recorded arrival times stay accurate.
const maxReads = 64

// maxBuffered is the maximum number of buffered packets that no caller has asked for.
const maxBuffered = 20_000

// withTimeout returns ctx limited by the connection's timeout.
func (c *Conn) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.Since.IsZero() {
		return context.WithTimeout(ctx, c.Timeout)
	}
	return context.WithDeadline(ctx, c.Since.Add(c.Timeout))
}

// Send sends a packet.
func (c *Conn) Send(ctx context.Context, p packet.Packet) error {
	return c.Write(ctx, p.Append(nil, c.Version))
}

// Write sends raw bytes. It returns an error only if the write times out because the server has stopped reading. Other
// failures are reported by the next read, which can often give a better reason.
func (c *Conn) Write(ctx context.Context, b []byte) error {
	c.Wrote = time.Now()
	c.client.Trace.note(c, true, c.Wrote, b)
	if !c.Since.IsZero() {
		patient, cancel := c.withTimeout(ctx)
		defer cancel()
		ctx = patient
	}
	deadline, _ := ctx.Deadline()
	_ = c.nc.SetWriteDeadline(deadline) // an error also appears in Write
	stop := context.AfterFunc(ctx, func() { _ = c.nc.SetWriteDeadline(time.Unix(1, 0)) })
	_, err := c.nc.Write(b)
	stop()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return &FaultError{Text: fmt.Sprintf("the server does not read: %d bytes could not be written", len(b)), Late: true}
	}
	return nil
}

// NextPacket returns the next packet. The error is errLate if ctx ends first, and an *EndError if the connection
// ends.
func (c *Conn) NextPacket(ctx context.Context) (packet.Packet, error) {
	for {
		p, err := c.parse()
		if err != nil {
			return nil, err
		}
		if bye, ok := p.(*packet.Disconnect); ok {
			c.disconnect = bye
			continue
		}
		if p != nil {
			c.At = c.read
			return p, nil
		}
		if err := c.fill(ctx); err != nil {
			return nil, err
		}
	}
}

// fill waits for more data.
func (c *Conn) fill(ctx context.Context) error {
	var ping <-chan time.Time
	if c.KeepAlive > 0 {
		wait := c.KeepAlive - time.Since(c.Wrote)
		if wait <= 0 { // data from the server does not replace a PINGREQ
			if err := c.Send(ctx, &packet.Pingreq{}); err != nil {
				return err
			}
			wait = c.KeepAlive
		}
		ping = time.After(wait)
	}
	for unanswered := 0; ; unanswered++ {
		select {
		case r := <-c.reads:
			c.appendChunk(r)
			return nil
		case <-c.ended:
			if len(c.reads) > 0 { // received before the connection ended
				c.appendChunk(<-c.reads)
				return nil
			}
			c.client.Trace.noteEnd(c, false)
			c.At = c.end.at
			return &EndError{Disconnect: c.disconnect, Cause: c.end.err}
		case <-ping:
			if unanswered == 2 {
				return &FaultError{Text: "no answer to PINGREQ", Late: true}
			}
			if err := c.Send(ctx, &packet.Pingreq{}); err != nil {
				return err
			}
			ping = time.After(c.KeepAlive)
		case <-ctx.Done():
			return errLate
		}
	}
}

func (c *Conn) appendChunk(r chunk) {
	if c.off > 0 {
		c.buf = append(c.buf[:0], c.buf[c.off:]...)
		c.off = 0
	}
	c.buf = append(c.buf, r.b...)
	c.read = r.at
}

// chunk is the data of one read.
type chunk struct {
	b  []byte
	at time.Time // time at which the read returned
}

// listen reads until the connection ends. It has its own goroutine because a read deadline would break a WebSocket.
func (c *Conn) listen() {
	defer close(c.ended)
	b := make([]byte, 16<<10)
	for {
		n, err := c.nc.Read(b)
		at := time.Now()
		if n > 0 {
			select {
			case c.reads <- chunk{bytes.Clone(b[:n]), at}:
			case <-c.aborted:
				return
			}
		}
		if err != nil {
			c.end.at = at
			c.end.err = err
			return
		}
	}
}

// parse returns the next packet in the buffer, or nil if it is incomplete.
func (c *Conn) parse() (packet.Packet, error) {
	parse := packet.Parse
	if c.client.ToleratesQuirks {
		parse = quirk.Parse
	}
	p, n, err := parse(c.buf[c.off:], c.client.MaxPacket, c.Version)
	if err != nil {
		c.client.Trace.note(c, false, c.read, bytes.Clone(c.buf[c.off:]))
		return nil, fault("the server violated the protocol: %v", err)
	}
	if p == nil {
		return nil, nil
	}
	b := bytes.Clone(c.buf[c.off : c.off+n]) // the buffer is reused
	c.off += n
	c.client.Trace.note(c, false, c.read, b)
	m, ok := p.(*packet.Publish)
	if !ok {
		return p, nil
	}
	_, header, _ := packet.Frame(b, 0)
	if err := m.Parse(b, header, c.Version); err != nil {
		return nil, err
	}
	if m.Alias != 0 {
		if len(m.Topic()) > 0 {
			if c.aliases == nil {
				c.aliases = map[uint16]string{}
			}
			c.aliases[m.Alias] = string(m.Topic())
		} else if name := c.aliases[m.Alias]; name != "" {
			m.SetTopic([]byte(name))
		} else {
			return nil, fault("the server used the undefined topic alias %d", m.Alias)
		}
	}
	return m, nil
}

// Await returns the next packet for which f returns true, and keeps other packets for later calls. The string argument
// describes the expected packet in error messages.
func (c *Conn) Await(ctx context.Context, what string, f func(packet.Packet) bool) (packet.Packet, error) {
	if i := slices.IndexFunc(c.buffered, func(a arrival) bool { return f(a.p) }); i >= 0 {
		a := c.buffered[i]
		c.buffered = slices.Delete(c.buffered, i, i+1)
		c.At = a.at
		return a.p, nil
	}
	patient, cancel := c.withTimeout(ctx)
	defer cancel()
	for {
		p, err := c.NextPacket(patient)
		switch end, ended := errors.AsType[*EndError](err); {
		case ended:
			end.Expected = what
			return nil, end
		case err == errLate && c.disconnect != nil:
			return nil, &EndError{Expected: what, Disconnect: c.disconnect}
		case err == errLate && ctx.Err() != nil:
			return nil, ctx.Err()
		case err == errLate:
			return nil, late(what, c.Timeout)
		case err != nil:
			return nil, err
		case f(p):
			return p, nil
		}
		if c.KeepAlive > 0 && p.Type() == packet.PINGRESP {
			continue
		}
		if len(c.buffered) == maxBuffered {
			return nil, fmt.Errorf("%d packets received without the expected %s", maxBuffered, what)
		}
		c.buffered = append(c.buffered, arrival{p, c.At})
	}
}

// Take removes and returns the messages on topic that were buffered while waiting for other packets. It does not
// acknowledge them, so it is meant for QoS 0.
func (c *Conn) Take(topic string) (all []*packet.Publish) {
	c.buffered = slices.DeleteFunc(c.buffered, func(a arrival) bool {
		m, ok := a.p.(*packet.Publish)
		if ok = ok && string(m.Topic()) == topic; ok {
			all = append(all, m)
		}
		return ok
	})
	return all
}

// ReadConnack reads the CONNACK. A server that does not support the client's version may answer in the format of an
// older one.
func (c *Conn) ReadConnack(ctx context.Context) error {
	patient, cancel := c.withTimeout(ctx)
	defer cancel()
	for {
		b := c.buf[c.off:]
		if n, hdr, err := packet.Frame(b, 0); err == nil && n > 0 && packet.FrameType(b) == packet.CONNACK {
			v := c.Version
			if n == hdr+2 {
				v = min(v, packet.V311)
			}
			c.client.Trace.note(c, false, c.read, bytes.Clone(b[:n]))
			if err := c.Connack.Parse(b[:n], hdr, v); err != nil {
				return fault("the server violated the protocol: %v", err)
			}
			c.off += n
			c.At = c.read
			return nil
		} else if n > 0 {
			return fault("received %v instead of CONNACK", packet.FrameType(b))
		} else if err != nil {
			return fmt.Errorf("the answer is not MQTT: %w", err)
		}
		err := c.fill(patient)
		if end, ok := errors.AsType[*EndError](err); ok {
			end.Expected = "CONNACK"
		}
		if err == errLate && ctx.Err() == nil {
			return late("CONNACK", c.Timeout)
		}
		if err != nil {
			return err
		}
	}
}

// AwaitClose waits until the server closes the connection, and returns an EndError that describes how it closed. The
// string argument says why closing is expected, for use in error messages.
func (c *Conn) AwaitClose(ctx context.Context, what string) (*EndError, error) {
	patient, cancel := c.withTimeout(ctx)
	defer cancel()
	for {
		_, err := c.NextPacket(patient)
		switch end, ended := errors.AsType[*EndError](err); {
		case ended:
			return end, nil
		case err == errLate && ctx.Err() != nil:
			return nil, ctx.Err()
		case err == errLate && c.disconnect != nil:
			return nil, fault("%s: the connection is still open after DISCONNECT %v", what, c.disconnect.Code)
		case err == errLate:
			return nil, fault("%s: the connection is still open", what)
		case err != nil:
			return nil, err
		}
	}
}

// Ping sends a PINGREQ and waits for the answer.
func (c *Conn) Ping(ctx context.Context) error {
	_, err := c.request(ctx, &packet.Pingreq{}, packet.PINGRESP)
	return err
}

// request sends a packet and waits for an answer of the given type.
func (c *Conn) request(ctx context.Context, p packet.Packet, answer packet.Type) (packet.Packet, error) {
	if err := c.Send(ctx, p); err != nil {
		return nil, err
	}
	return c.Await(ctx, answer.String(), func(p packet.Packet) bool { return p.Type() == answer })
}
