package diagnose

import (
	"fmt"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/broker"
)

// A delivery is only reported if nothing that the broker may have forgotten could have prevented it. The texts say
// "written to the connection", because not every system tells whether bytes have left the socket.

// unhindered reports whether no loss and no access rule can have kept a message from the subscriber. by is the activity
// that has caused the delivery.
func (x *inquiry) unhindered(by *broker.Activity) bool {
	lost := len(x.Lost) > 0 && x.mayConcernLast(x.Lost[0].At)
	cut := len(by.Topic) > broker.RememberedBytes-utf8.UTFMax // it may be another topic with the same beginning
	forgotten := by.At.Before(x.LossesSince) || (by.Filtered && by.At.Before(x.RulesChanged)) ||
		(by.At.Before(x.ClientsSince) && x.subscribedSince().IsZero() && x.lastRequest().At.IsZero())
	return !x.doubtful && !lost && !cut && !forgotten
}

// delivered describes the last message that the broker has written to the subscriber's connection, if it can tell
// that it has.
func (x *inquiry) delivered() (DeliveryReason, bool) {
	r := DeliveryReason{
		Reason: "delivered",
		Hint: "usual cause if the program does not show it: the network loop of its library does not run, no function handles " +
			"the message, or a buffer is too small; " + x.traceHint("the way of the next message"),
	}
	if x.verdict() == No || x.Connection == nil {
		return r, false
	}
	var ok bool
	switch m, asked := x.lastMessage(), x.lastRequest(); {
	case m.Topic != "" && x.fateOf(&m) == subscribed && !(x.subs.allNoLocal() && same(m.ClientID, x.Client)):
		r.Last, ok = m.At, x.unhindered(&m)
		r.Text = fmt.Sprintf("the broker has written the last message of %s, from %s with QoS %d, to the client's connection",
			quote(m.Topic), nameOf(m.ClientID), m.QoS)
		x.howOften(&r, &m)
		x.explainWill(&r, &m)
	case x.retained != nil && x.subs.bringRetained() && (m.Topic == "" || m.Retain):
		if x.retained.Since.After(asked.At) { // such as those of $SYS
			asked.At = x.retained.Since
		}
		r.Last, ok = asked.At, x.unhindered(&asked)
		r.Text = fmt.Sprintf("the broker has written the retained message of %s, published at %s, to the client's connection",
			quote(x.retained.Topic), clock(x.retained.Since))
		if kept, _ := x.retainedMessage(); len(x.requestsFor(&kept)) > 0 {
			x.howOften(&r, &kept)
		}
	}
	if begin := x.subscriber.last().begin; begin != nil && r.Last.Before(begin.At) && !x.wasAway(r.Last) && !x.resentLast() {
		return r, false // it went to an earlier connection, which may have broken before
	}
	c := x.Connection
	return r, ok && c.Sent > 0 && c.Queued == 0 && c.Outbound == 0 && c.Unsent == 0
}

// earlierDelivery adds that the last connection of a subscriber that has left had the topic's last message.
func (x *inquiry) earlierDelivery() {
	c := x.subscriber.last()
	m := x.lastMessage()
	asked := x.lastRequest()
	if x.session.Connected || c.begin == nil || c.end == nil || x.has("unsubscribed") || x.has("not permitted") || x.has("no local") {
		return
	}
	hadSubscribed := !asked.At.IsZero() && (asked.At.After(c.begin.At) || len(x.subs.Matching) > 0)
	r := DeliveryReason{Reason: "delivered earlier"}
	switch {
	case !hadSubscribed || m.At.After(c.end.At):
		return
	case m.At.After(later(asked.At, c.begin.At)) && x.unhindered(&m):
		r.Text = "the last message came while it was still online and subscribed"
		r.Last = m.At
	case x.retained != nil && (m.Topic == "" || m.Retain) && asked.At.After(c.begin.At) && x.unhindered(&asked):
		r.Text = "the topic had its retained message when the client subscribed"
		r.Last = asked.At
	default:
		return
	}
	r.Text += ", and none has come since"
	x.Add(remark, r)
}
