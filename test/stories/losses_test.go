//go:build unix

package stories

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/topic"
)

// overhead is more than a PUBLISH of a story needs besides its payload.
const overhead = 32

// drop notes a loss that the broker has counted.
func (m *model) drop(e event) {
	if e.client != "" && e.name != "" && e.why == broker.DropQueueFull &&
		!slices.ContainsFunc(m.claims, func(c *claim) bool { return c.name == e.name && c.concernsClient(e.client) }) {
		m.fail("message queued without a claim", "%s is dropped from the queue of %s, where it does not belong", e.name, e.client)
	}
	if e.why == broker.DropRefused && (e.name == "" || e.name == "empty") { // it is no loss of a message that was accepted
		return
	}
	if e.why == broker.DropWithdrawn { // the answer names the message, see model.withdraw
		return
	}
	if e.why == broker.DropRejected { // the client's answer settles the claim
		return
	}
	l := new(loss)
	if e.why == broker.DropDenied && e.name == "" && m.rules.denies(e.client, "write", e.topic) {
		l.among = append(l.among, new(claim)) // it may be an empty message of this client, which was not accepted
	}
	for _, c := range m.claims {
		if c.state > sent || c.refused || c.surelyLost || (e.name != "" && c.name != e.name) || (e.topic != "" && c.topic != e.topic) {
			continue
		}
		if e.client != "" && !c.concernsClient(e.client) {
			continue
		}
		if m.justifies(c, e) {
			l.among = append(l.among, c)
		} else if e.name != "" || c.counted == "" {
			c.counted = e.why.String()
		}
	}
	m.losses = append(m.losses, l)
	m.markCertain(l)
}

// assign finds a loss for a claim. It takes one from another claim if there is a second one for that.
func (m *model) assign(c *claim, tried map[*loss]bool) bool {
	for _, l := range m.losses {
		if l.settles == nil && slices.Contains(l.among, c) {
			l.settles = c
			return true
		}
	}
	for _, l := range m.losses {
		if !tried[l] && slices.Contains(l.among, c) {
			tried[l] = true
			if m.assign(l.settles, tried) {
				l.settles = c
				return true
			}
		}
	}
	return false
}

func (c *claim) concernsClient(id string) bool {
	if c.group == nil {
		return c.session.id == id
	}
	return slices.ContainsFunc(slices.Concat(c.group.members, c.former), func(s *session) bool { return s.id == id })
}

// mayBeLost reports whether a claim is a candidate of a counted loss.
func (m *model) mayBeLost(c *claim) bool {
	return slices.ContainsFunc(m.losses, func(l *loss) bool { return slices.Contains(l.among, c) })
}

// markCertain marks the candidates of a loss if the broker has counted as many losses among them as they are.
func (m *model) markCertain(l *loss) {
	alike := 0
	for _, other := range m.losses {
		if slices.Equal(other.among, l.among) {
			alike++
		}
	}
	for _, c := range l.among {
		c.surelyLost = c.surelyLost || alike >= len(l.among)
	}
}

// justifies reports whether the situation is a reason to drop the message of a claim.
func (m *model) justifies(c *claim, e event) bool {
	if c.state == sent && e.why == broker.DropDenied && !m.mayRead(c.to, c.topic) { // it is not sent again
		return true
	}
	if c.state == sent && c.group == nil && e.why != broker.DropSessionEnded && m.shape != inCluster {
		return false // [MQTT-4.4.0-1]; in a cluster the queue also holds the messages in flight
	}
	atMostOnce := c.qos == 0 || slices.Contains(c.levels, 0)
	switch e.why {
	case broker.DropExpired:
		return c.expires.possibly(e.at)
	case broker.DropQueueFull, broker.DropRefused:
		if c.retained && !m.mayBePushedOut(c) {
			return false
		}
		return c.overflowed || slices.ContainsFunc(m.sessions, func(s *session) bool { return m.overflows(s, c, e.at) })
	case broker.DropSlow:
		return m.isSlow(c)
	case broker.DropDiskFull:
		return m.diskFull && atMostOnce && !c.retained
	case broker.DropUnsubscribed:
		return c.group == nil && c.session != nil && !c.session.wants(c.topic)
	case broker.DropDenied:
		if atMostOnce && slices.ContainsFunc(c.former, func(s *session) bool { return s.id == e.client }) {
			return true // it is not handed on, and need not follow an UNSUBSCRIBE; see section 3.10.4
		}
		return len(m.receivers(c)) == 0 || (c.group == nil && !c.session.wants(c.topic))
	case broker.DropSessionEnded, broker.DropNoMember:
		if c.group == nil {
			return c.session.ended
		}
		return (c.state == sent && c.to.ended) || c.stranded
	}
	return false
}

// mayBePushedOut reports whether newer live messages may have pushed a retained one out of a full queue.
func (m *model) mayBePushedOut(c *claim) bool {
	if m.settings.text("policy") != "" {
		return false
	}
	return c.overflowed || m.count(func(x *claim) bool { return m.isNewFor(x, c.session) }) > 0
}

func (m *model) isNewFor(c *claim, s *session) bool {
	return !c.retained && c.made == m.step && c.concerns(s)
}

// noteStranded marks the claims of groups that no member can take now. An absent member takes none with QoS 0.
func (m *model) noteStranded() {
	for _, c := range m.claims {
		c.stranded = c.stranded || (c.group != nil && !slices.ContainsFunc(m.receivers(c), func(s *session) bool {
			return !slices.Contains(c.barred, s) && (s.link != nil || min(c.qos, s.subs[c.group.filter].QoS()) > 0)
		}))
	}
}

// noteOverflows marks the messages in flight that the full queue of a cluster may have dropped. It counts such a loss
// only when the connection ends without an acknowledgement, and the queue may be short by then.
func (m *model) noteOverflows() {
	if m.shape != inCluster {
		return
	}
	for _, c := range m.claims {
		if c.state == sent && !c.overflowed {
			c.overflowed = m.overflows(c.to, c, m.began)
		}
	}
}

func (s *session) wants(name string) bool {
	for filter := range s.subs {
		if topic.Match(plain(filter), name) {
			return true
		}
	}
	return false
}

// overflows reports whether the queue of a session may exceed its limit with a claim. Expired messages do not count.
// Retained ones take half of the queue at most, and a will may fill it to twice its limit.
func (m *model) overflows(s *session, c *claim, at time.Time) bool {
	if m.waitsFor(s, c) {
		return false
	}
	n := 1
	retained := 0
	limit := m.queueLimit(s)
	size := c.bytes()
	retainedSize := 0
	byteLimit := m.byteLimit(s)
	if c.will && !c.retained && c.made == m.step {
		limit = 2 * limit
		byteLimit = 2 * byteLimit
	}
	if s.link != nil { // what it has not read may be in flight
		at = s.link.unreadAt
	}
	for _, x := range m.claims {
		if x != c && ((x.to == s && (x.state == sent || x.state == released)) ||
			(x.state == waiting && x.concerns(s) && !x.retained && !x.refused && !x.surelyLost && !x.expires.certainly(at))) {
			n++
			size += x.bytes()
		} else if x.retained && x.session == s && x.state == waiting {
			retained++
			retainedSize += x.bytes()
		}
	}
	return c.concerns(s) && (n+min(retained, max(m.queueLimit(s)/2, 1)) > limit || (n+retained > 1 && size+retainedSize > byteLimit))
}

// waitsFor reports whether the publisher of a claim has to wait for a session, which then loses nothing to a burst.
// Client p has no queue of its own that could release it. The copies of one message must fit into the queue together.
func (m *model) waitsFor(s *session, c *claim) bool {
	if c.qos == 0 || slices.Contains(c.levels, 0) {
		return false
	}
	l := s.link
	copies := m.count(func(x *claim) bool { return x.message == c.message && x.concerns(s) })
	if copies > 1 && copies*c.bytes() > m.byteLimit(s) {
		return false
	}
	return m.settings.number("rate") > 0 && c.from == "p" && c.step == m.step && c.group == nil && l != nil && !l.holds && !l.stalls
}

// bytes returns what a message counts in a queue.
func (m *message) bytes() int { return len(m.topic) + max(m.size, len(m.name)) }

// isSlow reports whether a client has more live QoS 0 messages to read than the outbound limit allows. Messages in
// flight and a backlog do not make it slow. Neither do the retained messages, or else the largest one.
func (m *model) isSlow(c *claim) bool {
	return !c.retained && c.step == m.step && slices.ContainsFunc(m.sessions, func(s *session) bool {
		sum := 0
		retained := 0
		largest := 0
		since := m.step
		if s.link != nil {
			since = s.link.unread
		}
		for _, x := range m.claims {
			switch {
			case x == c || !x.concerns(s):
			case x.retained && x.made >= since:
				retained += x.size
			case x.retained || x.step < since:
			case x.group != nil || slices.Contains(x.levels, 0):
				sum = sum + x.size + overhead
				largest = max(largest, x.size)
			}
		}
		return c.concerns(s) && sum-max(largest-retained, 0) > m.outboundLimit()
	})
}

func (m *model) outboundLimit() int {
	return cmp.Or(m.settings.number("outbound"), broker.DefaultMaxOutboundBytes)
}
