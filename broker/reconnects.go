package broker

import (
	"net/netip"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/quota"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// reconnectLimiter remembers which clients have connected recently, to find those that reconnect all the time. It
// distinguishes users with the same client identifier, so that one user cannot slow down another.
type reconnectLimiter struct {
	mu          sync.Mutex
	histories   map[clientKey]*connectHistory
	nextCleanup int // number of histories at which old ones are removed
}

// clientKey is a client identifier and the tag of its user name.
type clientKey struct {
	id   string
	user uint32
}

// connectHistory counts the recent connections of a client.
type connectHistory struct {
	all        quota.Bucket // every connection
	disruptive quota.Bucket // connections that disturbed others
	lastAddr   netip.Addr   // of the last connection
	loggedAt   int64        // when the log last had a line about the client
}

// A client is logged when it exceeds one connection per second by a burst of logAhead.
//
// Only disruptive connections are throttled: those that replace another connection, or arrive while other clients wait.
// After a burst of Options.MaxReconnects, each one waits for throttleDelay. Parallel connections could evade the delay,
// so after twice that burst they are refused. Refusals do not count, so the client still gets in once per second. A
// script that connects for each message is never slowed down.
const (
	logAhead      = 15 * time.Second
	throttleDelay = time.Second
	maxHistories  = 1 << 16
	logAgainAfter = int64(10 * time.Minute)
)

// tooOften is returned by observe when the client must be refused.
const tooOften = -1

// observe counts a connection. most is the allowed burst of disruptive connections. wait is how long this one has to
// wait, or tooOften. tell means that the client should be named in the log; before is the address of its last
// connection.
func (v *reconnectLimiter) observe(who clientKey, from netip.Addr, now int64, most int, disruptive bool) (
	before netip.Addr, tell bool, wait time.Duration) {
	rate := quota.Per(1)
	v.mu.Lock()
	defer v.mu.Unlock()
	x := v.history(who, now)
	if x == nil {
		return before, false, 0
	}
	limit := time.Duration(most) * time.Second
	if most > 0 && disruptive && x.disruptive.Debt(rate, now) > 2*limit {
		return x.lastAddr, false, tooOften
	}
	ahead := x.all.Charge(rate, 1, now)
	before, x.lastAddr = x.lastAddr, from
	if tell = ahead > logAhead && (x.loggedAt == 0 || now-x.loggedAt > logAgainAfter); tell {
		x.loggedAt = now
	}
	if disruptive && x.disruptive.Charge(rate, 1, now) > limit && most > 0 {
		wait = throttleDelay
	}
	return before, tell, wait
}

// history returns a client's history, and creates it if necessary. It returns nil if there are too many. The caller
// holds mu.
func (v *reconnectLimiter) history(who clientKey, now int64) *connectHistory {
	if x := v.histories[who]; x != nil {
		return x
	}
	if len(v.histories) >= v.nextCleanup {
		for other, x := range v.histories {
			if x.all.Debt(quota.Per(1), now+int64(time.Second)) == 0 {
				delete(v.histories, other)
			}
		}
		v.nextCleanup = min(2*len(v.histories)+64, maxHistories)
	}
	if len(v.histories) >= maxHistories {
		return nil
	}
	if v.histories == nil {
		v.histories = map[clientKey]*connectHistory{}
	}
	x := &connectHistory{}
	v.histories[who] = x
	return x
}

// throttle delays clients that reconnect too often, before they take the session from another connection.
func (c *conn) throttle(t *worker) error {
	u := c.connect
	if u.notBefore == 0 {
		wait := c.countReconnect(t)
		if wait == tooOften {
			return c.refuseConnect(t, packet.ConnectionRateExceeded, "this client identifier connects too often")
		}
		u.notBefore = t.nowNano + int64(wait)
		if wait > 0 {
			c.b.stats.flapping.Add(1)
		}
	}
	if left := u.notBefore - t.nowNano; left > 0 {
		c.io.WakeAfter(t.turn, time.Duration(left))
		return transport.ErrPaused
	}
	return nil
}

// countReconnect counts the connection, logs clients that reconnect all the time, and returns how long this one has to
// wait, or tooOften.
func (c *conn) countReconnect(t *worker) (wait time.Duration) {
	id, user := c.connect.id, c.userTag(t)
	other := c.b.registry.connected(id)
	disruptive := other != nil || c.b.load.now() >= Crowded
	before, tell, wait := c.b.reconnects.observe(
		clientKey{id, user}, c.io.Peer().Addr(), t.nowNano, t.opts.MaxReconnects, disruptive)
	switch {
	case wait == tooOften:
	case other != nil:
		if n := c.b.takeovers.add(takeoverKey{c.b.hash(id), user}, time.Now(), tell); n > 0 {
			c.logTakeovers(other, n)
		}
	case tell:
		c.b.log.Warn("client reconnects too often",
			"client", id, "address", c.io.RemoteAddr(), "before", before.String())
	}
	return wait
}
