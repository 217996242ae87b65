//go:build unix

package stories

import (
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
)

// claim is the right of one session, or of one group, to one message. A delivery settles it, or a justified loss.
type claim struct {
	*message
	session    *session
	group      *group
	filters    []string     // the subscriptions of the session that it is for
	identifier string       // the filter whose subscription identifier it has
	levels     []packet.QoS // with which it may come; a group adds the one of its member
	barred     []*session   // those that the rules did not allow to read it when it was published; see also barDropped
	former     []*session   // members that have left the group since
	retained   bool         // it is for a new subscription
	optional   bool         // it may come, but need not
	refused    bool         // the publisher was refused, so it is optional and takes no room
	flagged    bool         // it may come with the retain flag
	reflagged  bool         // but only because its subscription was replaced
	stranded   bool         // at some time in this step no member of its group could take it
	repeat     bool         // it may come again, as QoS 1 allows
	volatile   bool         // its group had no durable member, so a single broker keeps it in memory
	made       int          // the step in which it began to wait

	state     state
	to        *session   // from here on for a message that was sent
	sentWith  packet.QoS //
	id        uint16
	settled   time.Time
	overtaken string // what has come too early
	unordered bool   // it is retained, and live messages need not wait for it any longer
	counted   string // a drop that was counted for it without a justification

	surelyLost bool // the counted losses leave no doubt about it
	overflowed bool // it was in flight while its queue in a cluster was full
	setAside   bool // it waited behind retained messages when its client left, and so may be outside the queue's limits
	rejected   bool // the client's PUBREC had an error code, so no PUBREL has confirmed it
}

type state int

const (
	waiting  state = iota
	sent           // and not acknowledged
	released       // PUBREC was sent, but not PUBCOMP
	done
	lost
	withdrawn // by an operator; unlike a loss, no crash undoes that
)

// loss is a drop that the broker has counted, with the claims for which it was justified. The broker does not tell
// which subscription it has dropped a message for, so it can settle any one of them.
type loss struct {
	among   []*claim
	settles *claim
}

// unsynced is how long it may take until an acknowledgement of a subscriber is on the disk, see durability.md.
const unsynced = 2 * time.Second

// mayBeUnsaved reports whether a kill can undo a change of this time that no one has waited for.
func (m *model) mayBeUnsaved(at time.Time) bool {
	return m.began.Sub(at) < unsynced || (m.shape == onDisk && m.began.Sub(at) <= broker.DefaultSaveInterval)
}

func (c *claim) String() string {
	what := fmt.Sprintf("%s (%s, QoS %d)", c.name, c.topic, c.qos)
	if c.group != nil {
		return what + " for " + c.group.filter
	}
	return what + " for " + c.session.id
}

// sort names the sort of a claim, for the kind of a failure.
func (c *claim) sort() string {
	switch {
	case c.group != nil:
		return "shared message"
	case c.retained:
		return "retained message"
	case c.will:
		return "will"
	case c.levels[0] == 0:
		return "QoS 0 message"
	}
	return "message"
}

func (m *model) add(c *claim) {
	c.made = m.step
	m.claims = append(m.claims, c)
}

// receivers returns the sessions that could get the message of a claim, now or when their clients return.
func (m *model) receivers(c *claim) []*session {
	if c.group != nil {
		return m.readers(c.group, c.message)
	}
	if c.session.ended || !m.mayRead(c.session, c.topic) {
		return nil
	}
	return []*session{c.session}
}

// concerns reports whether a claim may be in the queue of a session.
func (c *claim) concerns(s *session) bool {
	return c.session == s || c.to == s || (c.group != nil && (slices.Contains(c.group.members, s) || slices.Contains(c.former, s)))
}

// allow lets a message also come with the QoS that a subscription has been granted.
func (c *claim) allow(granted packet.QoS) {
	if !slices.Contains(c.levels, min(c.qos, granted)) {
		c.levels = append(c.levels, min(c.qos, granted))
	}
}

// levelsFor returns each QoS with which a session may get the message of a claim.
func (c *claim) levelsFor(s *session) []packet.QoS {
	if c.group != nil && s.subs[c.group.filter] != nil {
		return append(slices.Clone(c.levels), min(c.qos, s.subs[c.group.filter].QoS()))
	}
	return c.levels
}

// account checks what has happened in a step, and then that nothing is overdue. listed has the outcomes at its end.
func (m *model) account(events []event, listed, published []outcome.Outcome) {
	m.elapse()
	m.barDropped(listed)
	m.allowReplacement()
	m.noteStranded()
	m.noteOverflows()
	for _, c := range m.claims {
		c.unordered = c.unordered || (c.retained && c.state == waiting && m.stopsWaiting(c.session))
	}
	for _, e := range events { // first, because a queue may have been at its longest before any delivery
		if e.kind == dropped {
			m.drop(e)
		}
	}
	for _, e := range events {
		if e.link != nil && e.link.session != nil && e.kind == received {
			m.receive(e)
		} else if e.link != nil && e.link.session != nil {
			m.acknowledge(e)
		}
	}
	for _, s := range m.sessions {
		if s.link != nil && s.link.closed {
			m.fail("disconnected", "the broker has closed the connection of %s", s.id)
		}
	}
	for _, c := range m.claims {
		unread := slices.ContainsFunc(m.receivers(c), func(s *session) bool { return s.link != nil && s.link.stalls })
		// A node may hold a message behind retained ones while the cluster drops it from the queue, see delivery.md.
		// Client q publishes amid a SUBSCRIBE, which holds messages even if it finds no retained one.
		held := m.shape == inCluster && c.session != nil && !c.retained && (m.fetches(c.session) || c.from == "q")
		if c.state == waiting && c.surelyLost && !unread && !held {
			m.miss(c, "")
		}
	}
	for _, c := range m.claims {
		m.checkOverdue(c)
		c.stranded = false
	}
	if m.settings.has("track") {
		m.noteFates(events)
		m.checkOutcomes(listed, published)
	}
	m.sessions = slices.DeleteFunc(m.sessions, func(s *session) bool { return s.ended })
	began := m.began
	m.step++
	m.began = time.Now()
	for _, s := range m.sessions {
		clear(s.removed)
		if s.link != nil && !s.link.stalls {
			s.link.unread = m.step
			s.link.unreadAt = m.began
			s.link.slack = 0
		}
		for _, sub := range s.subs {
			if !sub.fetching.Before(began) && (s.link == nil || m.fetches(s)) {
				sub.fetching = m.began
			}
		}
	}
}

// fetches reports whether retained messages may still be on their way to a session.
func (m *model) fetches(s *session) bool {
	return slices.ContainsFunc(m.claims, func(c *claim) bool {
		return c.retained && c.session == s && (c.state == sent || c.state == released || (c.state == waiting && !m.hasRoom(s, 0)))
	})
}

// checkOverdue fails if the broker rests although it could send the message of a claim.
func (m *model) checkOverdue(c *claim) {
	if c.state == sent && c.to.link != nil && c.to.link.isIdle() {
		m.miss(c, "not sent again") // [MQTT-4.4.0-1]
	}
	if c.state != waiting || c.optional || (c.group != nil && c.expires.possibly(time.Now())) { // it may be counted later
		return
	}
	// A message of a group may wait for a slow member, but not for an absent one.
	present := slices.DeleteFunc(m.receivers(c), func(s *session) bool { return s.link == nil || slices.Contains(c.barred, s) })
	if len(present) > 0 && c.repeat && c.to.link != nil { // after a takeover it may stay with the member
		present = append(present, c.to)
	}
	if len(present) > 0 && c.group != nil { // a member that may no longer read it gives it up when its turn comes
		present = append(present, slices.DeleteFunc(slices.Clone(c.group.members), func(s *session) bool {
			return s.link == nil || slices.Contains(c.barred, s)
		})...)
	}
	if len(present) > 0 && slices.Contains(c.levels, 0) { // a message with QoS 0 stays with a member that has left
		present = append(present, slices.DeleteFunc(slices.Clone(c.former), func(s *session) bool { return s.link == nil })...)
	}
	busy := func(s *session) bool { return !m.hasRoom(s, 0) || (c.group != nil && m.isHalfFull(s)) }
	if len(present) > 0 && !slices.ContainsFunc(present, busy) {
		if c.retained && c.expires.possibly(time.Now()) { // it is not a loss that a retained message expires
			c.optional = true
			return
		}
		m.miss(c, "not delivered")
	}
}

// miss settles a claim with a loss that was counted, or fails.
func (m *model) miss(c *claim, what string) {
	switch {
	case m.assign(c, map[*loss]bool{}):
		m.settle(c, lost)
	case c.counted != "":
		m.fail(c.sort()+" dropped without a reason: "+c.counted, "%v is counted as %q, which nothing justifies", c, c.counted)
	default:
		m.fail(c.sort()+" "+what, "%v is %s, and no counter shows a loss", c, what)
	}
}

func (m *model) settle(c *claim, how state) {
	c.state = how
	c.settled = time.Now()
	if how == done && m.shape != inCluster { // a cluster may count what it has sent
		for _, l := range m.losses {
			if i := slices.Index(l.among, c); i >= 0 {
				l.among = slices.Delete(l.among, i, i+1)
				m.markCertain(l)
			}
		}
	}
}

// unaccounted reports whether a claim has neither been delivered nor counted, when all clients have got all they can.
func (m *model) unaccounted(c *claim) bool {
	return c.state == waiting && !c.optional && !c.retained && (c.group == nil || len(c.group.members) == 0 || len(m.receivers(c)) > 0)
}

func (m *model) awaitsCounts() bool {
	return slices.ContainsFunc(m.claims, func(c *claim) bool { return m.unaccounted(c) && !m.mayBeLost(c) })
}

func (m *model) finish() {
	for _, c := range m.claims {
		if m.unaccounted(c) {
			m.miss(c, "gone")
		}
	}
}

// receive finds the claim for a PUBLISH that a client has got.
func (m *model) receive(e event) {
	l := e.link
	s := e.link.session
	p := e.publish
	if p.QoS() > 0 {
		if l.flying[p.ID] || (l.window > 0 && len(l.flying) >= l.window) {
			m.fail("window exceeded", "%s gets %v with %v in flight [MQTT-3.3.4-9]", s.id, p, l.flying)
		}
		l.flying[p.ID] = true
		m.checkIdentifier(e)
	}
	ids := p.SubIDs(nil)
	if len(ids) > 1 {
		m.fail("several subscription identifiers", "%s gets %v", s.id, p)
	}
	var best *claim
	problem := "message without a claim"
	for _, c := range m.claims {
		if c.name != e.name || c.topic != e.topic || !c.concerns(s) || !m.isFor(c, ids) {
			continue
		}
		if c.state == sent && c.to == s && c.id == p.ID && p.Dup() && p.QoS() == c.sentWith && m.mayRead(s, c.topic) {
			return // [MQTT-4.4.0-1]
		}
		lacksIdentifier := len(ids) == 0 && l.version == packet.V5
		if why := m.objection(c, e); why != "" {
			problem = c.sort() + " " + why
		} else if c.repeat && c.to == s && c.id == p.ID && p.Dup() && len(p.Payload()) == 0 {
			best = c // the identifier tells empty messages apart
			break
		} else if best != nil && lacksIdentifier && c.retained && best.isUnnamed() != c.isUnnamed() {
			if c.isUnnamed() {
				best = c
			}
		} else if best == nil || (best.optional && (!c.optional || best.levelsFor(s)[0] != p.QoS())) || (best.reflagged && c.retained) {
			best = c
		} else if c.retained && !best.retained && m.mayBeLost(best) {
			best = m.liveOrRetained(best, c)
		} else if len(p.Payload()) == 0 && m.isLikelier(c, best, p.QoS()) {
			best = c
		}
	}
	if best == nil {
		m.fail(problem, "%s gets %s: %v", s.id, e.name, p)
		return
	}
	m.checkOrder(best, e)
	best.to, best.id, best.sentWith, best.optional = s, p.ID, p.QoS(), best.optional && s.link != l
	if p.QoS() == 0 {
		m.settle(best, done)
		return
	}
	best.state = sent
	if s.link != l {
		m.interruptClaim(best)
	}
}

// isUnnamed reports whether the message of a claim may come without a subscription identifier.
func (c *claim) isUnnamed() bool {
	if c.identifier == "" {
		return true
	}
	sub := c.session.subs[c.identifier]
	return sub != nil && sub.unnamed
}

// liveOrRetained chooses between two copies of a message that look the same because of Retain As Published. A drop was
// counted that may be the live copy. If that remains in doubt, the second copy need not come.
func (m *model) liveOrRetained(live, retained *claim) *claim {
	if live.overtaken != "" || (live.surelyLost && m.shape != inCluster) { // a cluster may count what it has sent
		return retained
	}
	retained.optional = true
	return live
}

// isLikelier reports whether an empty message with this QoS is rather that of c than that of an older claim.
func (m *model) isLikelier(c, older *claim, q packet.QoS) bool {
	hasFewerLevels := c.group == nil && older.group == nil && len(c.levels) < len(older.levels)
	return !c.optional && ((m.mayBeLost(older) && !m.mayBeLost(c)) || (c.qos == q && older.qos > q) || hasFewerLevels)
}

// checkIdentifier fails unless a packet identifier of a durable session is new, or repeats its message with DUP. No
// story has enough messages or crashes to use up the identifiers.
func (m *model) checkIdentifier(e event) {
	s := e.link.session
	p := e.publish
	switch before, used := s.meanings[p.ID]; {
	case s.meanings == nil:
	case !used:
		s.meanings[p.ID] = e.name
	case before != e.name:
		m.fail("identifier with two meanings", "%s gets %s with the identifier of %s: %v", s.id, e.name, before, p)
	case !p.Dup():
		m.fail("repeated without DUP", "%s gets %s again: %v [MQTT-3.3.1-1]", s.id, e.name, p)
	}
}

// isFor reports whether a PUBLISH with these subscription identifiers may be for the subscription of a claim.
func (m *model) isFor(c *claim, ids []uint32) bool {
	if len(ids) == 0 {
		return true
	}
	filter := m.filters[ids[0]-1]
	if c.group != nil {
		return filter == c.group.filter
	}
	return filter == c.identifier
}

// objection returns why a PUBLISH cannot settle a claim, or "".
func (m *model) objection(c *claim, e event) string {
	s := e.link.session
	p := e.publish
	begun := p.Dup() || (c.repeat && c.to == s) // a delivery that has begun is completed in any case
	mayFinish := begun || p.QoS() == 0          // a message with QoS 0 is not handed on
	switch {
	case c.state == withdrawn:
		return "delivered although withdrawn"
	case c.state == lost:
		return "delivered although counted as lost"
	case c.state != waiting:
		return "delivered twice"
	case c.group == nil && c.to == s && c.sentWith > 0 && c.id != p.ID: // [MQTT-4.4.0-1]
		return "repeated with another identifier"
	case (c.retained && !p.Retain()) || (p.Retain() && !c.flagged): // [MQTT-3.3.1-12]
		return "with the wrong retain flag"
	case c.group != nil && !mayFinish && !m.wasMember(s, c.group) && c.made != m.step && s.left != m.step:
		return "delivered to a former member"
	case !slices.Contains(c.levelsFor(s), p.QoS()): // [MQTT-3.8.4-8]
		return "with the wrong QoS"
	case !m.mayRead(s, c.topic):
		return "delivered against the rules"
	case !begun && c.expires.certainly(e.link.unreadAt): // [MQTT-3.3.2-5]
		return "delivered after its expiry"
	}
	return ""
}

func (m *model) acknowledge(e event) {
	hasQoS2 := func(c *claim) bool {
		return c.to == e.link.session && c.id == e.ack.ID && c.state <= released && c.sentWith == 2
	}
	if e.ack.Kind == packet.PUBACK && slices.ContainsFunc(m.claims, hasQoS2) { // it is late, and from an earlier session
		return
	}
	e.link.slack = e.behind
	if e.link.stalls {
		e.link.ackedUnread = m.step
	}
	awaitsPubrel := e.ack.Kind == packet.PUBREC && !e.ack.Code.Failed()
	if !awaitsPubrel {
		delete(e.link.flying, e.ack.ID)
	}
	for _, c := range m.claims {
		switch {
		case c.to != e.link.session || c.id != e.ack.ID || c.state > released:
		case c.state == waiting: // the PUBACK is late, and the broker may have put the message back into a queue
			c.optional = true
		case awaitsPubrel:
			c.state = released
		default:
			c.rejected = e.ack.Kind == packet.PUBREC
			m.settle(c, done)
		}
	}
}

// interrupt is the end of a session's connection.
func (m *model) interrupt(s *session) {
	for _, c := range m.claims {
		if c.to == s && c.state == sent {
			m.interruptClaim(c)
		} else if c.state == waiting && c.concerns(s) && slices.Contains(c.levelsFor(s), 0) {
			c.optional = true // it may have been on its way
		} else if c.state == waiting && c.group != nil && c.concerns(s) && c.made == m.step && slices.Contains(c.levelsFor(s), 1) {
			m.mayRepeat(c) // the member may get it just before the end, and then another one
		}
	}
	m.fetchAgain(s, m.began)
	m.noteStranded()
}

// interruptClaim returns a message that a member has not acknowledged to its group, unless it has QoS 2 [MQTT-4.8.2-4].
// The member may still get it again when it returns.
func (m *model) interruptClaim(c *claim) {
	if c.group != nil && c.sentWith == 1 {
		c.state = waiting
		c.made = m.step
		c.repeat = true
		m.mayRepeat(c)
	}
}

func (m *model) mayRepeat(c *claim) {
	again := *c
	again.state = waiting
	again.optional = true
	again.repeat = true
	again.overtaken = ""
	again.surelyLost = false
	m.add(&again)
}

// forget makes claims optional that a restart may lose, and allows what it may repeat, see durability.md.
func (m *model) forget(killed bool) {
	for _, c := range m.claims {
		switch {
		case m.shape == inMemory:
			c.optional = true
		case c.state == waiting:
			volatile := (c.session != nil && c.session.ended) || (c.group != nil && len(c.group.members) == 0) || c.volatile
			atMostOnce := (c.qos == 0 && !c.will) || (slices.Contains(c.levels, 0) && c.made != m.step)
			c.optional = c.optional || (killed && (volatile || atMostOnce))
		case killed && c.state == sent && c.sentWith == 1 && c.to.link == nil: // it is back in the queue
			c.state = waiting
			c.repeat = true
			c.optional = c.to.ended
		case killed && c.state == lost && m.mayBeUnsaved(c.settled),
			killed && c.state == done && (c.sentWith < 2 || c.rejected) && m.began.Sub(c.settled) < unsynced:
			m.mayRepeat(c)
		}
	}
}
