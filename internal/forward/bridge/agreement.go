package bridge

import (
	"bytes"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// If both ends write a retained topic during an outage, the two messages cross, and each end keeps the other's. The far
// end's value then decides, and a catch-up brings it back. That value is the local broker's own message, which the
// bridge would usually drop as a loop. The bridge takes it only in place of a message from the far end, so a far end
// that falls back to an old save cannot roll local topics back.

// crossing is what the bridge knows about the retained messages of a two-way topic.
type crossing struct {
	// These cover the time since the outage.
	hasArrived bool // the local broker has got a message of the far end
	hasLeft    bool
	lastLeft   uint64 // the digest of the last outgoing payload

	// These cover the current fetch.
	isLeaving bool // the far end may have lacked a local message when it sent its copy
	isFetched bool // the copy or a later message has come
	isInDoubt bool // the bridge has held back what may be a live message, or a queued message has followed the copy
}

// crossings holds a crossing for each local topic. It lasts across connections, until a catch-up is complete.
type crossings map[string]crossing

func (all crossings) forNextFetch() crossings {
	next := crossings{}
	for name, x := range all {
		next[name] = crossing{hasArrived: x.hasArrived, hasLeft: x.hasLeft, lastLeft: x.lastLeft}
	}
	return next
}

// noteLeaving notes an outgoing message.
func (c *catchUp) noteLeaving(m *packet.Publish) {
	if c.topics == nil || !m.Retain() {
		return
	}
	x := c.topics[string(m.Topic())]
	x.hasLeft = true
	x.lastLeft = digest(m.Payload())
	x.isLeaving = c.burst != nil
	c.topics[string(m.Topic())] = x
}

// admitRetained reports whether to pass on an incoming retained message, which it may change. local is the message's
// topic in the local broker.
func (f *flow) admitRetained(t *transfer, m *forward.Message, local string) bool {
	l := f.link
	c := &l.catchUp
	mayBeQueued := !t.detoured && f.from.mayHaveQueued(t.Publish)
	isDirect := c.detour == nil // so copies and live messages look alike
	isFirst := isDirect && c.burst.isFirst(m.Topic)
	isNeedless := f.isNeedlessCopy(m, local, t.detoured || (isFirst && !mayBeQueued))
	if !slices.ContainsFunc(c.twoWay, func(s packet.Subscription) bool { return topic.Match(s.Filter, m.Topic) }) {
		return !isNeedless
	}
	x := c.topics[local]
	followsRequest := c.burst != nil && slices.Contains(t.SubIDs(nil), f.from.subID)
	mayBeCopy := t.detoured || (isDirect && followsRequest && !x.isFetched && len(m.Payload) > 0)
	x.isInDoubt = x.isInDoubt || (x.isFetched && mayBeQueued)
	x.isFetched = x.isFetched || followsRequest || t.detoured
	switch {
	case hasMark(&m.Message, local, f.to):
		t.returns = t.returns || (mayBeCopy && !x.isLeaving && f.hasLostOwn(m, local))
		isNeedless = isNeedless || (mayBeCopy && !t.returns) // a requested copy is not a sign of a loop
	case isNeedless:
		x.isInDoubt = x.isInDoubt || x.isLeaving
	case mayBeCopy && x.isLeaving && l.leaf != nil: // without marks, a leaf cannot recognize its own older message
		m.Retain = false
		x.isInDoubt = true
	default:
		x.hasArrived = true
	}
	x.hasArrived = x.hasArrived || t.returns
	c.topics[local] = x
	return !isNeedless
}

// hasLostOwn reports whether a message of the far end has replaced m, a message of the local broker.
func (f *flow) hasLostOwn(m *forward.Message, local string) bool {
	x := f.link.catchUp.topics[local]
	if !x.hasArrived && !x.hasLeft { // nothing has crossed, so the far end has gone back
		return false
	}
	if x.hasArrived && f.isSendingRetained([]byte(m.Topic)) {
		return true
	}
	kept := f.link.retainedMessage(local)
	isFromFarEnd := hasMark(&kept, m.Topic, f.from) || (x.hasArrived && len(kept.Payload) == 0)
	return isFromFarEnd && !bytes.Equal(kept.Payload, m.Payload)
}

// isSendingRetained reports whether the receiver has yet to acknowledge a retained message to a topic of the sender, or
// to any topic if name is nil.
func (f *flow) isSendingRetained(name []byte) bool {
	for _, t := range f.unanswered {
		if t.Retain() && (name == nil || bytes.Equal(t.Topic(), name)) {
			return true
		}
	}
	return false
}

// repeatRemovals runs at the end of a fetch. If a local removal has crossed a message, the far end has no copy that
// could correct the local broker. So the bridge repeats the removal there.
func (f *flow) repeatRemovals() {
	l := f.link
	for name, x := range l.catchUp.topics {
		hasCrossed := x.hasLeft && x.lastLeft == digest(nil) && x.hasArrived
		if hasCrossed && !x.isFetched && !x.isLeaving && l.retains(name) {
			f.to.removeRetained(name)
		}
	}
}

// mayDisagree reports whether messages of a topic may have crossed during the fetch.
func (l *Link) mayDisagree() bool {
	for name, x := range l.catchUp.topics {
		isReplaced := x.isLeaving && x.hasArrived && digest(l.retainedMessage(name).Payload) != x.lastLeft
		if x.isInDoubt || isReplaced {
			return true
		}
	}
	return false
}
