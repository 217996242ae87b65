package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// routed has what decides how the subscribers of a message get it.
type routed struct {
	*route.Result[*subscriber]
	qos       packet.QoS // as published
	retain    bool
	queueQoS0 bool // the rule at the message's place in the log
}

// messageCopy is one PUBLISH for a session.
type messageCopy struct {
	options deliveryOptions
	queued  bool // it goes through the session's queue
}

// appendCopies appends the copies that a session gets. sub and own are as for route.Result.For.
func (st *state) appendCopies(all []messageCopy, m *routed, sub *route.Sub[*subscriber], own bool) []messageCopy {
	union, copies := m.For(sub, own)
	switch {
	case union == nil:
		return all
	case m.Overlaps != nil && !st.sendsCopyPerID():
		return append(all, m.combinedCopy(union, own))
	case copies == nil:
		return append(all, m.copyFor(union))
	case !st.limitsCopies():
		copies = m.Overlaps[union.To].PerID(own)
	}
	for i := range copies {
		c := m.copyFor(&copies[i])
		c.options.subIDs = m.SeveralIDs(&copies[i])
		all = append(all, c)
	}
	return all
}

func (m *routed) copyFor(sub *route.Sub[*subscriber]) messageCopy {
	return messageCopy{newOptions(m.qos, m.retain, sub), sub.Queues(uint8(m.qos), m.retain, m.queueQoS0)}
}

// newOptions returns the options for delivering a message, published with the given QoS and RETAIN flag, to a
// subscription.
func newOptions(published packet.QoS, retain bool, sub *route.Sub[*subscriber]) deliveryOptions {
	q, retain := sub.Sends(uint8(published), retain)
	o := deliveryOptions{qos: packet.QoS(q), subID: sub.ID}
	if retain {
		o.flags = store.Retain
	}
	return o
}
