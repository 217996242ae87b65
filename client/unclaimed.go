package client

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

const (
	// claimTime is how long unclaimed messages may hold up the acknowledgements of later messages. Each Subscribe or
	// Unsubscribe restarts the time.
	claimTime = 2 * time.Second
	// maxDeclined is the number of filters that the client remembers after Unsubscribe.
	maxDeclined = 1024
)

// unclaimed holds received QoS 1 and 2 messages that have no handler yet. Client.mu guards it.
//
// Such messages arrive when a new client resumes an old session: the server sends the session's queue right after the
// CONNACK, before the program has called Subscribe. The client does not acknowledge unclaimed messages, so the server
// keeps them for the next connection.
type unclaimed struct {
	inherited bool      // the session was created by an earlier client
	messages  []arrival // received on the current connection, in order
	declined  []string  // recently unsubscribed filters; the server's queue may still have their messages
	review    bool      // the subscriptions have changed, so the reader must call claim
	timer     *time.Timer
	warned    bool // on this connection
}

// awaitsClaim reports whether a message has no handler and must wait for one; mu is held.
func (c *Client) awaitsClaim(a arrival) bool {
	u := &c.unclaimed
	name := a.m.Topic
	if !u.inherited || !a.reliable || len(a.to.handlers) > 0 || a.to.respond != nil {
		return false
	}
	// No handler will claim a response: the client that sent the request is gone.
	if c.isResponseTopic(name) {
		return false
	}
	return !slices.ContainsFunc(u.declined, func(filter string) bool { return topic.Match(filter, name) })
}

// keepUnclaimed keeps a copy of a message until Subscribe or Unsubscribe is called for it; mu is held.
func (c *Client) keepUnclaimed(a arrival, p *packet.Publish) {
	m := *a.m // it may be lent
	m.SubscriptionIDs = slices.Clone(m.SubscriptionIDs)
	p.Decode(&m.Message)
	a.m = &m
	c.backlog.add(a, 1)
	c.unclaimed.messages = append(c.unclaimed.messages, a)
	if c.unclaimed.timer == nil {
		c.unclaimed.timer = time.AfterFunc(claimTime, c.setAside)
	}
}

// decline records that the program does not want the messages of these filters; mu is held.
func (c *Client) decline(filters []string) {
	u := &c.unclaimed
	if !u.inherited {
		return
	}
	for _, filter := range filters {
		f, _ := topic.ParseFilter(filter) // already validated
		u.declined = append(u.declined, f.Filter)
	}
	u.declined = slices.Delete(u.declined, 0, max(0, len(u.declined)-maxDeclined))
}

// reviewUnclaimed asks the reader to recheck the unclaimed messages; mu is held. The reader does so, in claim, when the
// next packet arrives. A packet is sure to arrive, because the caller is sending a SUBSCRIBE or UNSUBSCRIBE that the
// server must answer.
func (c *Client) reviewUnclaimed() {
	u := &c.unclaimed
	if len(u.messages) == 0 {
		return
	}
	u.review = true
	u.stopTimer()
	u.timer = time.AfterFunc(claimTime, c.setAside)
	c.broadcast()
}

// claim dispatches the unclaimed messages that now have a handler, and discards the messages of unsubscribed filters;
// mu is held.
func (c *Client) claim(conn *connection) {
	u := &c.unclaimed
	all := u.messages
	u.messages = nil
	u.review = false
	for _, a := range all {
		a.to = c.routeFor([]byte(a.m.Topic), a.m.SubscriptionIDs)
		if c.awaitsClaim(a) {
			u.messages = append(u.messages, a)
			continue
		}
		c.backlog.add(a, -1)
		if a.aside {
			c.requeueAck(a.m)
		}
		if a.to.responses { // it arrived before the request, and answers an earlier one
			c.discard(a.m)
		} else {
			c.dispatch(conn, a)
		}
	}
	if len(u.messages) == 0 {
		u.stopTimer()
	}
}

// setAside stops the unclaimed messages from holding up later acknowledgements, and logs a warning. Acknowledgements
// are sent in order, so a single message that never gets a handler would otherwise block all that follow. If such a
// message does get a handler later, it is acknowledged out of order, contrary to [MQTT-4.6.0-2].
func (c *Client) setAside() {
	c.mu.Lock()
	defer c.unlock()
	u := &c.unclaimed
	u.stopTimer()
	if c.conn == nil || c.ended || len(u.messages) == 0 {
		return
	}
	for i := range u.messages {
		if a := &u.messages[i]; !a.aside {
			a.aside = true
			c.toAck.at(int(a.m.place - c.firstToAck)).aside = true
			c.ready(c.conn, a.m.place)
		}
	}
	if len(c.filters) > 0 && !u.warned { // a client without subscriptions misses nothing
		u.warned = true
		c.alarm.Warn("messages of the MQTT session have no handler; if they fill the server's window, no others arrive",
			"client", c.session.ClientID, "messages", len(u.messages), "topic", u.messages[0].m.Topic,
			"hint", "call Subscribe or Unsubscribe for them, or set Options.OnMessage")
	}
}

// requeueAck puts a message that was set aside at the end of the acknowledgement queue; mu is held.
func (c *Client) requeueAck(m *Received) {
	m.place = c.firstToAck + uint32(c.toAck.n)
	c.toAck.push(toAck{id: m.PacketID, qos: m.QoS})
	if m.QoS == 2 {
		c.opened[m.PacketID].place = m.place
	}
}

// resetUnclaimed forgets the messages of the previous connection, which the server sends again; mu is held.
func (c *Client) resetUnclaimed(conn *connection) {
	u := &c.unclaimed
	for _, a := range u.messages {
		c.backlog.add(a, -1)
		if a.m.QoS == 2 { // otherwise its copy would count as a duplicate
			delete(c.opened, a.m.PacketID)
			c.rcv.Release(a.m.PacketID)
		}
	}
	u.stopTimer()
	if !conn.ack.SessionPresent {
		c.stats.Dropped += uint64(len(u.messages))
		*u = unclaimed{}
		return
	}
	*u = unclaimed{inherited: u.inherited || conn.gen == 1, declined: u.declined}
}

func (u *unclaimed) stopTimer() {
	if u.timer != nil {
		u.timer.Stop()
		u.timer = nil
	}
}
