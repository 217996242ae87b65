package broker

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// The functions in this file report what happens to connections, subscriptions and wills: to the counters, the log, the
// lists of recent failures and activities, and Options.Events. They decide nothing. Lost messages are reported in
// drops.go.

// rememberConnect remembers a CONNECT that is about to get a successful CONNACK.
func (c *conn) rememberConnect(s *session, resumed bool) {
	u := c.connect
	x := activity{
		kind: ClientConnected, peer: c.io.Peer(), user: truncateText(u.Username), expiry: u.agreedExpiry, keepAlive: u.agreedKeepAlive,
		cleanStart: u.CleanStart, resumed: resumed, replaced: u.replaced,
	}
	if u.Will != nil {
		x.text, x.number = strings.Clone(u.Will.Topic), u.Will.Delay // a copy does not keep the payload in memory
	}
	c.remember(s, x)
}

// reportConnected reports a successful CONNACK.
func (c *conn) reportConnected(t *worker, resumed bool) {
	stateOf(c.io.Listener()).connected.Add(1)
	if st := &c.b.stats; !c.isForward() { // it is no client
		st.connects.Add(1)
		n := st.connected.Add(1)
		for peak := st.connectedMax.Load(); n > peak && !st.connectedMax.CompareAndSwap(peak, n); {
			peak = st.connectedMax.Load()
		}
	}
	if f := t.opts.Events.Connected; f != nil {
		f(c.describe(), resumed)
	}
}

// reportDisconnected reports the end of a connection that still has its session.
func (c *conn) reportDisconnected(t *worker, err error) {
	s, text := c.s, endText(err)
	if !errors.Is(err, errDisconnected) || c.code != packet.Success {
		c.b.failures.add(Failure{
			At: c.b.wall(t.nowNano), ClientID: s.ClientID(), Username: c.describe().Username, Address: c.io.RemoteAddr(),
			Code: c.code, Text: text,
		})
	}
	c.remember(s, activity{
		kind: ClientDisconnected, peer: c.io.Peer(), code: c.code, text: text, expiry: s.expiry.Load(),
		number: uint32(min(c.messages.Load()+t.counts.messages, math.MaxInt32)),
	})
	if f := t.opts.Events.Disconnected; f != nil {
		f(c.describe(), c.code, err)
	}
}

// countDisconnected counts a connection that has released its session.
func (c *conn) countDisconnected() {
	stateOf(c.io.Listener()).connected.Add(-1)
	if !c.isForward() {
		c.b.stats.connected.Add(-1)
	}
}

// reportRefused reports a connection that ends without a successful CONNACK.
func (c *conn) reportRefused(err error) {
	c.b.stats.refused.Add(1)
	code, text := packet.UnspecifiedError, err.Error()
	o, closed := errors.AsType[*closeError](err)
	if closed {
		code, text = o.code, o.text
	}
	switch {
	case errors.Is(err, transport.ErrCrowded): // transport has counted it
	case err == errNoConnect:
		c.b.stats.silent.Add(1)
	case o != nil && o.counter != nil:
		o.counter.Add(1)
	default:
		c.b.stats.refusedFor[code].Add(1)
	}
	id, user, detail := "", "", ""
	if u := c.connect; u != nil {
		id, user, detail = u.id, u.Username, u.refusal
	}
	address := c.io.RemoteAddr()
	c.b.log.Warn("connection refused", "client", id, "address", address, "code", code.String(), "err", text)
	c.b.failures.add(Failure{
		At: c.b.wall(c.b.now()), ClientID: id, Username: user, Address: address, Refused: true, Code: code, Text: text, Detail: detail,
	})
	if f := c.b.options().Events.Refused; f != nil {
		f(address, code, err)
	}
}

// Refused implements transport.Handler. It reports a connection that the transport has refused.
func (h *handler) Refused(l *transport.Listener, addr string, why error) {
	if errors.Is(why, io.EOF) {
		return // a port scan, a health check
	}
	b := h.b
	b.stats.refused.Add(1)
	url := ""
	if l != nil {
		url = l.URL()
	}
	b.log.Warn("connection refused", "address", addr, "listener", url, "err", why)
	b.failures.add(Failure{At: b.wall(b.now()), Address: addr, Refused: true, Code: packet.UnspecifiedError, Text: why.Error()})
	if f := b.options().Events.Refused; f != nil {
		f(addr, packet.UnspecifiedError, why)
	}
}

// reportBadPacket reports a packet with which a connected client has broken the protocol.
func (c *conn) reportBadPacket(code packet.Reason, text string) {
	c.b.stats.badPackets.Add(1)
	c.logEnd("packet refused", code, text)
}

// reportInvalidMessage remembers the topic of a PUBLISH that breaks the protocol. body follows the fixed header.
func (c *conn) reportInvalidMessage(body []byte) {
	if len(body) > 2 {
		name := body[2:min(len(body), 2+int(binary.BigEndian.Uint16(body)))]
		c.remember(c.s, activity{kind: MessageInvalid, text: string(name)})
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

func (c *conn) reportSubscribed(t *worker, s *session, filter string, granted packet.QoS, fresh bool) {
	x := activity{kind: ClientResubscribed, text: filter, qos: granted}
	if fresh {
		x.kind = ClientSubscribed
	}
	c.remember(s, x)
	if f := t.opts.Events.Subscribed; f != nil {
		f(c.describe(), filter, granted)
	}
}

func (c *conn) reportUnsubscribed(t *worker, s *session, filter string, why packet.Reason) {
	c.remember(s, activity{kind: ClientUnsubscribed, text: filter, code: why})
	if f := t.opts.Events.Unsubscribed; f != nil {
		f(c.describe(), filter)
	}
}

// reportRefusedFilters records and logs the refused filters of a SUBSCRIBE, except those that the access rules forbid.
func (c *conn) reportRefusedFilters(t *worker, p *packet.Subscribe, codes []packet.Reason) {
	refused, first := 0, 0
	for i, code := range codes {
		if code.Failed() && code != packet.NotAuthorized {
			c.b.refusedSubscriptions.add(RefusedSubscription{c.s.ClientID(), p.Filters[i].Filter, code, "", c.b.wall(t.nowNano)})
			if refused++; refused == 1 {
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
func (c *conn) reportDeniedFilter(t *worker, filter string) {
	c.b.stats.deniedSubs.Add(1)
	c.rememberDenial(t, Subscribe, filter)
	c.b.refusedSubscriptions.add(RefusedSubscription{c.s.ClientID(), filter, packet.NotAuthorized, t.decidingRule(), c.b.wall(t.nowNano)})
	const bit = 1 << 31 // not used by any DropReason
	if c.s.loggedDrops.Or(bit)&bit == 0 {
		c.b.log.Warn("subscription denied, further denials are only counted",
			"client", c.s.ClientID(), "user", c.sharedClient().Username,
			"address", c.io.RemoteAddr(), "filter", filter, "rule", t.decidingRule())
	}
}

// reportRevokedFilter reports a subscription that the access rules have suspended.
func (c *conn) reportRevokedFilter(t *worker, s *session, filter string) {
	c.b.stats.revoked.Add(1)
	c.reportUnsubscribed(t, s, filter, packet.NotAuthorized)
}

// logRevocations logs how many subscriptions the access rules have suspended, and how many have got a lower QoS.
func (c *conn) logRevocations(s *session, first revocation, removed, lowered int) {
	c.b.log.Warn("subscriptions revoked", "client", s.ClientID(), "user", c.sharedClient().Username, "address", c.io.RemoteAddr(),
		"filters", removed, "lower_qos", lowered, "first", first.filter, "rule", first.rule)
}

// logResumed logs that the access rules allow suspended subscriptions again.
func (c *conn) logResumed(s *session, subs []store.Sub) {
	c.b.log.Info("subscriptions resumed", "client", s.ClientID(), "user", c.sharedClient().Username, "address", c.io.RemoteAddr(),
		"filters", len(subs), "first", subs[0].Filter)
}

// reportWillRevoked reports a will that the access rules have removed.
func (b *Broker) reportWillRevoked(t *worker, s *session, w *sessionWill, who *Client) {
	b.stats.deniedPubs.Add(1)
	b.log.Warn("will revoked", "client", s.ClientID(), "user", who.Username, "address", who.Address,
		"topic", string(w.Msg.Topic()), "rule", t.decidingRule())
}
