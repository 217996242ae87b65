package client

import (
	"hash/maphash"
	"slices"
)

// Most servers send a message once for each matching subscription, with the identifier of that subscription. A copy
// whose identifier the client does not know is routed by its topic, because the subscription may be from an earlier
// run. It must then skip the handlers that have just got another copy.

// lastMessage describes the copies of the latest message, which servers send one after the other. Client.mu guards it.
type lastMessage struct {
	overlaps bool // the client has had several subscriptions at once

	seed   maphash.Seed
	topic  string
	digest uint64   // of the payload
	ids    []uint32 // of the copies so far
	served []*group
}

// routeCopy returns the route of a message that may be one of several copies; mu is held. The result is nil if its
// handlers get the message through another copy.
func (c *Client) routeCopy(m *Received, to *route) *route {
	if len(m.SubscriptionIDs) == 0 || len(to.groups) == 0 {
		c.last.topic = ""
		return to
	}
	if c.last.overlaps || c.unclaimed.inherited {
		if groups := c.last.unserved(m, to); len(groups) < len(to.groups) {
			to = c.routeTo(to, groups)
		}
	}
	if to != nil && c.o.Encryption != nil {
		return c.routeSealed(m, to)
	}
	return to
}

// unserved records a copy, and returns those groups of its route that have not got the message yet.
func (l *lastMessage) unserved(m *Received, to *route) []*group {
	digest := maphash.Bytes(l.seed, m.Payload)
	if digest != l.digest || m.Topic != l.topic || intersect(l.ids, m.SubscriptionIDs) { // it is another message
		l.topic = m.Topic
		l.digest = digest
		l.ids = l.ids[:0]
		clear(l.served)
		l.served = l.served[:0]
	}
	l.ids = append(l.ids, m.SubscriptionIDs...)
	before := len(l.served)
	for _, g := range to.groups {
		// The first message with a subscription's new identifier may merely equal the last one with its old identifier.
		mayBeNew := !to.byTopic && !g.identified
		if mayBeNew || !slices.Contains(l.served[:before], g) {
			l.served = append(l.served, g)
		}
		g.identified = g.identified || !to.byTopic
	}
	return l.served[before:]
}
