package replicated

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// choice describes a message for which a member of a shared subscription has to be chosen.
type choice struct {
	route.Choice
	size      int
	qos       packet.QoS
	retain    bool
	publisher string
	forbidden []uint64
	takers    []*session // the members that the message is offered to
	stored    *message   // nil unless it is handed on
}

func choiceFor(p *packet.Publish, publisher string, forbidden []uint64) *choice {
	return &choice{size: int(store.MessageSize(p)), qos: p.QoS(), retain: p.Retain(), publisher: publisher, forbidden: forbidden}
}

// choice returns the criteria for choosing another member of a shared subscription to receive m. If takers is not nil,
// only the members in that list are considered.
func (m *message) choice(takers []*session) *choice {
	c := &choice{size: m.size(), qos: m.qos, retain: m.retain, forbidden: m.forbiddenTo(), takers: takers, stored: m}
	c.Offered = takers != nil
	return c
}

// pick chooses the member that gets a message, and advances turn. It returns nil if there is none.
func (st *state) pick(g *group, turn *uint64, c *choice) *session {
	if !st.balancesGroups() {
		return g.pickInFormat1(st.rules.Shared, turn, c.publisher)
	}
	key := *turn * 0x9E3779B97F4A7C15 >> 32
	size := c.size
	if st.rules.Shared == route.Sticky && c.publisher != "" {
		key = uint64(crc32.ChecksumIEEE([]byte(c.publisher)))
	}
	members := g.members
	if c.Offered {
		members = c.takers
	}
	i, skipped := route.Pick(st.rules.Shared, len(members), *turn, key, func(i int) int {
		s := members[i]
		x := route.Member{Load: s.load(), Connected: s.node != nil && s != st.dying && !s.overdue(), MayRead: !s.isIn(c.forbidden)}
		x.MayRead = x.MayRead && !st.outcomeRulesOut(s, c.stored)
		x.Keeps = min(c.qos, s.subs.get(g.name).Options.QoS()) > 0
		limits := st.limitsOf(s)
		x.Full = x.Keeps && limits.Full(s.queue.messages, s.queue.bytes, size)
		x.Grows = x.Full && st.grows(s, size)
		if c.Offered {
			x.Full = !limits.Spare(s.queue.messages, s.queue.bytes, size)
		}
		return c.Rank(x)
	})
	if i < 0 {
		return nil
	}
	*turn += 1 + uint64(skipped)
	return members[i]
}

func (s *session) load() int { return s.queue.messages + len(s.inflight) }

// member returns the client identifier and the subscription options with which s, a member of g, receives a QoS 0
// message.
func (g *group) member(s *session) store.Member {
	sub := s.subs.get(g.name)
	return store.Member{ClientID: s.clientID, SubID: sub.ID, Retain: sub.Options.RetainAsPublished()}
}

// pickMember chooses the member of g that gets a message from the log, and returns it with its delivery options. The
// target's session is nil if no member can take the message.
func (st *state) pickMember(g *group, c *choice) target {
	s := st.pick(g, &g.turn, c)
	if s == nil {
		return target{}
	}
	st.unsaved.groups[g.name] = struct{}{}
	if c.SawFull && s.node == nil {
		st.unsettle(g)
	}
	o := newOptions(c.qos, c.retain, new(s.routeSub(s.subs.get(g.name))))
	o.flags |= store.Shared
	o.group = st.tagOf(g)
	return target{s, o}
}

// owns reports whether e was queued through the shared subscription g, judging by the entry's group tag. Older releases
// stored a shorter tag or none, so for their entries the topic must also match the filter of g.
func (g *group) owns(e entry) bool {
	if e.flags&store.Shared == 0 {
		return false
	}
	if e.group == g.tag {
		return true
	}
	hasOldTag := e.group == 0 || e.group == g.tagInFormat1()
	return hasOldTag && topic.Match(g.filter.Filter, e.message.topic())
}

// groupsOf returns the groups of which a session is a member, in the order of their names.
func (st *state) groupsOf(s *session) (groups []*group) {
	for filter := range s.subs.filters() {
		if g := st.groups[filter]; g != nil {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, byName)
	return groups
}

func byName(a, b *group) int { return cmp.Compare(a.name, b.name) }

// groupOf returns the shared subscription through which e was queued, or nil if that subscription no longer exists. The
// parameter own lists the groups that the entry's session belongs to.
func (st *state) groupOf(e entry, own []*group) *group {
	if i := slices.IndexFunc(own, func(g *group) bool { return g.owns(e) }); i >= 0 {
		return own[i]
	}
	var found *group
	if st.balancesGroups() && e.group != 0 { // the session has unsubscribed
		for _, sub := range st.matches.Find([]byte(e.message.topic())).Subs {
			if g := sub.To.group; g != nil && g.owns(e) && (found == nil || byName(g, found) < 0) {
				found = g
			}
		}
	}
	return found
}

// handOn queues the message of e for another member of its shared subscription, or drops the message if no member can
// take it. The caller has already removed e from its session. handOn releases the entry's reference to the message.
func (st *state) handOn(from *session, e removed, own []*group) {
	m := e.message
	t := target{}
	if g := st.groupOf(e.entry, own); g != nil {
		t = st.pickMember(g, m.choice(nil))
	}
	if t.session == nil {
		st.lose(from, e, store.NoMember)
		return
	}
	st.moveCopy(from, t.session, e)
	st.enqueueAll(m, []target{t}, st.irreplaceable())
	st.unreference(m)
}

// take removes a queued or in-flight entry from s and returns it. The caller takes over the entry's reference to its
// message. The message is nil if there was no such entry.
func (st *state) take(s *session, serial uint64) removed {
	if f, ok := s.inflight[serial]; ok {
		st.unsaved.session(s)
		delete(s.inflight, serial)
		return removed{f.entry, true}
	}
	return st.remove(s, serial)
}

// withdraw removes a message that will not be sent from the session s. A message of a shared subscription goes to
// another member. The parameter forbidden is true if the client may not read the message; s is then never chosen for
// that message again.
func (st *state) withdraw(s *session, serial uint64, forbidden bool) {
	e := st.take(s, serial)
	m := e.message
	if m == nil || e.flags&store.Shared == 0 {
		st.closeUnsent(s, e, forbidden)
		st.unreference(m)
		return
	}
	if i, known := slices.BinarySearch(m.forbiddenTo(), s.number); forbidden && !known {
		m.forbid(slices.Insert(slices.Clip(m.forbiddenTo()), i, s.number))
		if m.saved && !m.changed {
			m.changed = true
			st.unsaved.messages = append(st.unsaved.messages, m)
		}
	}
	st.handOn(s, e, st.groupsOf(s))
}

// eachShared calls f for each message of a shared subscription in s, until f returns false. sent says whether the
// message is in flight. f may call take to remove the entry, and then owns its reference.
func (st *state) eachShared(s *session, f func(e entry, sent bool, take func() removed) bool) {
	for _, serial := range sortedKeys(s.inflight) {
		e := s.inflight[serial].entry
		if e.message != nil && e.flags&store.Shared != 0 && !f(e, true, func() removed { return st.take(s, serial) }) {
			return
		}
	}
	for serial, e := range s.queue.all() {
		if s.queue.shared == 0 || (e.flags&store.Shared != 0 && !f(e, false, func() removed { return st.remove(s, serial) })) {
			return
		}
	}
}

// leaveGroups redistributes the shared-subscription messages of a client that has disconnected. If the client has
// unsubscribed from a group, that group's messages go to other members now. The client's remaining groups are
// rebalanced at the end of the block.
func (st *state) leaveGroups(s *session) {
	if !st.balancesGroups() || (s.queue.shared == 0 && len(s.inflight) == 0) {
		return
	}
	own := st.groupsOf(s)
	for _, g := range own {
		st.unsettle(g)
	}
	st.eachShared(s, func(e entry, sent bool, take func() removed) bool {
		member := e.group == 0 || slices.ContainsFunc(own, func(g *group) bool { return g.owns(e) })
		if (sess.Holder{Member: member}).Fate(e.qos, sent) == sess.Leaves {
			st.handOn(s, take(), own)
		}
		return true
	})
}

// unsettle marks g for rebalancing by settleGroups at the end of the block.
func (st *state) unsettle(g *group) {
	if st.balancesGroups() && st.unsettled[g.name] == nil {
		put(&st.unsettled, g.name, g)
		st.unsaved.groups[g.name] = struct{}{}
	}
}

// settleGroups moves the messages of shared subscriptions from absent members to connected members with room to spare.
func (st *state) settleGroups() {
	st.grantBudget()
	for _, name := range sortedKeys(st.unsettled) {
		if st.settleGroup(st.unsettled[name]) {
			delete(st.unsettled, name)
			st.unsaved.groups[name] = struct{}{}
		}
	}
}

// isHolder reports whether the client is absent, and may have messages that other members can take.
func (s *session) isHolder() bool {
	return s.node == nil && (s.queue.shared > 0 || len(s.inflight) > 0)
}

// noteHolder flags the groups of s if its client is absent and may hold messages that other members can take.
func (st *state) noteHolder(s *session) {
	if s.isHolder() {
		for _, g := range st.groupsOf(s) {
			g.mayBeHeld = true
		}
	}
}

func (st *state) settleGroup(g *group) (settled bool) {
	if !g.mayBeHeld {
		return true
	}
	var connected, holders []*session
	for _, s := range g.members {
		if s.node != nil {
			connected = append(connected, s)
		} else if s.isHolder() {
			holders = append(holders, s)
		}
	}
	g.mayBeHeld = holders != nil
	if connected == nil {
		return true
	}
	settled = true
	for _, s := range holders {
		if !slices.ContainsFunc(connected, st.hasSpareRoom) {
			return false
		}
		swept := st.dropExpired(s, func() bool { return !st.hasStepBudget() })
		if !swept {
			st.interrupted = true
			return false
		}
		st.eachShared(s, func(e entry, sent bool, take func() removed) bool {
			if !g.owns(e) || (sess.Holder{Member: true}).Fate(e.qos, sent) == sess.Stays {
				return true
			}
			if !st.hasStepBudget() {
				st.interrupted = true
				settled = false
				return false
			}
			c := e.message.choice(connected)
			t := st.pickMember(g, c)
			if t.session == nil {
				settled = settled && !c.SawFull
				return !c.SawFull
			}
			moved := take()
			m := moved.message
			st.spend(removalWork)
			st.moveCopy(s, t.session, moved)
			st.enqueueAll(m, []target{t}, sess.Irreplaceable)
			st.unreference(m)
			return true
		})
	}
	return settled
}
