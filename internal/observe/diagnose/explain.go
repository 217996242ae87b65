package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// inquiry is the work on one question.
type inquiry struct {
	Question
	*Facts
	Delivery
	b          *broker.Broker
	now        time.Time
	session    broker.SessionInfo
	hasSession bool
	subs       Subscriptions
	subscriber *clientPast
	messages   []broker.Activity    // to the topic, the oldest first
	ofOthers   int                  // messages to the topic that are left out, because the question names another publisher
	unmatched  string               // a topic of the question that has messages, and that the client does not subscribe to
	retained   *broker.RetainedInfo // the latest of the topic, or nil
	partial    bool                 // the result of lacksMessages
	doubtful   bool                 // a reason casts doubt on the delivery of the last message
}

const (
	recently = time.Hour       // how long the trouble of connections counts
	justNow  = 5 * time.Minute // how long trouble comes first although a later message was delivered
)

// Explain answers a question. It asks b only for what all nodes of a cluster know alike: sessions, subscriptions and
// retained messages. Of two equally grave reasons, the one that is found first comes first.
func Explain(b *broker.Broker, q Question, f *Facts, now time.Time) Delivery {
	x := &inquiry{Question: q, Facts: f, b: b, now: now, subscriber: pastOf(q.Client, f)}
	x.session, x.hasSession = b.Session(q.Client)
	if q.Topic == "" {
		x.explainClient()
		x.silentNodes()
		return x.Delivery
	}
	x.subs = SubscriptionsTo(b, q)
	x.findMessages()
	x.partial = x.lacksMessages()

	x.prefixes()
	x.sharedIdentifier(x.subscriber, "the subscriber")
	if x.session.Connected {
		x.identifierInUse()
	} else {
		x.cannotConnect()
	}
	if len(x.subs.Matching) == 0 {
		x.notSubscribed()
	} else {
		x.subscriptionOptions()
		x.missedQoS0()
		if !x.session.Connected {
			x.absent()
		}
	}
	if x.session.Connected {
		x.disconnectedBefore()
	}
	x.connectionState()
	x.losses()

	x.refusals()
	x.invalidMessages()
	x.publisher()
	x.wills()
	x.copies()
	if len(x.subs.Matching) > 0 {
		x.similarTopic()
		x.missedBeforeSubscription()
		x.missedRetained()
		x.conclude()
	}
	x.earlierDelivery()
	x.reconnected()
	x.silentNodes()
	return x.Delivery
}

// conclude says what is known to work, for a client that has a matching subscription.
func (x *inquiry) conclude() {
	if r, ok := x.delivered(); ok {
		v := Yes
		if len(x.messages) == 0 && x.retained.Since.Add(time.Second).Before(x.TopicsSince) { // Since is rounded down
			v = Unknown
			r.Text += "; the broker remembers no messages from before " + clock(x.TopicsSince)
		}
		if end := x.interruption(); end != nil {
			v = Unknown
			r.Text += fmt.Sprintf("; at %s a connection of %s %s, and the broker cannot tell whether messages were lost then",
				clock(end.At), end.ClientID, howEnded(end))
			r.Hint = "publish and subscribe with QoS 1 and persistent sessions, so that messages outlast a connection"
		}
		x.markOver(r.Last)
		x.Add(v, r)
	} else if x.verdict() > Some && !x.has("session resumed") {
		x.Add(Unknown, x.nothingPublished())
	}
	if x.verdict() < Unknown || !x.session.Connected {
		return
	}
	s := x.subs.Matching[0]
	text := fmt.Sprintf("it is online, and subscribes to %s with QoS %d", quote(s.Filter), s.Options.QoS())
	if x.subs.allNoLocal() {
		text += ", without its own messages (No Local)"
	}
	x.Add(remark, DeliveryReason{Reason: "subscribed", Text: text})
}

// markOver marks the trouble that a delivery has followed.
func (x *inquiry) markOver(delivered time.Time) {
	for i := range x.Reasons {
		if r := &x.Reasons[i]; r.verdict == Some && !r.lasts && r.Last.Before(delivered) {
			r.Text += "; a later message was delivered"
			if x.now.Sub(r.Last) > justNow {
				r.verdict = remark
				r.leads = false
			}
		}
	}
}

// silentNodes adds the nodes that did not answer. That comes first if the answer rests on what has not happened.
func (x *inquiry) silentNodes() {
	if len(x.Silent) == 0 {
		return
	}
	r := DeliveryReason{
		Reason: "node silent", Hint: "`myelin ctl cluster list` shows the state of the nodes",
		Text: "this answer lacks what has happened at " + strings.Join(x.Silent, ", ") + ", which did not answer",
	}
	absence := func(r DeliveryReason) bool {
		return slices.Contains([]string{"no session", "publisher absent", "nothing published", "not confirmed"}, r.Reason)
	}
	for i := range x.Reasons {
		if absence(x.Reasons[i]) {
			x.Reasons[i].Text = "as far as the other nodes know, " + x.Reasons[i].Text
		}
	}
	if slices.Contains(x.Silent, x.session.Node) {
		r.Text = "the client was last connected to " + x.session.Node + "; " + r.Text
		r.leads = true
	}
	if r.leads || absence(x.Reasons[0]) {
		r.leads = true
		x.Add(Unknown, r)
		return
	}
	x.Add(remark, r)
}

func (x *inquiry) traceHint(shows string) string {
	return "`myelin ctl trace --topic " + phrase.ShellWord(withoutShare(x.Topic)) + "` shows " + shows
}

func (x *inquiry) has(reason string) bool {
	return slices.ContainsFunc(x.Reasons, func(r DeliveryReason) bool { return r.Reason == reason })
}
