package broker

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// conn is one network connection. Only its owner in transport uses it. Other goroutines may use io, the atomic fields,
// and the methods whose comments say so.
type conn struct {
	b       *Broker
	io      *transport.Conn
	s       *session               // nil until the CONNACK
	connect *pendingConnect        // from the CONNECT to the CONNACK, and during a re-authentication
	client  atomic.Pointer[Client] // see describe and sharedClient; nil until it is needed
	auth    *authState             // nil without enhanced authentication and expiring credentials

	allowedTopic *route.Entry[*session] // the last topic that the Authorizer allowed a PUBLISH to
	retainedJobs *retainedJob           // retained messages still to be delivered
	calls        *storeCalls            // nil until a call of the store is needed

	messages, payload atomic.Uint64 // PUBLISH packets received, and the bytes of their payloads

	signals      atomic.Uint32
	allowedEpoch uint32     // the epoch of the access rules that allowed allowedTopic
	allowedQoS   packet.QoS // the highest QoS that was allowed with it
	hasSlot      bool       // see reserveSlot
	flags        uint16

	maxPacket  uint32 // promised in the CONNACK, like the next two
	receiveMax uint16
	aliasMax   uint16

	state state
	ver   packet.Version
	code  packet.Reason // why the connection ends
	paced bool          // it has a pacedConn
}

// state is the phase that a connection is in. advanceConnect takes it from a CONNECT to stOnline.
type state uint8

const (
	stNew             state = iota // no CONNECT received
	stAuthenticating               // waiting for the Authenticator
	stAwaitingAuth                 // waiting for an AUTH packet from the client
	stAuthorizingWill              // waiting for the Authorizer to allow the will
	stThrottled                    // reconnects too often and has to wait
	stWaitingForOwner              // waiting for another connection to release the session
	stOpeningSession               // waiting for the store to open the session
	stOnline                       // CONNACK sent
	stDisconnecting                // DISCONNECT received, waiting for the store to record it
	stClosed
)

// Bits of conn.flags.
const (
	flagNoProblemInfo       uint16 = 1 << iota // Request Problem Information is 0 [MQTT-3.1.2-29]
	flagEvicted                                // another connection wants the session
	flagReauthenticating                       // a re-authentication is in progress
	flagInputPaused                            // nothing is read; see mustStayPaused
	flagCongested                              // paused until the client or the store has caught up
	flagAwaitsAuthorizer                       // paused until the Authorizer has answered
	flagUserFromCertificate                    // the user name comes from the client's certificate
	flagOverQuota                              // paused because the client is over its quota
	flagLargePacket                            // memory is reserved for a large packet
	flagAwaitsMemory                           // paused until there is memory for a large packet
	flagDiscarding                             // a PUBLISH that is too large is being skipped
	flagTapped                                 // the packet that waits was reported to the taps
	flagAwaitsAcks                             // paused until the store has the client's messages
	flagPublishStored                          // a message has gone to the store since the last PINGREQ
	flagHoldsAcks                              // its acknowledgements wait for a subscriber
	flagParked                                 // its messages wait for a subscriber, see pace_parked.go
)

// closeError ends a connection on the broker's decision. Everything that the client has to be told has been sent.
type closeError struct {
	code    packet.Reason
	text    string
	counter *atomic.Uint64 // counts the refused connection; nil: the counter of its code does
}

func (e *closeError) Error() string {
	if e.text == "" {
		return e.code.String()
	}
	return e.text + ": " + e.code.String()
}

// Is makes a shutdown match transport.ErrServerClosed, so that WebSocket clients get the status "going away".
func (e *closeError) Is(target error) bool {
	return target == transport.ErrServerClosed && e.code == packet.ServerShuttingDown
}

var (
	// errDisconnected ends a connection after the client's DISCONNECT.
	errDisconnected = errors.New("client disconnected")
	// errRetryPacket makes Feed handle the same packet again when the connection is resumed.
	errRetryPacket = errors.New("packet waits")
	// errYield makes Feed handle the same packet again after other clients had their turn.
	errYield = errors.New("packet continues later")

	errNoConnect = errors.New("no CONNECT in time")
)

// handler implements transport.Handler.
type handler struct{ b *Broker }

// NewLocal implements transport.Handler.
func (h *handler) NewLocal() any { return h.b.newWorker() }

// Open implements transport.Handler.
func (h *handler) Open(_ *transport.Turn, io *transport.Conn) {
	io.Data = &conn{b: h.b, io: io}
}

// Feed implements transport.Handler. It handles the complete packets at the front of in.
func (h *handler) Feed(tt *transport.Turn, tc *transport.Conn, in []byte) (used int, err error) {
	c, t := tc.Data.(*conn), tt.Local.(*worker)
	t.begin(tt)
	used, err = c.handleInput(t, in)
	err = cmp.Or(c.endBatch(t), err)
	t.finish(c)
	return used, err
}

// handleInput is Feed, except that it may leave a batch.
func (c *conn) handleInput(t *worker, in []byte) (used int, err error) {
	if c.flags&flagDiscarding != 0 {
		if used, err = c.discard(t, in); err != nil || c.flags&flagDiscarding != 0 {
			return used, err
		}
	}
	for written := used; ; {
		if used-written >= smallPacket && t.opts.MaxOutboundBytes < 2*len(in) { // or a quick subscriber would seem slow
			if err := c.endBatch(t); err != nil {
				return used, err
			}
			written = used
			t.turn.WriteEarly()
		}
		if c.state == stDisconnecting { // keep reading, only to notice that the client closes
			return len(in), nil
		}
		limit := int(c.maxPacket)
		if c.state != stOnline {
			limit = t.opts.MaxConnectSize
		}
		if c.ver == packet.V31 && used < len(in) {
			in[used] = withoutDup(in[used])
		}
		var n, hdr int
		if c.ver >= packet.V5 {
			n, hdr, err = packet.Frame(in[used:], limit)
		} else {
			var skip int
			skip, n, hdr, err = packet.FrameLenient(in[used:], limit)
			used += skip
		}
		if err != nil || n == 0 || !t.joinsBatch(packet.FrameType(in[used:])) {
			if err := c.endBatch(t); err != nil {
				return used, err
			}
		}
		if err != nil {
			if !c.mayDiscard(err, in[used:]) {
				c.tapUnreadable(t, in[used:], err)
				return used, c.failMalformed(t, in[used:], err)
			}
			n, err = c.beginDiscard(t, in[used:])
			used += n
			if n == 0 || err != nil || c.flags&flagDiscarding != 0 {
				return used, err
			}
			continue
		}
		if n == 0 {
			if err = c.pauseIfCongested(t); err == nil && used < len(in) {
				err = c.reserveLargePacket(t, in[used:])
			}
			return used, err
		}
		if n > smallPacket && c.flags&flagLargePacket != 0 {
			if err := c.finishLargePacket(t); err != nil {
				return used, err
			}
		}
		b := in[used : used+n : used+n]
		t.publishFollows = used+n < len(in) && packet.FrameType(in[used+n:]) == packet.PUBLISH
		c.tapReceived(t, b, hdr)
		if !t.opts.metered || c.state != stOnline {
			err = c.handlePacket(t, b, hdr)
		} else {
			err = c.handleMetered(t, b, hdr)
		}
		switch err {
		case errRetryPacket:
			c.tapSkipRetry(t)
			return used, transport.ErrPaused
		case errYield:
			c.tapSkipRetry(t)
			return used, transport.ErrYield
		}
		t.counts.in[packet.FrameType(in[used:])]++
		used += n
		if err == nil && t.work > maxWorkPerFeed {
			if err = c.endBatch(t); err == nil {
				err = cmp.Or(c.pauseIfCongested(t), transport.ErrYield)
			}
		}
		if err != nil {
			return used, err
		}
	}
}

// withoutDup clears the DUP flag that MQTT 3.1 allows on a repeated PUBREL, SUBSCRIBE or UNSUBSCRIBE. Later versions
// reject it.
func withoutDup(first byte) byte {
	switch packet.Type(first >> 4) {
	case packet.PUBREL, packet.SUBSCRIBE, packet.UNSUBSCRIBE:
		if first&0x0f == 0x0a {
			return first &^ 8
		}
	}
	return first
}

const (
	// maxStoreCalls is how many subscription changes and PUBRELs of one client may wait for the store.
	maxStoreCalls = 1024
	// maxPendingAcks is how many acknowledgements to one client may wait for the store.
	maxPendingAcks = 4096
)

// pauseIfCongested stops reading from a client that does not read the broker's answers, and from one that sends faster
// than the store can work. This bounds what waits for one client.
func (c *conn) pauseIfCongested(t *worker) error {
	if c.state != stOnline {
		return nil
	}
	queued := c.io.Queued()
	if queued >= smallHolding && t.opts.MaxMemory > 0 { // answers that it does not read take memory, too
		c.s.mu.Lock()
		t.b.memoryQueues.update(c.s)
		c.s.mu.Unlock()
	}
	switch {
	case queued/4 >= t.opts.MaxOutboundBytes:
	case c.calls != nil && len(c.calls.pending) >= maxStoreCalls:
	case c.s.in != nil && c.s.in.Waiting() >= maxPendingAcks: // 3.x has no Receive Maximum
	default:
		return nil
	}
	c.flags |= flagCongested
	t.flush(c)
	c.wakeWhenDrained()
	return c.pause()
}

// congestionOver reports whether a congested client may be read from again.
func (c *conn) congestionOver(t *worker) bool {
	return c.io.Queued() < t.opts.MaxOutboundBytes &&
		(c.calls == nil || len(c.calls.pending) < maxStoreCalls/2) &&
		(c.s.in == nil || c.s.in.Waiting() < maxPendingAcks/2)
}

// wakeWhenDrained wakes the connection when its out-queue is empty. If the queue is empty already, the client waits for
// the store, which wakes the connection itself.
func (c *conn) wakeWhenDrained() {
	if c.io.Queued() > 0 {
		c.io.NotifyDrained()
	}
}

// handlePacket handles one complete packet.
func (c *conn) handlePacket(t *worker, b []byte, hdr int) error {
	typ := packet.FrameType(b)
	if c.state == stOnline {
		if c.flags&flagParked != 0 && !passesParked(typ) {
			return c.postpone(t, b)
		}
		switch typ {
		case packet.PUBLISH:
			return c.onPublish(t, b, hdr)
		case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
			return c.onAck(t, typ, b, hdr)
		case packet.SUBSCRIBE:
			return c.onSubscribe(t, b, hdr)
		case packet.UNSUBSCRIBE:
			return c.onUnsubscribe(t, b, hdr)
		case packet.PINGREQ:
			return c.onPingreq(t, b, hdr)
		case packet.DISCONNECT:
			return c.onDisconnect(t, b, hdr)
		case packet.AUTH:
			return c.onAuth(t, b, hdr)
		}
		// A second CONNECT [MQTT-3.1.0-2], or a packet that only servers send.
		return c.fail(t, packet.ProtocolError, "unexpected "+typ.String())
	}
	switch {
	case c.state == stNew && typ == packet.CONNECT:
		return c.onConnect(t, b, hdr)
	case c.state == stAwaitingAuth && typ == packet.AUTH:
		return c.onAuth(t, b, hdr)
	case c.state == stAwaitingAuth && typ == packet.DISCONNECT: // [MQTT-3.1.2-30]
		c.state = stClosed
		return errDisconnected
	case c.state == stNew: // [MQTT-3.1.0-1]
		return c.connectFailed(&closeError{code: packet.ProtocolError, text: "first packet is " + typ.String()})
	}
	return c.refuseConnect(t, packet.ProtocolError, "unexpected "+typ.String())
}

func (c *conn) onPingreq(t *worker, b []byte, hdr int) error {
	if len(b) != hdr {
		return c.fail(t, packet.MalformedPacket, "PINGREQ with a body")
	}
	return c.b.shape.answerPing(t, c)
}

func (t *worker) sendPingresp() {
	t.answers = append(t.answers, byte(packet.PINGRESP)<<4, 0) // [MQTT-3.12.4-1]
	t.counts.out[packet.PINGRESP]++
}

// failMalformed ends the connection because of a packet that cannot be parsed, with the reason code that the error
// carries.
func (c *conn) failMalformed(t *worker, b []byte, err error) error {
	code, text := packet.MalformedPacket, err.Error()
	var e *packet.Error
	if errors.As(err, &e) {
		code, text = e.Code, e.Text // without the code, which is reported separately
	}
	if c.state == stNew && packet.FrameType(b) != packet.CONNECT {
		return c.connectFailed(&closeError{code: code, text: "first packet: " + err.Error()})
	}
	return c.fail(t, code, text)
}

// fail ends the connection because the client broke the protocol. MQTT 5 clients are told why. [MQTT-4.13.1-1],
// [MQTT-3.14.0-1]
func (c *conn) fail(t *worker, code packet.Reason, text string) error {
	if c.state != stOnline {
		return c.refuseConnect(t, code, text)
	}
	c.reportBadPacket(code, text)
	return c.disconnect(t, code, text)
}

// endConnection ends the connection of a client that has kept to the protocol, but cannot be served further. MQTT 5
// clients are told why. Use fail for a packet that the standard forbids.
func (c *conn) endConnection(t *worker, code packet.Reason, text string) error {
	c.logEnd("connection ended", code, text)
	return c.disconnect(t, code, text)
}

// disconnect ends the connection, with a DISCONNECT to an MQTT 5 client.
func (c *conn) disconnect(t *worker, code packet.Reason, text string) error {
	if err := c.endBatch(t); err != nil {
		return err
	}
	if c.ver >= packet.V5 {
		d := packet.Disconnect{Code: code, ServerReference: c.b.serverReference(code)}
		if c.flags&flagNoProblemInfo == 0 {
			d.ReasonString = text
		}
		if max := int(c.s.maxPacket); max > 0 && d.Length(c.ver) > max { // [MQTT-3.14.2-3]
			d.ReasonString = ""
		}
		if max := int(c.s.maxPacket); max == 0 || d.Length(c.ver) <= max {
			t.answers = d.Append(t.answers, c.ver)
			t.counts.out[packet.DISCONNECT]++
		}
	}
	return c.close(code, text)
}

// close ends the connection without a packet.
func (c *conn) close(code packet.Reason, text string) error {
	c.state, c.code = stClosed, code
	return &closeError{code: code, text: text}
}

// pause makes Feed stop after this packet.
func (c *conn) pause() error {
	c.flags |= flagInputPaused
	return transport.ErrPaused
}

// Timeout implements transport.Handler.
func (h *handler) Timeout(tt *transport.Turn, tc *transport.Conn) error {
	c, t := tc.Data.(*conn), tt.Local.(*worker)
	t.begin(tt)
	defer t.finish(c)
	switch c.state {
	case stOnline:
		c.logKeepAliveTimeout()
		return c.disconnect(t, packet.KeepAliveTimeout, "keep alive timeout") // [MQTT-3.1.2-22]
	case stDisconnecting:
		c.state = stClosed
		return errDisconnected
	case stNew:
		return c.connectFailed(errNoConnect)
	case stAuthenticating, stAwaitingAuth, stAuthorizingWill:
		return c.refuseConnect(t, packet.ServerUnavailable, "not authenticated in time")
	}
	return c.refuseConnect(t, packet.ServerUnavailable, "session not free in time")
}

// Gone implements transport.Handler. It is called once for each connection, as the last thing.
func (h *handler) Gone(tt *transport.Turn, tc *transport.Conn, err error) {
	c, t := tc.Data.(*conn), tt.Local.(*worker)
	t.begin(tt)
	defer t.finish(c)
	c.onGone(t, err)
}

func (c *conn) onGone(t *worker, err error) {
	defer t.emit(c.endedEvent(t, err)) // at the end, because messages are sent to the session until detach
	c.releaseSlot()
	if c.flags&(flagLargePacket|flagAwaitsMemory) != 0 {
		c.releaseLargePacket(t)
	}
	t.b.largeMessages.release(c, nil)
	if c.flags&flagDiscarding != 0 {
		t.b.discarded.Delete(c)
	}
	if c.paced {
		c.endPacing(t)
	}
	c.endsAt(t, time.Time{})
	was := c.state
	c.state = stClosed
	switch {
	case was == stDisconnecting: // onDisconnect has detached the session
	case c.s != nil:
		c.detach(t, err, nil)
	case was == stClosed: // connectFailed was called
	case c.connect != nil:
		_ = c.connectFailed(fmt.Errorf("ended before CONNACK: %w", err))
	case err != nil && !errors.Is(err, io.EOF):
		_ = c.connectFailed(err)
	}
}

// describe returns the Client that events, authenticators and authorizers get.
func (c *conn) describe() *Client {
	if i := c.client.Load(); i != nil {
		return i
	}
	i := &Client{
		Address: c.io.RemoteAddr(), Listener: c.io.Listener().URL(), Version: c.ver,
		FromCertificate: c.flags&flagUserFromCertificate != 0, io: c.io,
	}
	if c.s != nil {
		i.ID = c.s.ClientID()
	}
	if u := c.connect; u != nil {
		i.ID, i.Username, i.Grant, i.Proof = u.id, u.Username, u.grant, u.proof
	}
	return i
}

// sharedClient returns the same Client each time, which has room for what the broker remembers about it.
func (c *conn) sharedClient() *Client {
	if i := c.client.Load(); i != nil && i.authorizerDone != nil {
		return i
	}
	i := *c.describe()
	i.authorizerDone = func() { c.signal(sigAuthorized) }
	c.client.Store(&i)
	return &i
}
