package diagnose

import (
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/packet"
)

// When a connection ends, messages can be lost without the broker noticing. After such an interruption, the answer must
// not claim that the client gets all messages.

// interruption returns a recent disconnection in which messages of the topic may have been lost, or nil.
func (x *inquiry) interruption() *broker.Activity {
	if len(x.messages) == 0 {
		return nil
	}
	usesQoS0 := map[string]bool{} // by publisher
	for _, m := range x.messages {
		usesQoS0[m.ClientID] = usesQoS0[m.ClientID] || m.QoS == 0
	}
	ends := map[string]int{} // by client
	var last *broker.Activity
	for i, a := range x.Activities {
		if a.Kind != broker.ClientDisconnected || x.now.Sub(a.At) > recently {
			continue
		}
		qos0, publishes := usesQoS0[a.ClientID]
		ofPublisher := (qos0 && isTakeover(&a)) || (publishes && causeOf(&a, x.Failures).Kind == cause.CutPublish)
		ofSubscriber := same(a.ClientID, x.Client) && x.interruptsSubscriber(&a)
		if !ofPublisher && !ofSubscriber {
			continue
		}
		ends[a.ClientID]++
		if ends[a.ClientID] > 1 || x.now.Sub(a.At) <= justNow {
			last = &x.Activities[i]
		}
	}
	return last
}

// interruptsSubscriber reports whether messages may have been lost unnoticed when the subscriber's connection ended.
func (x *inquiry) interruptsSubscriber(end *broker.Activity) bool {
	qos0 := slices.ContainsFunc(x.messages, func(m broker.Activity) bool { return m.QoS == 0 }) || x.subs.highestQoS() == 0
	if x.messages[0].At.Before(end.At) { // messages may have gone into a dead connection
		return qos0 && end.Code != packet.Success
	}
	return x.partial && (qos0 || x.subscribedSince().After(end.At)) // the messages of that time are forgotten
}

// publisherEnd adds a reason if the last connection of an offline publisher broke.
func (x *inquiry) publisherEnd(h *clientPast) {
	end := h.last().end
	if end == nil || end.Code == packet.Success || isEndedByBroker(end) {
		return
	}
	r := DeliveryReason{
		Reason: "publisher absent", Last: end.At,
		Text: "the publisher " + h.id + " is offline; its last connection " + howEnded(end),
	}
	if h.causeOf(end).Kind != cause.CutPublish {
		x.Add(remark, r)
		return
	}
	r.Hint = exitsEarly
	x.Add(Unknown, r) // the broker does not know the topic of that PUBLISH
}

const exitsEarly = "usual cause: the client exits too early; wait for the CONNACK and run the network loop until the message is sent"
