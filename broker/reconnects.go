package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/reconnect"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// throttle delays clients that reconnect too often, before they take the session from another connection.
func (c *conn) throttle(w *worker) error {
	u := c.connect
	if u.notBefore == 0 {
		wait := c.countReconnect(w)
		if wait == reconnect.TooOften {
			return c.refuseConnect(w, packet.ConnectionRateExceeded, "this client identifier connects too often")
		}
		u.notBefore = w.nowNano + int64(wait)
		if wait > 0 {
			c.b.stats.Flapping.Add(1)
		}
	}
	if left := u.notBefore - w.nowNano; left > 0 {
		c.io.WakeAfter(w.turn, time.Duration(left))
		return transport.ErrPaused
	}
	return nil
}

// countReconnect records a connection attempt, and logs a warning if the client reconnects constantly. It returns how
// long the connection must be delayed, or reconnect.TooOften if it must be refused.
func (c *conn) countReconnect(w *worker) (wait time.Duration) {
	id := c.connect.id
	user := c.userTag(w)
	other := c.b.registry.connected(id)
	disruptive := other != nil || c.b.load.Level() >= Crowded
	before, often, wait := c.b.reconnects.Count(
		reconnect.Client{ID: id, User: user}, c.io.Peer().Addr(), w.nowNano, w.opts.MaxReconnects, disruptive)
	switch {
	case wait == reconnect.TooOften:
	case other != nil && !other.io.HungUp(): // a client that has closed its old connection displaces no one
		if n := c.b.takeovers.Add(reconnect.HashedClient{ID: c.b.hash(id), User: user}, time.Now(), often); n > 0 {
			c.logTakeovers(other, n)
		}
	case often:
		c.b.log.Warn("client reconnects too often",
			"client", id, "address", c.io.RemoteAddr(), "before", before.String())
	}
	return wait
}

// logTakeovers warns that connections with the same client identifier keep replacing each other. n is the number of
// takeovers. The two addresses are sorted, so that repeated warnings look alike.
func (c *conn) logTakeovers(other *conn, n int) {
	a := c.io
	b := other.io
	if b.Peer().Addr().Less(a.Peer().Addr()) {
		a, b = b, a
	}
	hint := "give each device its own identifier"
	if a.Peer().Addr() == b.Peer().Addr() {
		hint = "if two programs at this address have the identifier, give each its own; " +
			"one device that sleeps without a DISCONNECT looks the same, and needs no change"
	}
	c.b.log.Warn("connections with the same client identifier keep replacing each other",
		"client", c.connect.id, "address", a.RemoteAddr(), "other", b.RemoteAddr(), "takeovers", n, "hint", hint)
}
