package broker

import (
	"errors"
	"io"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// The functions in this file report what happens to connections, subscriptions and wills: to the counters, the log, the
// lists of recent failures and Options.Events. They decide nothing. Lost messages are reported in drops.go.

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
	c.recordFailure(c.s.ClientID(), t.nowNano, err)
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
	id, user := "", ""
	if c.connect != nil {
		id, user = c.connect.id, c.connect.Username
	}
	address := c.io.RemoteAddr()
	c.b.log.Warn("connection refused", "client", id, "address", address, "code", code.String(), "err", text)
	c.b.failures.add(Failure{
		At: c.b.wall(c.b.now()), ClientID: id, Username: user, Address: address, Refused: true, Code: code, Text: text,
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

func (c *conn) reportSubscribed(t *worker, filter string, granted packet.QoS) {
	if f := t.opts.Events.Subscribed; f != nil {
		f(c.describe(), filter, granted)
	}
}

func (c *conn) reportUnsubscribed(t *worker, filter string) {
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

// reportRevokedFilter reports a subscription that the access rules have removed.
func (c *conn) reportRevokedFilter(t *worker, filter string) {
	c.b.stats.revoked.Add(1)
	c.reportUnsubscribed(t, filter)
}

// logRevocations logs how many subscriptions the access rules have removed, and how many they have given a lower QoS.
func (c *conn) logRevocations(s *session, first revocation, removed, lowered int) {
	c.b.log.Warn("subscriptions revoked", "client", s.ClientID(), "user", c.sharedClient().Username, "address", c.io.RemoteAddr(),
		"filters", removed, "lower_qos", lowered, "first", first.filter, "rule", first.rule)
}

// reportWillRevoked reports a will that the access rules have removed.
func (b *Broker) reportWillRevoked(t *worker, s *session, w *sessionWill, who *Client) {
	b.stats.deniedPubs.Add(1)
	b.log.Warn("will revoked", "client", s.ClientID(), "user", who.Username, "address", who.Address,
		"topic", string(w.Msg.Topic()), "rule", t.decidingRule())
}
