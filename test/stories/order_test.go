//go:build unix

package stories

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/autowindow"
)

// checkOrder fails if a message was overtaken, and notes which ones it overtakes.
func (m *model) checkOrder(c *claim, e event) {
	if c.overtaken != "" {
		m.fail(c.overtaken, "%v comes too late", c)
	}
	isRetainedTwin := func(x *claim) bool {
		return x.retained && x.message == c.message && x.session == c.session && x.state == waiting
	}
	mayBeTwin := !c.retained && e.retained && m.count(isRetainedTwin) > 0 // Retain As Published makes them alike
	if c.group != nil || c.repeat || c.name == "empty" || mayBeTwin {
		return
	}
	ahead := e.link.slack
	awaitsDisk := false
	for _, old := range m.claims[:slices.Index(m.claims, c)] {
		if old.state != waiting || !old.concerns(c.session) {
			continue
		}
		awaitsDisk = awaitsDisk || slices.Contains(old.levels, 2) // and so do the messages behind it
		same := old.from == c.from && old.topic == c.topic && !old.retained && !old.will && !c.will
		switch {
		case old.group != nil || old.optional || old.name == "empty":
		case c.retained:
			if !old.retained && old.retain && old.topic == c.topic && old.message != c.message && !c.optional {
				old.overtaken = "older value overtaken by the retained one"
			}
		case same && old.qos == c.qos && len(old.levels) == 1 && slices.Equal(old.levels, c.levels): // [MQTT-4.6.0-5]
			old.overtaken = "message overtaken by a later one"
		case same && m.shape != inCluster && e.publish.QoS() == 0 && !slices.Contains(old.levels, 0) && m.hasRoom(c.session, ahead):
			roomCameLater := c.step < e.link.ackedUnread // the broker may have sent c while the window was full
			if _, size := m.liveMessages(c.session); !roomCameLater && (!awaitsDisk || size < m.outboundLimit()) {
				old.overtaken = "message overtaken by one with QoS 0"
			}
		case old.retained && !old.unordered:
			old.overtaken = "retained message overtaken by a live one"
		}
		if old.qos > 0 {
			ahead++
		}
	}
}

// stopsWaiting reports whether the live messages of a session may go ahead of its retained ones: when they reach
// half of the queue's limit or the outbound limit, when they leave no room for a retained one, or when the connection
// ends.
func (m *model) stopsWaiting(s *session) bool {
	n, size := m.liveMessages(s)
	tooLarge := func(c *claim) bool {
		return c.retained && c.session == s && c.state == waiting && size+c.bytes() > m.byteLimit(s)
	}
	if n > 0 && (s.expiry > 0 || m.shape == inCluster) && m.count(tooLarge) > 0 {
		return true
	}
	return s.left == m.step || n >= m.queueLimit(s)/2 || size >= min(m.byteLimit(s)/2, m.outboundLimit())
}

func (m *model) liveMessages(s *session) (n, size int) {
	for _, c := range m.claims {
		if c.concerns(s) && c.state <= released && !c.retained {
			n++
			size = size + c.size + overhead
		}
	}
	return n, size
}

// hasRoom reports whether a client can take another message after so many others [MQTT-3.3.4-9].
func (m *model) hasRoom(s *session, others int) bool {
	fetching := m.count(func(c *claim) bool { return c.retained && c.session == s && c.state == waiting }) > 0
	if s.link == nil || s.link.stalls || (fetching && m.isHalfFull(s)) {
		return false
	}
	return m.inFlight(s)+others < cmp.Or(s.link.window, autowindow.First) // an automatic window need not have grown
}

// isHalfFull reports whether retained messages, and those of absent members, wait for the client's acknowledgements.
func (m *model) isHalfFull(s *session) bool {
	n := 0
	size := 0
	for _, c := range m.claims {
		if (c.state == waiting && c.concerns(s)) || (c.to == s && (c.state == sent || c.state == released)) {
			n++
			size += c.bytes()
		}
	}
	return m.inFlight(s) > 0 && (n > m.queueLimit(s)/2 || size > m.byteLimit(s)/2)
}

func (m *model) inFlight(s *session) int {
	return m.count(func(c *claim) bool { return c.to == s && (c.state == sent || c.state == released) })
}

func (m *model) count(is func(*claim) bool) (n int) {
	for _, c := range m.claims {
		if is(c) {
			n++
		}
	}
	return n
}
