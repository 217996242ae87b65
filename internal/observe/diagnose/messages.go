package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file finds the messages that the subscriber has missed or lost.

func (x *inquiry) findMessages() {
	for _, a := range x.Activities {
		switch {
		case a.Kind != broker.MessagePublished || !x.about(a.Topic):
		case len(x.subs.Matching) > 0 && topic.HasWildcard(x.Topic) && !x.subs.match(a.Topic):
			x.unmatched = a.Topic
		case !x.isPublisher(a.ClientID):
			x.ofOthers++
		default:
			x.messages = append(x.messages, a)
		}
	}
	if x.ofOthers > 0 && len(x.messages) == 0 {
		return // any retained message is from another publisher
	}
	filter := withoutShare(x.Topic)
	if !topic.HasWildcard(filter) {
		x.retained = x.b.RetainedLevel(filter).Message
		return
	}
	x.eachRetained(filter, func(r broker.RetainedInfo) {
		if x.subs.match(r.Topic) && (x.retained == nil || r.Since.After(x.retained.Since)) {
			x.retained = &r
		}
	})
}

// eachRetained calls f for up to maxRetained retained messages that match filter. An empty filter matches all topics.
func (x *inquiry) eachRetained(filter string, f func(broker.RetainedInfo)) {
	n := 0
	_ = x.b.Retained(filter, "", func(r broker.RetainedInfo) bool { // an invalid filter matches none
		f(r)
		n++
		return n < maxRetained
	})
}

// lastMessage returns the last message to the topic, or the zero Activity.
func (x *inquiry) lastMessage() broker.Activity {
	if len(x.messages) == 0 {
		return broker.Activity{}
	}
	return x.messages[len(x.messages)-1]
}

// missed returns the topic's messages that the subscriber has missed, as selected by f, and a verdict. The verdict is
// No if the topic's latest message is among them. Otherwise it is Some, because the subscriber may have received later
// messages.
func (x *inquiry) missed(f func(*broker.Activity) bool) (all []broker.Activity, v Verdict) {
	all = slices.DeleteFunc(slices.Clone(x.messages), func(m broker.Activity) bool { return !f(&m) })
	if len(all) > 0 && all[len(all)-1] == x.lastMessage() {
		return all, No
	}
	return all, Some
}

// missedQoS0 adds a reason for the QoS 0 messages that arrived while the subscriber was offline and were not queued.
func (x *inquiry) missedQoS0() {
	all, v := x.missed(func(m *broker.Activity) bool { return x.fateOf(m) == notQueued })
	if len(all) == 0 {
		return
	}
	m := all[len(all)-1]
	r := DeliveryReason{
		Reason: "qos 0", Count: len(all), Last: m.At,
		Text: "the client missed " + atLeast(x.partial, phrase.Count(len(all), "message")) + " while it was offline, because ",
		Hint: "publish and subscribe with QoS 1 or 2, or set queue.qos0",
	}
	if m.QoS == 0 {
		r.Text += nameOf(m.ClientID) + " publishes with QoS 0, and QoS 0 messages are not queued"
	} else {
		r.Text += "it subscribes with QoS 0, so messages are not queued"
	}
	x.Add(v, r)
}

// missedBeforeSubscription adds a reason for messages that were published while the client had no matching
// subscription.
func (x *inquiry) missedBeforeSubscription() {
	since := x.subscribedSince()
	missed := func(want fate) ([]broker.Activity, Verdict) {
		return x.missed(func(m *broker.Activity) bool { return x.fateOf(m) == want })
	}
	between := func(all []broker.Activity) string {
		return "the client missed " + atLeast(x.partial, phrase.Count(len(all), "message")) + " between two subscriptions"
	}
	if all, v := missed(afterSession); len(all) > 0 {
		m := &all[len(all)-1]
		r := x.sessionEnded(x.changeBefore(m.At).At, between(all))
		r.Count = len(all)
		if min(m.QoS, x.subs.highestQoS()) == 0 && !x.QueuesQoS0 {
			r.Hint += "; and publish and subscribe with QoS 1 or 2"
		}
		x.Add(v, r)
	}
	if all, v := missed(afterUnsubscribe); len(all) > 0 {
		r := x.unsubscribed(x.changeBefore(all[len(all)-1].At))
		r.Text = between(all) + ": " + r.Text
		r.Count = len(all)
		x.Add(v, r)
	}
	all, v := missed(beforeSubscribe)
	if v == Some { // it is usual that a topic is older than its subscribers
		v = remark
	}
	if len(all) > 0 && (v == No || since.Sub(all[len(all)-1].At) < time.Minute) {
		x.Add(v, x.tooEarly(all[len(all)-1], len(all), since))
	} else if len(x.messages) == 0 && x.retained != nil && !x.subs.bringRetained() && x.retained.Since.Before(since) {
		x.Add(No, x.tooEarly(broker.Activity{At: x.retained.Since, Retain: true}, 1, since))
	}
}

// missedRetained checks for two common misunderstandings: that resuming a session sends the retained message again, and
// that a topic retains more than its last message. It adds nothing if a newer message has arrived since.
func (x *inquiry) missedRetained() {
	asked := x.lastRequest().At
	last := x.lastMessage().At
	if x.retained == nil || !x.subs.bringRetained() || !x.session.Connected {
		return
	}
	begin := x.subscriber.last().begin
	idleSinceResume := begin != nil && begin.Resumed && asked.Before(begin.At) && last.Before(begin.At)
	if idleSinceResume && x.Connection != nil && (x.Connection.Sent == 0 || !x.wasAway(later(last, x.retained.Since))) {
		x.doubtful = true
		x.Add(Unknown, DeliveryReason{
			Reason: "session resumed", Last: begin.At, Hint: "subscribe after every connect, even if the session is present",
			Text: "the client resumed its session without a SUBSCRIBE, so it did not receive the retained message again",
		})
		return
	}
	since := x.subscribedSince()
	all, v := x.missed(func(m *broker.Activity) bool {
		return m.Retain && m.Topic == x.lastMessage().Topic && x.subscriptionAt(m.At) != subscribed && since.Sub(m.At) < time.Minute
	})
	if len(all) > 1 && v == No {
		x.Add(Some, DeliveryReason{
			Reason: "too early", lasts: true, Count: len(all) - 1, Last: all[len(all)-2].At,
			Text: atLeast(x.partial, phrase.Count(len(all), "message")) +
				" arrived with RETAIN before the client subscribed, and a topic retains only the last one",
			Hint: "to receive them all, subscribe beforehand with QoS 1 and a persistent session",
		})
	}
}

// lastRequest returns the subscriber's last SUBSCRIBE for the topic, or the zero Activity.
func (x *inquiry) lastRequest() broker.Activity {
	for _, a := range slices.Backward(x.subscriber.requests) {
		if x.fits(a.Topic) {
			return a
		}
	}
	return broker.Activity{}
}

// tooEarly describes the last of n messages that came before the subscription.
func (x *inquiry) tooEarly(m broker.Activity, n int, subscribed time.Time) DeliveryReason {
	gap := subscribed.Sub(m.At)
	if gap > time.Second {
		gap = gap.Round(time.Second)
	}
	r := DeliveryReason{
		Reason: "too early", Count: n, Last: m.At,
		Text: fmt.Sprintf("a message arrived %v before the client subscribed, ", gap.Round(time.Microsecond)),
		Hint: "subscribe first and wait for the SUBACK, or publish with RETAIN",
	}
	if m.ClientID != "" {
		r.Text = "from " + m.ClientID + ", " + r.Text
	}
	if begin := x.subscriber.last().begin; begin != nil && !begin.CleanStart && !begin.Resumed && m.At.Before(begin.At) {
		r.Hint = "the client tried to resume a session, but none existed for its ID, so use the same client ID every time; " + r.Hint
	}
	switch {
	case !m.Retain:
		r.Text += "and was not retained"
		old := x.retained
		isOlder := old != nil && same(m.Topic, old.Topic) && old.Since.Before(m.At)
		if isOlder && x.subs.bringRetained() && !x.lastMessage().Retain {
			r.Text += "; the topic still retains an older message, from " + clock(old.Since) + ", which new subscribers receive instead"
			r.Hint = "publish all messages on the topic with RETAIN, or clear the retained message"
		}
	case m.Empty:
		r.Text += "with RETAIN and an empty payload, which only deletes a retained message"
		r.Hint = "publish a retained message with a payload"
	case x.retained == nil:
		r.Text += "with RETAIN, but it is not retained now"
		r.Hint = "usual cause: the message expired or was deleted, or the retain settings prevent the broker from storing it"
	case x.subs.allShared():
		r.Text += "and is retained, but a shared subscription receives no retained messages"
		r.Hint = "subscribe without $share"
	default:
		r.Text += "and is retained, but the subscription asks for no retained messages"
		r.Hint = "subscribe with Retain Handling 0"
	}
	return r
}

// lossHint returns advice on how to avoid losing messages for the given reason.
func (x *inquiry) lossHint(why broker.DropReason) string {
	limits := "queue.max_messages or queue.max_bytes"
	if x.QueueQuota != "" {
		limits = "the client's quota (" + x.QueueQuota + ")"
	}
	switch why {
	case broker.DropQueueFull:
		return "the client must reconnect sooner or read faster; or raise " + limits + x.windowHint()
	case broker.DropRefused:
		return "usual cause: a queue or the disk is full; raise " + limits + ", or free up space"
	case broker.DropSlow:
		return "usual cause: the client or its network is too slow; with QoS 1, messages are queued"
	case broker.DropExpired:
		return "usual cause: the publisher sets a short message expiry interval"
	case broker.DropTooLarge:
		return "send smaller messages, or raise the client's Maximum Packet Size; if the client was offline, raise limits.memory"
	case broker.DropDenied:
		return "usual cause: the ACL has changed since the client subscribed"
	case broker.DropWithdrawn:
		return "an operator withdrew the message; the audit line in the log says who"
	case broker.DropRejected:
		return "the client answered with an error code, which the broker's log names; ask its application why"
	case broker.DropOutcomesFull:
		return "withdraw tracked messages that wait in vain, or raise outcomes.max_size"
	case broker.DropSessionEnded:
		return "always connect without clean start (clean session), before the session expires"
	}
	return "docs/concepts/delivery.md explains the reasons"
}

// losses adds reasons for the topic's messages that the broker dropped instead of delivering them to the subscriber.
func (x *inquiry) losses() {
	for _, lost := range byReason(x.Lost, func(m broker.LostMessage) bool { return !m.Refused }) {
		why := lost[0].Why
		v := Some
		if x.includeLast(lost) {
			v = No
		}
		fate := " dropped: " + why.String()
		if why == broker.DropRejected {
			fate = " rejected by the client"
		}
		x.Add(v, DeliveryReason{
			Reason: why.String(), Hint: x.lossHint(why), Count: len(lost), Last: lost[0].At,
			Text: atLeast(x.lacksLosses(), phrase.Plural(len(lost), "message to the client was", "messages to the client were")) + fate,
		})
	}
	for _, l := range x.Unnamed {
		theirs := !l.Refused || l.ClientID == x.lastMessage().ClientID
		if len(x.messages) > 0 && theirs && x.mayConcernLast(l.Last) && !x.has(l.Why.String()) {
			x.doubtful = true
			x.Add(Some, x.unnamedLoss(&l))
		} else if len(x.messages) > 0 && theirs && x.now.Sub(l.Last) <= justNow && !x.has(l.Why.String()) {
			x.Add(Unknown, x.unnamedLoss(&l))
		} else if len(x.messages) == 0 && !l.Refused && !x.has(l.Why.String()) { // they may be from before a restart
			x.Add(remark, x.unnamedLoss(&l))
		}
	}
}

func (x *inquiry) unnamedLoss(l *broker.Loss) DeliveryReason {
	return DeliveryReason{
		Reason: l.Why.String(), Hint: x.lossHint(l.Why), Count: int(l.Messages), Last: l.Last,
		Text: fmt.Sprintf("%s lost at least %s (%s); the broker has no record of each message's topic",
			l.ClientID, phrase.Count(l.Messages, "message"), l.Why),
	}
}

// includeLast reports whether the topic's last message is certainly among the given lost messages. These must be the
// subscriber's losses for a single drop reason, latest first.
func (x *inquiry) includeLast(lost []broker.LostMessage) bool {
	m := x.lastMessage()
	n := len(x.messages)
	switch {
	case n == 0 || (m.Retain && x.lastRequest().At.After(lost[0].At)): // a SUBSCRIBE has brought it again
		return false
	case lost[0].Why == broker.DropTooLarge: // it is dropped at once
		return lost[0].At.After(m.At.Add(-time.Microsecond))
	}
	return n < broker.RememberedMessages && len(lost) >= n && x.mayConcernLast(lost[0].At)
}

// mayConcernLast reports whether a message that was lost at the given time may be the topic's last message.
func (x *inquiry) mayConcernLast(loss time.Time) bool {
	return loss.After(x.lastMessage().At.Add(-100 * time.Millisecond))
}

// byReason groups the lost messages that satisfy f by drop reason, preserving their order.
func byReason(lost []broker.LostMessage, f func(broker.LostMessage) bool) (groups [][]broker.LostMessage) {
	for _, m := range lost {
		if !f(m) {
			continue
		}
		i := slices.IndexFunc(groups, func(g []broker.LostMessage) bool { return g[0].Why == m.Why })
		if i < 0 {
			i = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], m)
	}
	return groups
}
