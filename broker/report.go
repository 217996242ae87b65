package broker

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// The functions in this file report what happens to connections, subscriptions and wills: to the counters, the log and
// the stream of events. They decide nothing. Lost messages are reported in drops.go.

// reportAdmitted reports a CONNECT that is about to get a successful CONNACK.
func (c *conn) reportAdmitted(w *worker, resumed bool) {
	u := c.connect
	e := c.event(event.Admitted)
	e.Expiry = u.agreedExpiry
	e.Connect = event.Connect{KeepAlive: u.agreedKeepAlive, CleanStart: u.CleanStart, Resumed: resumed, Replaced: u.replaced}
	if u.Will != nil {
		e.Topic = u.Will.Topic
		e.Connect.WillDelay = u.Will.Delay
	}
	w.emit(e)
}

// reportConnected reports a successful CONNACK.
func (c *conn) reportConnected(w *worker, resumed bool) {
	stateOf(c.io.Listener()).connected.Add(1)
	if !c.isForward() { // it is no client
		c.b.own.connect(c)
	}
	e := c.event(event.Connected)
	e.Connect.Resumed = resumed
	c.logConnection(w, &e)
	w.emit(e)
}

// reportDisconnected reports the end of a connection that still has its session.
func (c *conn) reportDisconnected(w *worker, err error) {
	e := c.event(event.Disconnected)
	e.Code = c.code
	e.Err = err
	e.Text = c.endText(w, err)
	e.Failed = !errors.Is(err, errDisconnected) || c.code != packet.Success
	if e.Failed {
		e.Cause = &cause.Cause{Kind: c.endKind(w, err), StrayByte: c.flags&flagStrayByte != 0}
	}
	e.Expiry = c.s.expiry.Load()
	e.Messages = uint32(min(c.messages.Load()+w.counts.messages, math.MaxInt32))
	e.Silence = uint16(min(c.io.Silence(w.turn)/time.Second, math.MaxUint16))
	e.Subscribes = len(c.s.subs.All()) > 0
	e.LastSent = c.stopRecording(w)
	c.logConnection(w, &e)
	c.reportUnacknowledged(w)
	w.emit(e)
}

// countDisconnected updates the counters after a connection has released its session. sent is the number of messages
// that were sent to the client.
func (c *conn) countDisconnected(w *worker, sent uint64) {
	stateOf(c.io.Listener()).connected.Add(-1)
	if !c.isForward() {
		c.b.own.disconnect(c, c.messages.Load()+w.counts.messages, sent)
	}
}

// reportRefused reports a connection that ends without a successful CONNACK.
func (c *conn) reportRefused(err error) {
	c.b.stats.Refused.Add(1)
	code := packet.UnspecifiedError
	text := err.Error()
	o, closed := errors.AsType[*closeError](err)
	if closed {
		code = o.code
		text = o.text
	}
	switch {
	case errors.Is(err, transport.ErrCrowded): // transport has counted it
	case err == errNoConnect:
		c.b.stats.Silent.Add(1)
	case o != nil && o.counter != nil:
		o.counter.Add(1)
	default:
		c.b.stats.RefusedFor[code].Add(1)
	}
	e := event.Event{Kind: event.ConnectRefused, Address: c.io.RemoteAddr(), Code: code, Err: err, Text: text}
	e.Cause = c.refusalCause(err, code)
	if u := c.connect; u != nil {
		e.ClientID = u.id
		e.Username = u.Username
		e.Detail = u.refusal
	}
	c.b.log.Warn("connection refused", "client", e.ClientID, "address", e.Address, "code", code.String(), "err", text)
	c.b.emit(e)
}

// Refused implements transport.Handler. It reports a connection that the transport has refused.
func (h *handler) Refused(l *transport.Listener, addr string, why error) {
	if errors.Is(why, io.EOF) {
		return // a port scan, a health check
	}
	b := h.b
	e := event.Event{Kind: event.ConnectRefused, Address: addr, Code: packet.UnspecifiedError, Err: why, Text: why.Error()}
	e.Cause = &cause.Cause{Kind: cause.KindOf(why), Flaw: cause.FlawOf(why)}
	if e.Cause.Kind.Harmless() { // it gets no line in the log, and does not count as a refusal
		b.recent.Read(e)
		return
	}
	b.stats.Refused.Add(1)
	url := ""
	if l != nil {
		url = l.URL()
	}
	b.log.Warn("connection refused", "address", addr, "listener", url, "err", why)
	b.emit(e)
}

// reportBadPacket reports a packet with which a connected client has broken the protocol.
func (c *conn) reportBadPacket(code packet.Reason, text string) {
	c.b.stats.BadPackets.Add(1)
	c.logEnd("packet refused", code, text)
}

// reportInvalidMessage reports the topic of a PUBLISH that breaks the protocol. body follows the fixed header.
func (c *conn) reportInvalidMessage(w *worker, body []byte) {
	if len(body) > 2 {
		name := body[2:min(len(body), 2+int(binary.BigEndian.Uint16(body)))]
		w.emit(c.topicEvent(event.Invalid, string(name)))
	}
}

// logEnd logs why the broker ends the connection of a connected client.
func (c *conn) logEnd(msg string, code packet.Reason, text string) {
	c.b.log.Warn(msg, "client", c.s.ClientID(), "address", c.io.RemoteAddr(), "code", code.String(), "err", text)
}

func (c *conn) logKeepAliveTimeout() {
	c.b.log.Info("keep alive timeout", "client", c.s.ClientID(), "address", c.io.RemoteAddr())
}

func (c *conn) logCredentialsExpired() {
	c.b.log.Info("credentials expired", "client", c.s.ClientID(), "user", c.describe().Username, "address", c.io.RemoteAddr())
}

func (c *conn) reportSubscribed(w *worker, filter string, granted packet.QoS, fresh bool) {
	e := c.topicEvent(event.Resubscribed, filter)
	e.QoS = granted
	if fresh {
		e.Kind = event.Subscribed
	}
	w.emit(e)
}

// reportFilter reports a filter that was refused or has been removed. rule is the access rule that has decided, if any.
func (c *conn) reportFilter(w *worker, k event.Kind, filter string, code packet.Reason, rule string) {
	e := c.topicEvent(k, filter)
	e.Code = code
	e.Text = rule
	w.emit(e)
}

// reportRefusedFilters records and logs the refused filters of a SUBSCRIBE. Filters that the access rules forbid are
// left to reportDeniedFilter.
func (c *conn) reportRefusedFilters(w *worker, p *packet.Subscribe, codes []packet.Reason) {
	refused := 0
	first := 0
	for i, code := range codes {
		if code.Failed() && code != packet.NotAuthorized {
			logPrefix(c, p.Filters[i].Filter)
			c.reportFilter(w, event.FilterRefused, p.Filters[i].Filter, code, "")
			refused++
			if refused == 1 {
				first = i
			}
		}
	}
	if refused > 0 {
		c.b.log.Warn("subscription refused", "client", c.s.ClientID(), "address", c.io.RemoteAddr(), "filters", refused,
			"first", p.Filters[first].Filter, "code", codes[first].String())
	}
}

// reportDeniedFilter counts a subscription that the access rules forbid, and logs the first one of each connection.
func (c *conn) reportDeniedFilter(w *worker, filter, rule string) {
	c.b.stats.DeniedSubscriptions.Add(1)
	logPrefix(c, filter)
	c.reportFilter(w, event.FilterRefused, filter, packet.NotAuthorized, ruleName(rule))
	if c.s.firstOnConnection(markDeniedFilter) {
		c.b.log.Warn("subscription denied, further denials are only counted",
			"client", c.s.ClientID(), "user", c.sharedClient().Username,
			"address", c.io.RemoteAddr(), "filter", filter, "rule", ruleName(rule))
	}
}

// reportRevokedFilter reports a subscription that the access rules have suspended.
func (c *conn) reportRevokedFilter(w *worker, filter string) {
	c.b.stats.Revoked.Add(1)
	c.reportFilter(w, event.Unsubscribed, filter, packet.NotAuthorized, "")
}

// logRevocations logs how many subscriptions the access rules have suspended, and how many have got a lower QoS.
func (c *conn) logRevocations(s *session, first revocation, removed, lowered int) {
	c.b.log.Warn("subscriptions revoked", "client", s.ClientID(), "user", c.sharedClient().Username, "address", c.io.RemoteAddr(),
		"filters", removed, "lower_qos", lowered, "first", first.sub.Filter(), "rule", first.rule)
}

// logResumed logs that the access rules allow suspended subscriptions again.
func (c *conn) logResumed(s *session, subs []store.Sub) {
	c.b.log.Info("subscriptions resumed", "client", s.ClientID(), "user", c.sharedClient().Username, "address", c.io.RemoteAddr(),
		"filters", len(subs), "first", subs[0].Filter)
}

func (c *conn) logDeniedWill(rule string) {
	u := c.connect
	c.b.log.Warn("will denied, the client connects without it", "client", u.id, "user", c.sharedClient().Username,
		"address", c.io.RemoteAddr(), "topic", strings.Clone(u.Will.Topic), "rule", ruleName(rule))
}

// reportWillRevoked reports a will that the access rules have removed.
func (b *Broker) reportWillRevoked(will *sessionWill, rule string) {
	who := will.client
	b.stats.DeniedPublishes.Add(1)
	b.log.Warn("will revoked", "client", who.ID, "user", who.Username, "address", who.Address,
		"topic", string(will.Msg.Topic()), "rule", ruleName(rule))
}
