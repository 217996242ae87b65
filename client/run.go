package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// connection is a network connection after its CONNACK.
type connection struct {
	net.Conn
	uplink        *uplink.Conn // Conn, for the writer
	gen           uint64
	server        string
	version       packet.Version
	ack           packet.Connack
	keepAlive     time.Duration
	maxPacket     uint32 // the server's limit, 0 means none
	maxQoS        packet.QoS
	aliases       aliases
	serverAliases [][]byte    // the server's topic aliases, indexed by alias - 1; used by the reader
	rest          []byte      // bytes after the last packet of the handshake; used by the reader
	inline        []arrival   // messages of one read, with Options.Inline; used by the reader
	responses     []arrival   // responses of one read, without Options.Inline; used by the reader
	lent          []*Received // reused messages, with Options.Lend; used by the reader
	oversized     oversized   // used by the reader

	will              *packet.Will       // the will as sent in the CONNECT
	disconnect        *packet.Disconnect // the DISCONNECT that the writer must send as the last packet; guarded by mu
	disconnectEncoded bool               // the writer has encoded the DISCONNECT; used by the writer
	disconnectWritten atomic.Bool        // the writer has written the DISCONNECT
	failure           error              // why the writer has closed the connection; used by the writer
	exceeded          bool               // the server has exceeded the Receive Maximum; used by the reader

	cause  atomic.Pointer[error] // why the client closed the connection, nil if it did not
	sentAt int64                 // time of the last write, in nanoseconds since Client.start; used by the writer
	pingAt int64                 // time of the unanswered PINGREQ, 0 if there is none
}

// fail closes the connection because of err. Only the first cause is kept. The writer calls it.
func (conn *connection) fail(err error) {
	conn.failure = err
	conn.cause.CompareAndSwap(nil, &err)
	conn.Close()
}

// run connects, reads and reconnects until the client ends, and returns the last error. It signals the initial
// successful connection by sending nil on the given channel.
func (c *Client) run(first chan<- error) error {
	pauses := 0 // backoff pauses since the last stable connection
	brief := 0  // connections since then
	for attempt := 1; ; {
		var err error
		for _, s := range c.servers {
			c.setState(StateEvent{State: Connecting, Server: s.String(), Attempt: attempt})
			var conn *connection
			if conn, err = c.open(s); err != nil {
				_, refused := errors.AsType[*ReasonError](err)
				// A network failure passes by itself, but a refusal, such as for a wrong password, must not go
				// unnoticed.
				isSilent := refused && c.connectedBefore && c.o.OnState == nil
				c.warn(!isSilent, "cannot connect", "server", s.String(), "attempt", attempt, "err", err)
				attempt++
				if c.ctx.Err() != nil {
					return err
				}
				continue
			}
			begin := time.Now()
			c.establish(conn, attempt)
			if !c.connectedBefore {
				c.connectedBefore = true
				first <- nil
			}
			attempt = 1
			err = c.read(conn)
			foundCause := c.disconnected(conn, err)
			brief++
			if foundCause || time.Since(begin) > 5*time.Second {
				pauses = 0
				brief = 0
			}
			if brief == briefConnections {
				c.warnOfBriefConnections(conn, err)
			}
			break
		}
		if c.endsWith(err) {
			return err
		}
		wait := retry.Spread(retry.Pause(c.o.MinBackoff, c.o.MaxBackoff, pauses))
		pauses++
		c.setState(StateEvent{State: Waiting, Err: err, Attempt: attempt, Retry: wait})
		if clock.Sleep(c.ctx, wait) != nil || c.ctx.Err() != nil {
			return err
		}
	}
}

// briefConnections is the number of brief connections in a row that causes a warning.
const briefConnections = 3

// warnOfBriefConnections logs that connections keep ending. Many servers give no other sign of a takeover.
func (c *Client) warnOfBriefConnections(conn *connection, err error) {
	c.mu.Lock()
	leaving := c.leaving || c.ended
	suspect := c.suspectTopic()
	c.mu.Unlock()
	if leaving || conn.cause.Load() != nil {
		return
	}
	attributes := []any{"server", conn.server, "client", c.clientID(), "err", err}
	_, explained := errors.AsType[*ReasonError](err)
	_, invalid := errors.AsType[*packet.Error](err)
	if suspect != "" {
		attributes = append(attributes, "unacknowledged", suspect)
	}
	if c.o.ClientID != "" && !explained && !invalid {
		attributes = append(attributes, "hint", "does another client use the same client identifier?")
	}
	c.warn(c.o.OnState != nil, "several connections in a row have ended within seconds", attributes...)
}

// endsWith decides whether the client gives up, rather than reconnects, after the connection error err. If so, it ends
// the client and returns true.
func (c *Client) endsWith(err error) bool {
	c.mu.Lock()
	leaving := c.leaving || c.ended
	c.mu.Unlock()
	switch {
	case leaving:
		c.end(nil)
	case c.o.NoReconnect, !c.connectedBefore && !c.o.RetryConnect:
		c.endWith(err, true)
	case isTakeover(err):
		// Another client uses the same client identifier. If both reconnected, they would disconnect each other
		// forever.
		c.endWith(err, true)
	default:
		return false
	}
	return true
}

// isTakeover reports whether the server has given the session to another connection.
func isTakeover(err error) bool {
	r, ok := errors.AsType[*ReasonError](err)
	return ok && r.Packet == packet.DISCONNECT && r.Code == packet.SessionTakenOver
}

// setState records and reports a new state. It is called only by run, and then by finish.
func (c *Client) setState(e StateEvent) {
	e.At = time.Now()
	c.mu.Lock()
	c.state = e.State
	c.broadcast()
	c.mu.Unlock()
	if c.o.OnState != nil {
		c.o.OnState(e)
	}
}

// open makes one connection, from name resolution to CONNACK.
func (c *Client) open(s dial.Target) (*connection, error) {
	c.clock.Check() // after a suspension of the machine, expiry intervals must include that time
	ctx, cancel := context.WithTimeout(c.ctx, c.o.ConnectTimeout)
	defer cancel()
	if c.version < packet.V5 && c.o.CleanStart && c.o.SessionExpiry != 0 && !c.connectedBefore {
		// Before MQTT 5.0, starting a new session that outlives its connection takes two connections. [MQTT3-3.1.2-6]
		conn, err := c.dial(ctx, s, true)
		if err != nil {
			return nil, err
		}
		_, err = conn.Write((&packet.Disconnect{}).Append(nil, conn.version))
		conn.Close()
		if err != nil {
			return nil, fmt.Errorf("end the previous session: %w", err)
		}
	}
	discardsSession := c.o.CleanStart && !c.connectedBefore && c.version >= packet.V5
	conn, err := c.dial(ctx, s, c.o.SessionExpiry == 0 || discardsSession)
	var r *ReasonError
	if c.o.Version == 0 && c.version == packet.V5 && errors.As(err, &r) && r.Code == packet.UnsupportedProtocolVersion {
		c.version = packet.V311
		if c.o.Auth != nil {
			c.warn(false, "the server lacks MQTT 5.0, so the client connects without Options.Auth", "server", s.String())
		}
		return c.open(s)
	}
	return conn, err
}

func (c *Client) dial(ctx context.Context, s dial.Target, clean bool) (*connection, error) {
	network, err := s.Dial(ctx, dial.Options{
		TLS: c.o.TLS, Dial: c.o.Dial, Header: c.o.Header, Network: c.o.Network, Phase: phaseFunc(c.o.Trace.Phase),
	})
	if err != nil {
		return nil, publicError(err)
	}
	conn := &connection{Conn: network, server: s.String(), version: c.version}
	stop := context.AfterFunc(ctx, func() { network.Close() })
	err = c.handshake(ctx, conn, clean)
	if !stop() && err == nil {
		err = errors.New("connect timeout exceeded")
	}
	if err == nil {
		return conn, nil
	}
	network.Close()
	if ctx.Err() != nil {
		err = fmt.Errorf("wait for CONNACK: %w", context.Cause(ctx))
	}
	if _, answered := errors.AsType[*ReasonError](err); !answered {
		err = s.AddHint(err)
	}
	return nil, err
}

// handshake sends CONNECT, performs enhanced authentication if requested, and waits for the CONNACK.
func (c *Client) handshake(ctx context.Context, conn *connection, clean bool) error {
	p, err := c.connectPacket(ctx, clean)
	if err != nil {
		return err
	}
	conn.will = p.Will
	if err := c.writePacket(conn, p); err != nil {
		return err
	}
	for {
		b, hdr, err := c.readPacket(conn)
		if err != nil {
			return err
		}
		switch packet.FrameType(b) {
		case packet.CONNACK:
			v := conn.version
			if len(b) == 4 && v == packet.V5 { // a server without MQTT 5.0 answers in the 3.1.1 format
				v = packet.V311
			}
			if err := conn.ack.Parse(b, hdr, v); err != nil {
				return fmt.Errorf("read CONNACK: %w", err)
			}
			if conn.ack.Code.Failed() {
				return &ReasonError{packet.CONNACK, conn.ack.Code, conn.ack.ReasonString, conn.ack.ServerReference}
			}
			if v != conn.version {
				return fmt.Errorf("read CONNACK: it has the format of MQTT 3.1.1: %w", &packet.Error{Code: packet.ProtocolError})
			}
			if c.o.Auth != nil && conn.version >= packet.V5 {
				if err := c.o.Auth.Finish(ctx, conn.ack.AuthData); err != nil {
					return fmt.Errorf("finish authentication: %w", err)
				}
			}
			return nil
		case packet.AUTH:
			var a packet.Auth
			if err := a.Parse(b, hdr, conn.version); err != nil {
				return fmt.Errorf("read AUTH: %w", err)
			}
			if c.o.Auth == nil || conn.version < packet.V5 || a.Code != packet.ContinueAuthentication {
				return fmt.Errorf("authenticate: %w", &packet.Error{Code: packet.ProtocolError, Text: "unexpected AUTH packet"})
			}
			data, err := c.o.Auth.Continue(ctx, a.Data)
			if err != nil {
				return fmt.Errorf("authenticate: %w", err)
			}
			answer := &packet.Auth{Code: packet.ContinueAuthentication, Method: c.o.Auth.Method(), Data: data}
			if err := c.writePacket(conn, answer); err != nil {
				return err
			}
		case packet.DISCONNECT:
			return disconnectError(b, hdr, conn.version)
		default:
			return fmt.Errorf("wait for CONNACK: received %s", packet.FrameType(b))
		}
	}
}

// writePacket writes p directly to the connection, bypassing the writer goroutine. It is used during the handshake, and
// just before the connection is closed.
func (c *Client) writePacket(conn *connection, p packet.Packet) error {
	b := p.Append(nil, conn.version)
	c.traceOut(b, conn.version)
	if _, err := conn.Write(b); err != nil {
		return fmt.Errorf("send %s: %w", p.Type(), err)
	}
	return nil
}

// readPacket returns the next packet of the handshake, and the size of its fixed header.
func (c *Client) readPacket(conn *connection) (b []byte, hdr int, err error) {
	for b = conn.rest; ; {
		n, hdr, err := packet.Frame(b, int(c.o.MaxPacket))
		if err != nil {
			return nil, 0, fmt.Errorf("wait for CONNACK: %w", dial.NotMQTT(b, err))
		}
		if n > 0 {
			if c.o.Trace.Packet != nil {
				c.o.Trace.Packet(PacketEvent{At: time.Now(), Bytes: b[:n], Version: conn.version})
			}
			conn.rest = b[n:]
			return b[:n], hdr, nil
		}
		b = slices.Grow(b, readFirst)
		k, err := conn.Read(b[len(b):cap(b)])
		b = b[:len(b)+k]
		if err != nil && k == 0 {
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("%w: %w", errUnanswered, err)
			}
			return nil, 0, fmt.Errorf("wait for CONNACK: %w", err)
		}
	}
}

func (c *Client) connectPacket(ctx context.Context, clean bool) (*packet.Connect, error) {
	will, err := c.will()
	if err != nil {
		return nil, err
	}
	p := &packet.Connect{
		Version: c.version, CleanStart: clean, ClientID: c.clientID(), Will: will,
		Username: c.o.Username, Password: c.o.Password, ReceiveMax: c.o.ReceiveMaximum, MaxPacket: c.o.MaxPacket,
		AliasMax: uint16(c.o.TopicAliasMaximum), SessionExpiry: c.o.expiry(), RequestResponseInfo: true,
		RequestProblemInfo: true, User: c.o.User, ExplicitReceiveMax: true,
	}
	if c.o.KeepAlive > 0 {
		p.KeepAlive = uint16(max(1, c.o.KeepAlive/time.Second))
	}
	if c.o.Credentials != nil {
		if p.Username, p.Password, err = c.o.Credentials(ctx); err != nil {
			return nil, fmt.Errorf("get credentials: %w", err)
		}
	}
	p.HasPassword = p.Password != nil
	// Before MQTT 5.0 a password requires a user name. [MQTT3-3.1.2-22]
	p.HasUsername = p.Username != "" || (p.HasPassword && p.Version < packet.V5)
	if a := c.o.Auth; a != nil && p.Version >= packet.V5 {
		data, err := a.Start(ctx)
		if err != nil {
			return nil, fmt.Errorf("begin authentication: %w", err)
		}
		p.AuthMethod = a.Method()
		p.HasAuthMethod = true
		p.AuthData = data
	}
	return p, nil
}

// clientID returns the client identifier for the CONNECT packet.
func (c *Client) clientID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.o.ClientID != "":
		return c.o.ClientID
	case c.session.ClientID == "" && c.version < packet.V5:
		// Every server accepts up to 23 letters and digits. [MQTT3-3.1.3-5]
		c.session.ClientID = "myelin" + randomName()
	}
	return c.session.ClientID
}

const randomNameLength = 16

// randomName returns random hexadecimal digits.
func randomName() string {
	var b [randomNameLength / 2]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// establish makes a new connection the current one and resumes the session.
func (c *Client) establish(conn *connection, attempt int) {
	conn.applyConnack(&c.o)
	c.watchUplink(conn)
	c.mu.Lock()
	c.gen++
	conn.gen = c.gen
	c.stats.Connects++
	c.locateSession(conn)
	id := cmp.Or(conn.ack.AssignedClientID, c.o.ClientID, c.session.ClientID)
	c.session = Session{
		Server: conn.server, Version: conn.version, ClientID: id, Connack: conn.ack, Local: conn.LocalAddr(), Remote: conn.RemoteAddr(),
		TLS: dial.State(conn.Conn),
	}
	c.resetUnclaimed(conn)
	if !conn.ack.SessionPresent {
		c.startSession()
	}
	if !conn.ack.SessionPresent || !c.storeHasSession {
		c.storeHasSession = true
		c.record(Record{Kind: RecordSession, ClientID: id})
	}
	c.resumeReceiver(conn)
	now := c.since()
	c.lastRead.Store(now)
	conn.sentAt = now
	c.conn = conn
	if c.ended { // Close was called before the connection was assigned
		conn.Close()
	}
	limit := cmp.Or(c.o.MaxInflight, defaultInflight)
	if conn.ack.ReceiveMax != nil {
		limit = min(limit, *conn.ack.ReceiveMax)
	}
	c.snd.Resume(limit, func(id uint16) {
		c.out = packet.AppendAck(c.outgoing(), packet.PUBREL, conn.version, id, packet.Success)
	})
	c.beginTrial(limit)
	c.resubscribe(conn, !conn.ack.SessionPresent)
	c.pump()
	c.wakeWriter()
	c.unlock()
	c.log.Info("connected", "server", conn.server, "version", conn.version, "client", id, "session present", conn.ack.SessionPresent)
	c.setState(StateEvent{State: Connected, Server: conn.server, Attempt: attempt, SessionPresent: conn.ack.SessionPresent})
}

// applyConnack sets the limits from the server's CONNACK.
func (conn *connection) applyConnack(o *Options) {
	conn.maxQoS = packet.QoS(2)
	conn.keepAlive = max(o.KeepAlive, 0)
	a := &conn.ack
	if a.MaxQoS != nil {
		conn.maxQoS = *a.MaxQoS
	}
	if a.MaxPacket != nil {
		conn.maxPacket = min(*a.MaxPacket, packet.MaxSize) // so that it fits into an int
	}
	if a.ServerKeepAlive != nil { // [MQTT-3.1.2-21]
		conn.keepAlive = time.Duration(*a.ServerKeepAlive) * time.Second
	}
	if a.AliasMax != nil {
		conn.aliases.max = min(o.SendAliases, int(*a.AliasMax))
	}
}

// disconnected releases a connection that has ended. It reports whether a message has turned out to be the cause.
func (c *Client) disconnected(conn *connection, err error) (foundCause bool) {
	conn.uplink.Stop()
	conn.Close()
	c.mu.Lock()
	foundCause = c.weighEnd(err)
	c.conn = nil
	c.snd.Max = 0 // queue all messages
	c.out = c.out[:0]
	c.encodedSeq = c.writtenSeq
	c.answers = 0
	for _, done := range c.onWritten {
		c.stats.Dropped++
		c.notify(done, Receipt{}, fmt.Errorf("publish at QoS 0: %w", err))
	}
	c.onWritten = nil
	clear(c.sent)
	if c.reauth != nil {
		close(c.reauth)
		c.reauth = nil
	}
	c.broadcast()
	leaving := c.leaving || c.ended
	c.unlock()
	if !leaving {
		// A network failure passes by itself. An invalid packet may come again, and a takeover ends the client.
		_, invalid := errors.AsType[*packet.Error](err)
		isSilent := (invalid || isTakeover(err)) && c.o.OnState == nil && !c.o.NoReconnect
		c.warn(!isSilent, "connection lost", "server", conn.server, "err", err)
	}
	return foundCause
}

// finish completes the shutdown after the last connection. It is called once.
func (c *Client) finish() {
	c.writer.Wait()
	_ = c.commitAll() // reported below
	c.mu.Lock()
	err := c.closedError()
	for c.pending.n > 0 {
		if p := c.pending.pop(); !p.over {
			c.notify(p.done, Receipt{}, err)
		}
	}
	for c.queuedQoS0.n > 0 {
		c.stats.Dropped++
		c.notify(c.queuedQoS0.pop().done, Receipt{}, err)
	}
	for _, x := range c.calls {
		x.end(err)
	}
	c.calls = nil
	c.unclaimed.stopTimer()
	if c.progress.timer != nil {
		c.progress.timer.Stop()
	}
	if c.renewal != nil {
		c.renewal.Stop()
	}
	c.unlock() // also unblocks handlers that were waiting for one of these results
	c.awaitHandlers()
	if err := c.commitAll(); err != nil {
		c.alarm.Error("the session was not stored completely", "err", err)
	}
	c.closeReplayFile()
	c.setState(StateEvent{State: Closed, Err: c.Err()})
	close(c.done)
}

// commitAll commits all outstanding records.
func (c *Client) commitAll() error {
	c.mu.Lock()
	n := c.recordBatch
	c.mu.Unlock()
	return c.commit(n)
}

// since returns the time since start in nanoseconds.
func (c *Client) since() int64 { return int64(time.Since(c.start)) }
