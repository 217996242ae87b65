package bridge

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Few brokers queue QoS 0 messages for an absent client, and many devices publish their retained state with QoS 0. A
// bridge that resumes its session therefore asks for the retained messages again. It skips a copy that equals the
// local message, because that copy could repeat a command.
//
// On topics that also leave, the bridge asks when the far end has the local backlog. The copies then show the values
// that both ends must agree on; see agreement.go. Many copies come through a temporary session; see detour.go.

// catchUp is the state of these requests on one connection. The zero value asks for nothing.
type catchUp struct {
	due          []packet.Subscription // still to be asked for
	twoWay       []packet.Subscription // those of all subscriptions whose topics also leave
	hasPostponed bool                  // see pairing
	handshake    time.Duration         // see newRetainedBurst
	repeats      int                   // of the two-way requests
	failedDetour bool                  // the copies must come through the bridge's own session
	topics       crossings             // nil without two-way subscriptions

	localPings  int            // see hasSentBacklog
	backlog     []*transfer    // likewise; nil until the ping is answered
	burst       *retainedBurst // nil before the first request
	remotePings int            // see hasAllCopies
	detour      *detour        // nil if the copies come through the bridge's own session
}

// maxRepeatedFetches limits how often a connection fetches again because both ends have written during a fetch.
const maxRepeatedFetches = 3

// planCatchUp selects the subscriptions to ask for again, among those that the far end has kept.
func (l *Link) planCatchUp(remote *peer, kept []packet.Subscription, handshake time.Duration) catchUp {
	c := catchUp{handshake: handshake}
	// Without subscription identifiers, the bridge's own messages would come back as if they had been queued.
	allowsTwoWay := l.Retain && remote.hasSubIDs() && (l.LoopMarks || l.leaf != nil)
	for _, s := range kept {
		twoWay := l.isTwoWay(s)
		if (!twoWay || allowsTwoWay) && l.needsCatchUp(s.Filter) {
			c.due = append(c.due, s)
			if twoWay {
				c.twoWay = append(c.twoWay, s)
			}
		}
	}
	if len(c.twoWay) > 0 {
		c.topics = l.catchUp.topics.forNextFetch()
	}
	return c
}

// needsCatchUp reports whether to ask again for the retained messages of a remote filter, because some have QoS 0.
// It returns false if a copy could repeat a QoS 2 message.
func (l *Link) needsCatchUp(filter string) bool {
	byQoS := l.countRetained(filter)
	return byQoS[0] > 0 && byQoS[2] == 0
}

// countRetained counts the local retained messages of the incoming rules that overlap some remote filters.
func (l *Link) countRetained(filters ...string) (byQoS [3]int) {
	for _, r := range l.rules[In] {
		if !slices.ContainsFunc(filters, func(filter string) bool { return topic.Overlap(r.Remote, filter) }) {
			continue
		}
		_ = l.Broker.Retained(r.Local, "", func(info broker.RetainedInfo) bool { // the filter is valid
			byQoS[info.QoS]++
			return true
		})
	}
	return byQoS
}

// continueCatchUp runs on each tick of the incoming flow. It sends the next request, or notices the end of the copies.
func (f *flow) continueCatchUp(ctx context.Context, out *flow) {
	c := &f.link.catchUp
	if len(c.due) > 0 || f.refused.asked != nil || f.next < len(f.queue) {
		c.burst.prolong()
	}
	if len(c.due) == 0 {
		if c.burst == nil || c.detour.isFetching() || !c.hasAllCopies(f.from) || f.isSendingRetained(nil) {
			return
		}
		if c.detour != nil {
			c.detour.start(ctx, f.link)
		} else {
			f.endCatchUp()
		}
		return
	}
	if f.refused.asked != nil {
		return
	}
	if c.burst == nil {
		if (len(c.twoWay) > 0 || c.hasPostponed) && !c.hasSentBacklog(out) {
			return
		}
		c.begin(f, out)
	}
	n := min(len(c.due), maxFilters)
	f.refused.catchesUp = true
	var again []string
	if c.detour == nil {
		again = filtersOfSubscriptions(c.due[:n])
	}
	f.ask(out, c.due[:n], again)
	c.due = c.due[n:]
}

// hasSentBacklog reports whether the far end has the retained messages of the outage. When the local broker has sent
// its whole queue, the bridge sends it a PINGREQ, whose answer comes after the last message.
func (c *catchUp) hasSentBacklog(out *flow) bool {
	local := out.from
	if c.localPings == 0 {
		if s, _ := out.link.Broker.Session(out.link.sessionID()); s.Queued == 0 {
			local.ping()
			c.localPings = local.pings
		}
		return false
	}
	if local.pongs < c.localPings {
		return false
	}
	if c.backlog == nil {
		c.backlog = append([]*transfer{}, out.queue...)
	}
	c.backlog = slices.DeleteFunc(c.backlog, func(t *transfer) bool { return t.done || !t.Retain() })
	return len(c.backlog) == 0
}

// hasAllCopies reports whether the copies have paused, and a ping has shown that the line is not the cause.
func (c *catchUp) hasAllCopies(remote *peer) bool {
	if !c.burst.hasEnded() {
		c.remotePings = 0
		return false
	}
	if c.remotePings == 0 {
		remote.ping()
		c.remotePings = remote.pings
	}
	return remote.pongs >= c.remotePings
}

// endCatchUp ends a fetch, and plans another one if the two ends may still disagree.
func (f *flow) endCatchUp() {
	c := &f.link.catchUp
	f.repeatRemovals()
	if c.repeats == maxRepeatedFetches || !f.link.mayDisagree() {
		*c = catchUp{}
		return
	}
	*c = catchUp{due: c.twoWay, twoWay: c.twoWay, handshake: c.handshake, repeats: c.repeats + 1, topics: c.topics.forNextFetch()}
}

// begin prepares for the copies.
func (c *catchUp) begin(in, out *flow) {
	if in.from.hasSubIDs() { // messages that were queued before lack the new identifier, and so differ from the copies
		in.from.subID = in.link.signer.nextCatchUpID()
	}
	c.burst = newRetainedBurst(filtersOfSubscriptions(c.due), c.handshake)
	if !c.failedDetour && in.link.needsDetour(in.from, c.burst.filters) {
		c.detour = &detour{subscriptions: c.due, superseded: map[string]bool{}}
	}
	for _, t := range in.queue {
		if t.sent && !t.done && t.Retain() { // the local broker may still have the older payload
			c.burst.isFirst(string(t.Topic()))
		}
	}
	for _, t := range out.queue {
		if !t.done {
			c.noteLeaving(t.Publish)
		}
	}
}

func filtersOfSubscriptions(all []packet.Subscription) (filters []string) {
	for _, s := range all {
		filters = append(filters, s.Filter)
	}
	return filters
}

// noteArrival notes an incoming message. The copies come after the messages that the far end has queued.
func (c *catchUp) noteArrival(from *peer, m *packet.Publish) {
	c.detour.noteArrival(m)
	if c.burst != nil && from.subID != 0 && from.mayHaveQueued(m) && matchesAny(c.burst.filters, string(m.Topic())) {
		c.burst.prolong()
	}
}

// isNeedlessCatchUp reports whether to skip a copy that a catch-up has fetched. local is its topic in the local broker.
func (l *Link) isNeedlessCatchUp(m *forward.Message, local string) bool {
	isRemoval := len(m.Payload) == 0 // no copy is empty
	return l.retainsPayload(local, m.Payload) || (m.QoS == 0 && !isRemoval && l.catchUp.topics[local].isLeaving)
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
