package diagnose

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// fate says whether a message was routed to the subscriber, and if not, why. Losses are handled separately. The broker
// does not record the fate: it is inferred from the time of the message and the times of the client's connections and
// subscriptions.
type fate uint8

const (
	subscribed       fate = iota // it was sent to the client, or queued for it
	asRetained                   // a later subscription has brought it, or a newer retained message
	notQueued                    // the client was away, and it had QoS 0
	beforeSubscribe              // the client had never subscribed
	afterUnsubscribe             // the subscription had ended
	afterSession                 // the session had ended
)

// fateOf infers what happened to m. The client must currently have a matching subscription.
func (x *inquiry) fateOf(m *broker.Activity) fate {
	f := x.subscriptionAt(m.At)
	if f == subscribed && !x.QueuesQoS0 && min(m.QoS, x.qosAt(m.At)) == 0 && x.wasAway(m.At) {
		f = notQueued
	}
	if f == subscribed || !m.Retain || x.retained == nil {
		return f
	}
	if x.subs.bringRetained() && x.lastRequest().At.After(m.At) {
		return asRetained
	}
	return f
}

// subscriptionAt returns subscribed if the client had a matching subscription at the given time, and otherwise the
// reason why it had none.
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

// changeBefore returns the last activity before the given time that added or removed a matching subscription. It
// returns nil if there is none.
func (x *inquiry) changeBefore(at time.Time) *broker.Activity {
	for i, a := range slices.Backward(x.subscriber.filters) {
		if a.At.Before(at) && x.fits(a.Topic) {
			return &x.subscriber.filters[i]
		}
	}
	return nil
}

// qosAt returns the QoS that the matching subscription had at the given time. If several subscriptions match, it
// returns their highest current QoS.
func (x *inquiry) qosAt(at time.Time) packet.QoS {
	for _, a := range slices.Backward(x.subscriber.requests) {
		if len(x.subs.Matching) == 1 && a.At.Before(at) && x.fits(a.Topic) {
			return a.QoS
		}
	}
	return x.subs.highestQoS()
}

// wasAway reports whether the subscriber was certainly offline at the given time.
func (x *inquiry) wasAway(at time.Time) bool {
	all := x.subscriber.connections
	switch {
	case x.subscriber.endBefore(at) != nil:
		return true
	case len(all) == 0:
		return !x.session.Connected && at.After(x.session.Since.Add(-time.Second))
	}
	const fewConnections = 4 // a history with fewer connections is complete
	return len(all) < fewConnections && all[0].begin != nil && at.Before(all[0].begin.At) && !at.Before(x.ClientsSince)
}
