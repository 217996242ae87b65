package client

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/packet"
)

// The client renews its subscriptions if the server has lost the session. No call of the program waits for a renewal.
// So a subscription whose renewal fails keeps its handler, and the client asks again until the server agrees or the
// program unsubscribes.

// locateSession decides which session a new connection has, because each server may keep its own. A session is named
// after its home, the server on which the client has first used it. mu is held.
//
// Before MQTT 5.0, each renewal repeats the retained messages [MQTT3-3.8.4-3]. So a server that has the session at the
// first visit is taken for a node of the same cluster as the previous server.
func (c *Client) locateSession(conn *connection) {
	home := c.homeOf(conn.server)
	switch {
	case !conn.ack.SessionPresent:
		home = cmp.Or(home, conn.server)
		for _, f := range c.filters {
			f.homes = slices.DeleteFunc(f.homes, func(h string) bool { return h == home })
		}
	case home == "" && conn.version < packet.V5:
		home = c.homeOf(c.session.Server)
	}
	if c.homeOf(conn.server) == "" {
		c.homes = append(c.homes, serverHome{conn.server, cmp.Or(home, conn.server)})
	}
}

// serverHome names the session that a server has. A list of them takes less memory than a map.
type serverHome struct{ server, home string }

// homeOf returns the home of a server's session, or "" before the first visit; mu is held.
func (c *Client) homeOf(server string) string {
	for _, x := range c.homes {
		if x.server == server {
			return x.home
		}
	}
	return ""
}

// resubscribe renews the subscriptions that a new connection lacks, and sends unanswered calls again; mu is held.
func (c *Client) resubscribe(conn *connection, sessionLost bool) {
	unanswered := slices.Clone(c.calls)
	for _, x := range unanswered {
		x.id = 0
	}
	if sessionLost {
		c.routes = routes{}
		for _, x := range c.renewals(func(*subscribed) bool { return true }) {
			x.group.names = nil // the new session has none of the group's former filters
			for _, filter := range x.filters {
				x.group.names = append(x.group.names, c.filters[filter].name)
			}
			c.sendRenewal(conn, x)
		}
	} else {
		c.renewMissing(conn)
	}
	for _, x := range unanswered {
		c.sendCall(conn, x)
	}
}

// renewMissing asks for the subscriptions that the connection's session may lack; mu is held.
func (c *Client) renewMissing(conn *connection) {
	home := c.homeOf(conn.server)
	for _, x := range c.renewals(func(f *subscribed) bool { return f.refusals > 0 || !slices.Contains(f.homes, home) }) {
		for i := range x.subs { // an existing subscription gets no retained messages [MQTT-3.3.1-10]
			x.subs[i].RetainHandling = max(x.subs[i].RetainHandling, 1)
		}
		c.sendRenewal(conn, x)
	}
}

// renewals builds the SUBSCRIBE calls that renew subscriptions, one call per group. It includes each subscription for
// which isDue returns true, unless an unanswered call already names the same filter. mu is held.
func (c *Client) renewals(isDue func(*subscribed) bool) map[*group]*call {
	asked := map[string]bool{}
	for _, x := range c.calls {
		for _, filter := range x.filters {
			asked[filter] = true
		}
	}
	calls := map[*group]*call{}
	for filter, f := range c.filters {
		if asked[filter] || !isDue(f) {
			continue
		}
		x := calls[f.group]
		if x == nil {
			x = &call{kind: packet.SUBSCRIBE, group: f.group, renews: true, done: make(chan struct{})}
			calls[f.group] = x
		}
		x.subs = append(x.subs, f.s)
		x.filters = append(x.filters, filter)
	}
	return calls
}

func (c *Client) sendRenewal(conn *connection, x *call) {
	for _, part := range c.parts(x) {
		c.calls = append(c.calls, part)
		c.sendCall(conn, part)
	}
}

// endRenewal records the result of the call x, which tried to renew subscriptions, and schedules a retry for any that
// failed. x.codes is nil if the call could not be sent. mu is held.
func (c *Client) endRenewal(x *call, err error) {
	isNews := false
	for i, filter := range x.filters {
		f := c.filters[filter]
		switch {
		case f == nil || f.group != x.group: // the program has ended or replaced the subscription
		case x.codes == nil || x.codes[i].Failed():
			isNews = isNews || f.refusals == 0
			c.scheduleRenewal(f.refusals)
			f.refusals++
		case f.refusals > 0:
			f.refusals = 0
			c.alarm.Info("the subscription is renewed", "filter", filter)
		}
	}
	if isNews {
		c.alarm.Error("cannot renew subscriptions; their messages are missed while the client keeps trying", "err", err)
	}
}

// scheduleRenewal starts the backoff timer for retrying refused subscriptions, unless it is already running; mu is
// held.
func (c *Client) scheduleRenewal(earlierRefusals int) {
	if c.renewal != nil {
		return
	}
	pause := retry.Spread(retry.Pause(c.o.MinBackoff, c.o.MaxBackoff, earlierRefusals))
	c.renewal = time.AfterFunc(pause, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.renewal = nil
		if c.conn != nil && !c.leaving && !c.ended { // otherwise the next connection asks
			c.renewMissing(c.conn)
		}
	})
}
