package diagnose

import (
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/broker"
)

// An answer reports a delivery only if it is certain. If the broker may have forgotten an event that prevented the
// delivery, no delivery is reported. The texts say "written to the connection", because not every operating system
// tells whether bytes have left the socket.

// unhindered reports whether a message for the subscriber was certainly neither dropped nor blocked by an access rule.
// The argument is the PUBLISH or SUBSCRIBE that triggered the delivery.
func (x *inquiry) unhindered(by *broker.Activity) bool {
	lost := len(x.Lost) > 0 && x.mayConcernLast(x.Lost[0].At)
	cut := len(by.Topic) > broker.RememberedBytes-utf8.UTFMax // it may be another topic with the same beginning
	rulesChanged := by.Filtered && by.At.Before(x.RulesChanged)
	forgotten := by.At.Before(x.LossesSince) || rulesChanged || x.subscriptionUnknownAt(by.At)
	return !x.doubtful && !lost && !cut && !forgotten
}

// subscriptionUnknownAt reports whether the broker remembers too little to tell if the client was subscribed at the
// given time.
func (x *inquiry) subscriptionUnknownAt(at time.Time) bool {
	return at.Before(x.ClientsSince) && x.subscribedSince().IsZero() && x.lastRequest().At.IsZero()
}

// delivered describes the last message that the broker has written to the subscriber's connection. It returns false if
// the delivery is not certain.
func (x *inquiry) delivered() (DeliveryReason, bool) {
	r := DeliveryReason{
		Reason: "delivered",
		Hint: "usual cause if the application does not show it: the library's network loop is not running, no callback handles " +
			"the message, or a buffer is too small; " + x.traceHint("the path of the next message"),
	}
	if x.verdict() == No || x.Connection == nil {
		return r, false
	}
	var ok bool
	m := x.lastMessage()
	asked := x.lastRequest()
	switch {
	case m.Topic != "" && x.fateOf(&m) == subscribed && !(x.subs.allNoLocal() && same(m.ClientID, x.Client)):
		r.Last = m.At
		ok = x.unhindered(&m)
		r.Text = fmt.Sprintf("the broker wrote the last message on %s, from %s with QoS %d, to the client's connection",
			quote(m.Topic), nameOf(m.ClientID), m.QoS)
		x.howOften(&r, &m)
		x.explainWill(&r, &m)
	case x.retained != nil && x.subs.bringRetained() && (m.Topic == "" || m.Retain):
		if x.retained.Since.After(asked.At) { // as with $SYS topics
			asked.At = x.retained.Since
		}
		r.Last = asked.At
		ok = x.unhindered(&asked)
		r.Text = fmt.Sprintf("the broker wrote the retained message on %s, published at %s, to the client's connection",
			quote(x.retained.Topic), clock(x.retained.Since))
		kept, _ := x.retainedMessage()
		if len(x.requestsFor(&kept)) > 0 {
			x.howOften(&r, &kept)
		}
		x.explainWill(&r, &kept)
	}
	if begin := x.subscriber.last().begin; begin != nil && r.Last.Before(begin.At) && !x.wasAway(r.Last) && !x.resentLast() {
		return r, false // it went to an earlier connection, which may have broken before
	}
	c := x.Connection
	drained := c.Queued == 0 && c.Outbound == 0 && c.Unsent == 0
	return r, ok && c.Sent > 0 && drained
}

// earlierDelivery adds a remark if a subscriber that is now offline was still connected and subscribed for the topic's
// last message.
func (x *inquiry) earlierDelivery() {
	c := x.subscriber.last()
	m := x.lastMessage()
	asked := x.lastRequest()
	if x.session.Connected || c.begin == nil || c.end == nil {
		return
	}
	if x.has("unsubscribed") || x.has("not permitted") || x.has("no local") {
		return
	}
	hadSubscribed := !asked.At.IsZero() && (asked.At.After(c.begin.At) || len(x.subs.Matching) > 0)
	lastIsRetained := x.retained != nil && (m.Topic == "" || m.Retain)
	r := DeliveryReason{Reason: "delivered earlier"}
	switch {
	case !hadSubscribed || m.At.After(c.end.At):
		return
	case m.At.After(later(asked.At, c.begin.At)) && x.unhindered(&m):
		r.Text = "the last message arrived while the client was still online and subscribed"
		r.Last = m.At
	case lastIsRetained && asked.At.After(c.begin.At) && x.unhindered(&asked):
		r.Text = "the topic already had its retained message when the client subscribed"
		r.Last = asked.At
	default:
		return
	}
	r.Text += ", and no message has arrived since"
	x.Add(remark, r)
}
