package client

import (
	"slices"

	"github.com/myelin-mqtt/myelin/topic"
)

// route holds the handlers for a topic.
type route struct {
	topic    string
	ids      []uint32   // Subscription Identifiers in the messages
	handlers []Handler  // none if the messages are unwanted
	respond  Handler    // passes the messages to Request before the handlers get them; may be nil
	one      [1]Handler // storage for handlers
	oneGroup [1]*group  // storage for groups
	// responses is set if only Request subscribes to the messages.
	responses bool

	groups   []*group       // to which the handlers belong
	byTopic  bool           // the groups were found by the topic, because no identifier is known
	siblings siblings       // only with Options.Encryption
	sealed   *sealedMessage // only in the route of a single copy; see routeSealed
}

// Limits of the route cache.
const (
	maxRoutes = 1024
	longRoute = 256
)

// routes caches the routes of recent topics. Every change of a subscription clears it.
type routes struct {
	last *route
	by   map[string]*route
}

// routeFor returns the route of a message with the Subscription Identifiers ids; mu is held.
func (c *Client) routeFor(name []byte, ids []uint32) *route {
	r := c.routes.last
	if r == nil || r.topic != string(name) {
		r = c.routes.by[string(name)]
	}
	if r == nil || !slices.Equal(r.ids, ids) {
		r = &route{topic: string(name), ids: slices.Clone(ids)}
		c.resolveHandlers(r)
		c.routes.add(r)
	}
	c.routes.last = r
	return r
}

func (s *routes) add(r *route) {
	if len(r.topic) > longRoute {
		return
	}
	if s.by == nil {
		s.by = make(map[string]*route)
	}
	if len(s.by) >= maxRoutes {
		clear(s.by)
	}
	s.by[r.topic] = r
}

// resolveHandlers finds the handlers for a route; mu is held.
func (c *Client) resolveHandlers(r *route) {
	found := r.oneGroup[:0]
	add := func(g *group) {
		if !slices.Contains(found, g) {
			found = append(found, g)
		}
	}
	for _, id := range r.ids {
		// In an older session the identifier may have belonged to another subscription.
		if g := c.groups[id]; g != nil && slices.ContainsFunc(g.names, func(f string) bool { return topic.Match(f, r.topic) }) {
			add(g)
		}
	}
	addMatching := func(name string) {
		for _, all := range c.tree.Matching(name) {
			for _, f := range all {
				add(f.group)
			}
		}
	}
	if len(found) == 0 {
		r.byTopic = true
		addMatching(r.topic)
	} else if c.o.Encryption != nil {
		r.siblings = c.findSiblings(r.topic, found)
	}
	if c.sharesSubscription(r.topic, found) {
		add(&c.requests.shared)
	}
	if len(found) == 0 && c.o.OnMessage == nil {
		// EMQX treats $queue/FILTER as a shared subscription, and sends its messages without the prefix.
		addMatching("$queue/" + r.topic)
	}
	if len(found) == 0 && c.o.OnMessage != nil {
		add(&c.unmatched)
	}
	c.setGroups(r, found)
}

// setGroups gives a route the handlers of the groups.
func (c *Client) setGroups(r *route, groups []*group) {
	r.groups = groups
	r.handlers = r.one[:0]
	// An encrypted message can be decrypted only once, so it cannot go both directly to Request and through the inbox.
	direct := !c.o.Inline && (len(groups)+len(r.siblings.all) == 1 || c.o.Encryption == nil)
	for _, g := range groups {
		if g.responses && direct {
			r.respond = g.h
		} else {
			r.handlers = append(r.handlers, g.h)
		}
	}
	r.responses = len(groups) == 1 && groups[0].responses
}

// routeTo returns a route for one message that is like another route, but leads to the given groups. It returns nil if
// there are none.
func (c *Client) routeTo(like *route, groups []*group) *route {
	if len(groups) == 0 {
		return nil
	}
	r := &route{topic: like.topic, siblings: like.siblings}
	c.setGroups(r, slices.Clone(groups))
	return r
}
