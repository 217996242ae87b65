//go:build unix

package stories

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// request handles the packets of one write.
func (m *model) request(l *link, all []*request) {
	s := l.session
	for i, r := range all {
		switch w := r.words; {
		case w[0] == "pub":
			m.accept(l, r)
		case !r.answered:
			m.fail("no answer", "%s has no answer to %v", l.id, w)
		case w[0] == "unsub":
			if sub := s.subs[w[1]]; sub != nil {
				s.removed[w[1]] = sub
			}
			m.unsubscribe(s, w[1], m.step)
			delete(s.suspended, w[1])
		case !m.rules.filter && !m.mayRead(s, plain(w[1])):
			if !r.code.Failed() {
				m.fail("wrong SUBACK", "%s may subscribe to %s", l.id, w[1])
			}
		case r.code != packet.Reason(w.number("qos")):
			m.fail("wrong SUBACK", "%s gets %v for %v", l.id, r.code, w)
		default:
			m.subscribe(s, w[1], subOptions(l, w))
			s.subs[w[1]].unnamed = l.version < packet.V5
			m.overtake(s, w[1], all[:i])
		}
	}
}

// overtake lets a SUBSCRIBE in a cluster take effect before the retained QoS 0 messages in front of it. Nothing has
// told the client that those have arrived. It then gets an older value as retained, and the newer ones live.
func (m *model) overtake(s *session, filter string, before []*request) {
	for _, r := range before {
		x := r.message
		if m.shape != inCluster || x == nil || x.qos > 0 || len(x.replaced) == 0 || !matches(filter, x) {
			continue
		}
		for _, c := range m.claims {
			c.optional = c.optional || (c.retained && c.session == s && c.message == x)
		}
		for _, old := range x.replaced {
			m.offer(s, filter, old, true)
		}
		m.entitle(s, x, true)
	}
}

// accept judges the broker's answer to a PUBLISH.
func (m *model) accept(l *link, r *request) {
	x := r.message
	refused := r.code.Failed() || !r.answered
	if m.rules.denies(l.id, "write", x.topic) {
		if x.qos > 0 && l.version == packet.V5 && r.code != packet.NotAuthorized {
			m.fail("wrong PUBACK", "%s gets %v for %s, which it may not publish", l.id, r.code, x.name)
		}
		r.released = true // a repeat would be a new attempt, which later rules may allow
		return
	}
	first := len(m.claims)
	if x.tracked && m.diskFull { // whatever its QoS
		if x.qos > 0 && !refused {
			m.fail("tracked on a full disk", "%s is accepted", x.name)
		}
		refused = true
	}
	m.publish(x, refused)
	if !refused {
		x.accepted = x.tracked
		return
	}
	mine := m.claims[first:]
	full := false
	for _, c := range mine {
		c.refused = true
	}
	for _, c := range mine {
		full = full || (m.settings.text("policy") == "refuse" && slices.ContainsFunc(m.sessions, func(s *session) bool {
			return s.link == nil && m.overflows(s, c, time.Now())
		}))
	}
	if !full && !(m.diskFull && (x.tracked || x.retain || len(mine) > 0 || (x.qos == 2 && l.session.expiry > 0))) {
		m.fail("refused without a reason", "%s is refused with %v, but no queue and no disk is full", x.name, r.code)
	}
	if !r.answered { // that is how 3.1.1 refuses
		m.disconnect(l, true)
	}
}

// publish gives a claim to each session and each group that is entitled to a message. A doubtful message may or may not
// have been published.
func (m *model) publish(x *message, doubtful bool) {
	x.step = m.step
	x.at = time.Now()
	if x.expiry > 0 {
		x.expires = m.after(x.expiry)
	}
	optional := doubtful || (x.name == "empty" && m.settings.number("queue") > 0) // a drop does not tell them apart
	for _, s := range m.sessions {
		m.entitle(s, x, optional)
	}
	for _, filter := range slices.Sorted(maps.Keys(m.groups)) {
		if g := m.groups[filter]; topic.Match(plain(filter), x.topic) {
			m.entitleGroup(g, x, optional)
		}
	}
	m.noteStranded()
	if x.retain {
		m.retain(x, doubtful)
	}
}

// entitle gives a session one claim for each identifier among its subscriptions that match a message [MQTT-3.3.4-5].
// Subscriptions without an identifier join the first claim.
func (m *model) entitle(s *session, x *message, doubtful bool) {
	var named, unnamed, removed []string
	for filter, sub := range s.subs {
		switch own := sub.NoLocal() && x.from == s.id; { // [MQTT-3.8.3-3]
		case own || !matches(filter, x):
		case sub.unnamed:
			unnamed = append(unnamed, filter)
		default:
			named = append(named, filter)
		}
	}
	for filter := range s.removed { // an UNSUBSCRIBE takes effect by the time of its UNSUBACK
		if matches(filter, x) {
			removed = append(removed, filter)
		}
	}
	slices.SortFunc(named, func(a, b string) int { return cmp.Compare(m.identify(a), m.identify(b)) })
	slices.Sort(removed)
	for i, filter := range named {
		filters := []string{filter}
		if i == 0 {
			filters = append(filters, unnamed...)
		}
		m.entitleCopy(&claim{message: x, session: s, filters: filters, identifier: filter}, removed, doubtful)
	}
	hadUnnamed := slices.ContainsFunc(removed, func(filter string) bool { return s.removed[filter].unnamed })
	if len(named) == 0 && (len(unnamed) > 0 || hadUnnamed) {
		m.entitleCopy(&claim{message: x, session: s, filters: unnamed}, removed, doubtful)
	}
	for _, filter := range removed {
		if !s.removed[filter].unnamed && !slices.Contains(named, filter) && (len(named) > 0 || len(unnamed) == 0) {
			m.entitleCopy(&claim{message: x, session: s, identifier: filter}, removed, doubtful)
		}
	}
}

// entitleCopy completes and adds the claim for one copy of a message. It has the highest QoS of its subscriptions
// [MQTT-3.3.4-2].
func (m *model) entitleCopy(c *claim, removed []string, doubtful bool) {
	s := c.session
	x := c.message
	c.levels = []packet.QoS{0}
	c.optional = len(c.filters) == 0
	for _, filter := range c.filters {
		sub := s.subs[filter]
		c.levels[0] = max(c.levels[0], min(x.qos, sub.QoS()))
		c.flagged = c.flagged || (x.retain && sub.RetainAsPublished())
	}
	for _, filter := range removed {
		o := s.removed[filter]
		c.levels = append(c.levels, min(x.qos, o.QoS()))
		c.flagged = c.flagged || (x.retain && o.RetainAsPublished())
	}
	away, leaving, readable := s.link == nil && s.left != m.step, s.left == m.step, m.mayRead(s, x.topic)
	switch {
	case away && c.levels[0] == 0 && !m.settings.has("qos0"):
	case !readable && m.rules.filter: // without the filter, its subscription is revoked when it returns
	default:
		c.optional = c.optional || doubtful || !readable || s.ended || (leaving && c.levels[0] == 0)
		m.add(c)
	}
}

// entitleGroup gives a group one claim, which any member can settle that may read the message.
func (m *model) entitleGroup(g *group, x *message, doubtful bool) {
	durable := slices.ContainsFunc(g.members, func(s *session) bool { return s.expiry > 0 })
	c := &claim{message: x, group: g, flagged: x.retain, volatile: !durable && m.shape != inCluster}
	for _, s := range m.sessions {
		if !m.mayRead(s, x.topic) {
			c.barred = append(c.barred, s)
		}
		if o, removed := s.removed[g.filter]; removed {
			c.former = append(c.former, s)
			c.allow(o.QoS())
		}
	}
	// Until the cluster notices that a node is dead, messages with QoS 0 go there and are lost in transit.
	inTransit := func(s *session) bool { return s.crashed == m.step && min(x.qos, s.subs[g.filter].QoS()) == 0 }
	readers := m.readers(g, x)
	c.optional = doubtful || len(readers) == 0 || slices.ContainsFunc(readers, inTransit)
	if len(g.members)+len(c.former) > 0 {
		m.add(c)
	}
}

func matches(filter string, x *message) bool {
	return !strings.HasPrefix(filter, "$share/") && topic.Match(filter, x.topic)
}

// readers returns the members of a group that may read a message.
func (m *model) readers(g *group, x *message) []*session {
	return slices.DeleteFunc(slices.Clone(g.members), func(s *session) bool { return !m.mayRead(s, x.topic) })
}

func (m *model) retain(x *message, doubtful bool) {
	if x.replaced = m.retained[x.topic]; len(x.replaced) == 0 {
		x.replaced = []*message{{name: "empty"}}
	}
	m.retained[x.topic] = []*message{x} // [MQTT-3.3.1-5]
	for _, old := range x.replaced {
		if doubtful || (x.will && old.will && old.step == m.step) { // wills of one step have no order
			m.retained[x.topic] = slices.Insert(m.retained[x.topic], 0, old)
		}
	}
	// A subscription that has not got all its retained messages may get the new one in place of the old one.
	for _, c := range m.claims {
		c.optional = c.optional || (c.retained && c.topic == x.topic && c.state == waiting)
	}
	for _, s := range m.sessions {
		for filter, sub := range s.subs {
			if !sub.fetching.Before(m.began) && topic.Match(filter, x.topic) {
				m.offer(s, filter, x, true)
			}
		}
	}
}

func (m *model) subscribe(s *session, filter string, o packet.SubOptions) {
	sub, replaced := s.subs[filter]
	if !replaced {
		sub = new(subscription)
	}
	s.subs[filter] = sub
	delete(s.suspended, filter)
	before := sub.SubOptions
	sub.SubOptions = o
	if strings.HasPrefix(filter, "$share/") {
		m.joinGroup(s, filter, before.QoS(), replaced)
		return
	}
	fetches := o.RetainHandling() == 0 || (o.RetainHandling() == 1 && !replaced) // [MQTT-3.3.1-9], [MQTT-3.3.1-10]
	// Replacing a subscription loses nothing [MQTT-3.8.4-4]. What waits may come with the old or the new QoS.
	for _, c := range m.claims {
		if c.session == s && c.state == waiting && slices.Contains(c.filters, filter) {
			var highest packet.QoS
			for _, f := range c.filters {
				if s.subs[f] != nil {
					highest = max(highest, s.subs[f].QoS())
				}
			}
			c.allow(highest)
			if !c.flagged && c.retain && o.RetainAsPublished() {
				c.flagged = true
				c.reflagged = true
			}
			c.optional = c.optional || (c.retained && fetches)
		}
	}
	if fetches {
		sub.fetching = time.Now()
		sub.fetchQoS = o.QoS()
		m.fetch(s, filter, false)
	}
}

// fetch gives a subscription its claims to retained messages.
func (m *model) fetch(s *session, filter string, optional bool) {
	for _, name := range slices.Sorted(maps.Keys(m.retained)) {
		for _, x := range m.retained[name] {
			if topic.Match(filter, name) {
				m.offer(s, filter, x, optional || len(m.retained[name]) > 1)
			}
		}
	}
}

func (m *model) offer(s *session, filter string, x *message, optional bool) {
	if x.name != "empty" { // [MQTT-3.3.1-7]
		c := &claim{
			message: x, session: s, retained: true, filters: []string{filter}, levels: []packet.QoS{min(x.qos, s.subs[filter].QoS())},
			identifier: filter, flagged: true, optional: optional || !m.mayRead(s, x.topic),
		}
		if sub := s.subs[filter]; !sub.fetching.IsZero() {
			c.allow(sub.fetchQoS)
		}
		m.add(c)
	}
}

// fetchAgain allows retained messages to come twice if their subscription was interrupted, see durability.md.
func (m *model) fetchAgain(s *session, since time.Time) {
	for filter, sub := range s.subs {
		if !sub.fetching.Before(since) {
			sub.fetching = time.Now()
			m.fetch(s, filter, true)
		}
	}
}

func (m *model) joinGroup(s *session, filter string, before packet.QoS, replaced bool) {
	if m.groups[filter] == nil {
		m.groups[filter] = &group{filter: filter}
	}
	g := m.groups[filter]
	if !replaced {
		g.members = append(g.members, s)
	}
	for _, c := range m.claims {
		if c.group == g && replaced {
			c.allow(before)
		}
	}
}

func (m *model) leaveGroup(s *session, filter string) {
	g := m.groups[filter]
	if g == nil || !slices.Contains(g.members, s) {
		return
	}
	g.members = slices.DeleteFunc(g.members, func(x *session) bool { return x == s })
	for _, c := range m.claims {
		if c.group == g {
			c.allow(s.subs[filter].QoS())
			c.former = append(c.former, s)
		}
	}
	m.noteStranded()
}

// unsubscribe removes a subscription. The messages that came for it from the given step on need not be delivered.
func (m *model) unsubscribe(s *session, filter string, since int) {
	if s.subs[filter] == nil {
		return
	}
	m.leaveGroup(s, filter)
	delete(s.subs, filter)
	for _, c := range m.claims { // [MQTT-3.10.4-2]
		if c.session == s && c.state == waiting && slices.Contains(c.filters, filter) && (c.retained || c.message.step >= since) {
			c.filters = slices.DeleteFunc(c.filters, func(f string) bool { return f == filter })
			c.optional = c.optional || len(c.filters) == 0
			for _, f := range c.filters {
				if s.subs[f] != nil {
					c.allow(s.subs[f].QoS())
				}
			}
		}
	}
}

// wasMember reports whether a session has been a member of a group at some time in this step.
func (m *model) wasMember(s *session, g *group) bool {
	_, removed := s.removed[g.filter]
	return removed || slices.Contains(g.members, s)
}
