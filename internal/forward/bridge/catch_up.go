package bridge

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Few brokers queue QoS 0 messages for an absent client, and many devices publish their retained state with QoS 0. A
// bridge that resumes its session therefore asks for the retained messages again. It skips an unchanged message,
// unless that may be a queued message with QoS 1.

// needsCatchUp reports whether to ask again for the retained messages of a remote filter, because some have QoS 0.
// It returns false if a copy could repeat a QoS 2 message, or replace a local message that has yet to leave.
func (l *Link) needsCatchUp(filter string) bool {
	if l.leaf != nil {
		return false
	}
	var hasQoS [3]bool
	for _, r := range l.rules[In] {
		if !topic.Overlap(r.Remote, filter) {
			continue
		}
		if slices.ContainsFunc(l.rules[Out], func(out Rule) bool { return topic.Overlap(out.Remote, r.Remote) }) {
			return false
		}
		_ = l.Broker.Retained(r.Local, "", func(info broker.RetainedInfo) bool { // the filter is valid
			hasQoS[info.QoS] = true
			return true
		})
	}
	return hasQoS[0] && !hasQoS[2]
}

// chooseSubID gives the subscriptions of this connection a new identifier, if the broker supports that. Messages that
// were queued before lack the identifier, and so differ from the copies of retained messages.
func (p *peer) chooseSubID() {
	if p.version == packet.V5 && valueOr(p.connack.SubIDAvailable, true) {
		p.subID = 1 + rand.Uint32N(1<<21-1) // three bytes in each message
	}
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
