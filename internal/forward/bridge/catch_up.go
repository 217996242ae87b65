package bridge

import (
	"bytes"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Few brokers queue QoS 0 messages for an absent client, and many devices publish their retained state with QoS 0. A
// bridge that resumes its session therefore asks for the retained messages again. It skips an unchanged message,
// unless that may be a queued message with QoS 1.
//
// On a topic that also leaves, a copy must not replace a newer local message. So the bridge asks only after it has
// taken the local backlog, and skips the copies of topics that have changed since. If the far end has lost a local
// change, the loop mark keeps the older message from coming back. A leaf has no marks, and trusts its cluster.

// catchUp is the state of these requests on one connection. The zero value asks for nothing.
type catchUp struct {
	due       []packet.Subscription // still to be asked for
	twoWay    bool                  // some of their topics also leave
	handshake time.Duration         // see newRetainedBurst
	pings     int                   // see hasTakenBacklog

	burst   *retainedBurst  // nil before the first request, and after the last copy
	leaving map[string]bool // local topics with a retained message that the far end may lack when it sends its copy
}

// planCatchUp selects the subscriptions to ask for again, among those that the far end has kept.
func (l *Link) planCatchUp(remote *peer, kept []packet.Subscription, handshake time.Duration) catchUp {
	c := catchUp{handshake: handshake}
	// Without subscription identifiers, the bridge's own messages would come back as if they had been queued.
	allowsTwoWay := l.Retain && remote.hasSubIDs() && (l.LoopMarks || l.leaf != nil)
	for _, s := range kept {
		twoWay := slices.ContainsFunc(l.rules[Out], func(out Rule) bool { return topic.Overlap(out.Remote, s.Filter) })
		if (!twoWay || allowsTwoWay) && l.needsCatchUp(s.Filter) {
			c.due = append(c.due, s)
			c.twoWay = c.twoWay || twoWay
		}
	}
	return c
}

// needsCatchUp reports whether to ask again for the retained messages of a remote filter, because some have QoS 0.
// It returns false if a copy could repeat a QoS 2 message.
func (l *Link) needsCatchUp(filter string) bool {
	var hasQoS [3]bool
	for _, r := range l.rules[In] {
		if !topic.Overlap(r.Remote, filter) {
			continue
		}
		_ = l.Broker.Retained(r.Local, "", func(info broker.RetainedInfo) bool { // the filter is valid
			hasQoS[info.QoS] = true
			return true
		})
	}
	return hasQoS[0] && !hasQoS[2]
}

// continueCatchUp runs on each tick of the incoming flow. It sends the next request, or notices the end of the copies.
func (f *flow) continueCatchUp(out *flow) {
	c := &f.link.catchUp
	if len(c.due) > 0 || f.refused.asked != nil || f.next < len(f.queue) {
		c.burst.prolong()
	}
	if len(c.due) == 0 {
		if c.burst.hasEnded() {
			*c = catchUp{}
		}
		return
	}
	if f.refused.asked != nil {
		return
	}
	if c.burst == nil {
		if c.twoWay && !f.link.hasTakenBacklog(out.from) {
			return
		}
		c.begin(f, out)
	}
	n := min(len(c.due), maxFilters)
	f.refused.catchesUp = true
	f.ask(out, c.due[:n], filtersOfSubscriptions(c.due[:n]))
	c.due = c.due[n:]
}

// hasTakenBacklog reports whether the bridge has read the outgoing messages of the outage. When the local broker has
// sent them all, the bridge sends a PINGREQ, whose answer comes after them.
func (l *Link) hasTakenBacklog(local *peer) bool {
	c := &l.catchUp
	if c.pings > 0 {
		return local.pongs >= c.pings
	}
	if s, _ := l.Broker.Session(l.sessionID()); s.Queued == 0 {
		local.ping()
		c.pings = local.pings
	}
	return false
}

// begin prepares for the copies.
func (c *catchUp) begin(in, out *flow) {
	if in.from.hasSubIDs() { // messages that were queued before lack the new identifier, and so differ from the copies
		in.from.subID = in.link.signer.nextCatchUpID()
	}
	c.burst = newRetainedBurst(filtersOfSubscriptions(c.due), c.handshake)
	for _, t := range in.queue {
		if t.sent && !t.done && t.Retain() { // the local broker may still have the older payload
			c.burst.isFirst(string(t.Topic()))
		}
	}
	if c.twoWay {
		c.leaving = map[string]bool{}
	}
	for _, t := range out.queue {
		c.noteLeaving(t.Publish)
	}
}

func filtersOfSubscriptions(all []packet.Subscription) (filters []string) {
	for _, s := range all {
		filters = append(filters, s.Filter)
	}
	return filters
}

// noteLeaving notes an outgoing message.
func (c *catchUp) noteLeaving(m *packet.Publish) {
	if c.leaving != nil && m.Retain() {
		c.leaving[string(m.Topic())] = true
	}
}

// noteArrival notes an incoming message. The copies come after the messages that the far end has queued.
func (c *catchUp) noteArrival(from *peer, m *packet.Publish) {
	if c.burst != nil && from.subID != 0 && from.mayHaveQueued(m) && matchesAny(c.burst.filters, string(m.Topic())) {
		c.burst.prolong()
	}
}

// isNeedlessCatchUp reports whether to skip a copy that a catch-up has fetched. local is its topic in the local broker.
func (l *Link) isNeedlessCatchUp(m *forward.Message, local string) bool {
	isRemoval := len(m.Payload) == 0 // no copy is empty
	return !isRemoval && (l.catchUp.leaving[local] || l.retainsPayload(local, m.Payload))
}

func (p *peer) hasSubIDs() bool {
	return p.version == packet.V5 && valueOr(p.connack.SubIDAvailable, true)
}

// mayHaveQueued reports whether m may be a message with QoS 1 or 2 that has waited for this connection.
func (p *peer) mayHaveQueued(m *packet.Publish) bool {
	return m.QoS() > 0 && !slices.Contains(m.SubIDs(nil), p.subID)
}

// sendQoS0 forwards a message with QoS 0. An incoming retained message follows the unsent retained messages of its
// topic. Otherwise a queued will could replace the newer state of its device. Only the newest such message waits.
func (f *flow) sendQoS0(t *transfer) {
	var last *transfer
	if f.direction == In && t.Retain() {
		for _, older := range f.queue[f.next:] {
			if !older.sent && !older.done && older.Retain() && bytes.Equal(older.Topic(), t.Topic()) {
				f.sendFollower(older)
				last = older
			}
		}
	}
	if last == nil {
		f.send(t)
	} else {
		last.follower = t
	}
}

func (f *flow) sendFollower(t *transfer) {
	if t.follower != nil {
		f.send(t.follower)
		t.follower = nil
	}
}
