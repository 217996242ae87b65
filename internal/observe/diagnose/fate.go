package diagnose

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// fate is what has become of a message, unless it was lost. The broker does not record that: it follows from the time
// of the message, and the times of the client's connections and subscriptions.
type fate uint8

const (
	subscribed       fate = iota // it was sent to the client, or queued for it
	asRetained                   // a later subscription has brought it, or a newer retained message
	notQueued                    // the client was away, and it had QoS 0
	beforeSubscribe              // the client had never subscribed
	afterUnsubscribe             // the subscription had ended
	afterSession                 // the session had ended
)

// fateOf is for a client that has a matching subscription now.
func (x *inquiry) fateOf(m *broker.Activity) fate {
	f := x.subscriptionAt(m.At)
	if f == subscribed && !x.QueuesQoS0 && min(m.QoS, x.qosAt(m.At)) == 0 && x.wasAway(m.At) {
		f = notQueued
	}
	if f != subscribed && m.Retain && x.retained != nil && x.subs.bringRetained() && x.lastRequest().At.After(m.At) {
		return asRetained
	}
	return f
}

// subscriptionAt returns subscribed, or why the client had no matching subscription at a time.
func (x *inquiry) subscriptionAt(at time.Time) fate {
	had := x.changeBefore(at)
	switch {
	case at.After(x.subscribedSince()):
		return subscribed
	case had == nil:
		return beforeSubscribe
	case had.Kind == broker.ClientUnsubscribed:
		return afterUnsubscribe
	}
	end, next := x.subscriber.sessionEnd(had.At)
	if next != nil && (next.At.Before(at) || (end != nil && end.At.Before(at))) {
		return afterSession
	}
	return subscribed
}

// changeBefore returns the last beginning or end of a matching subscription before a time, or nil.
func (x *inquiry) changeBefore(at time.Time) *broker.Activity {
	for i, a := range slices.Backward(x.subscriber.filters) {
		if a.At.Before(at) && x.fits(a.Topic) {
			return &x.subscriber.filters[i]
		}
	}
	return nil
}

// qosAt returns the QoS of the matching subscription at a time. Of several it returns the present one.
func (x *inquiry) qosAt(at time.Time) packet.QoS {
	for _, a := range slices.Backward(x.subscriber.requests) {
		if len(x.subs.Matching) == 1 && a.At.Before(at) && x.fits(a.Topic) {
			return a.QoS
		}
	}
	return x.subs.highestQoS()
}

// wasAway reports whether the subscriber certainly had no connection at a time.
func (x *inquiry) wasAway(at time.Time) bool {
	all := x.subscriber.connections
	switch {
	case x.subscriber.endBefore(at) != nil:
		return true
	case len(all) == 0:
		return !x.session.Connected && at.After(x.session.Since.Add(-time.Second))
	}
	const fewConnections = 4 // the broker forgets none of so few
	return len(all) < fewConnections && all[0].begin != nil && at.Before(all[0].begin.At) && !at.Before(x.ClientsSince)
}
