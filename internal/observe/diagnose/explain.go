package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
)

// inquiry holds the state for answering one question. Most of its methods check for one possible cause, and add a
// reason to the embedded Delivery if they find it. Their order matters, because some look at the reasons found so far.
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
	retained   *broker.RetainedInfo // the topic's latest retained message, or nil
	partial    bool                 // messages may be incomplete
	doubtful   bool                 // a reason casts doubt on the delivery of the last message
}

const (
	recently = time.Hour       // how long a connection problem stays relevant
	justNow  = 5 * time.Minute // how long a problem affects the verdict even though a later message was delivered
)

// Explain answers q from the facts f. It queries b only for state that all nodes of a cluster share: sessions,
// subscriptions and retained messages. Equally severe reasons are listed in the order in which they are found.
func Explain(b *broker.Broker, q Question, f *Facts, now time.Time) Delivery {
	x := &inquiry{Question: q, Facts: f, b: b, now: now, subscriber: pastOf(q.Client, f)}
	x.session, x.hasSession = b.Session(q.Client)
	x.dropNamesakes()
	f.RefusedOther = cmp.Or(f.RefusedOther, x.earlierRefusedOther())
	switch {
	case !q.At.IsZero():
		f.QueueQuota = privileged.Of(b).QueueQuota(q.Client) // for a hint; Gather has not run
		x.explainMoment()
	case q.OnlyPublisher:
		x.explainPublisher()
	case q.Topic == "":
		x.explainClient()
	default:
		x.explainTopic()
	}
	x.silentNodes()
	return x.Delivery
}

// explainTopic answers a question with a client and a topic.
func (x *inquiry) explainTopic() {
	x.subs = SubscriptionsTo(x.b, x.Question)
	x.findMessages()
	if x.asksAboutOwnTopic() {
		x.Publisher = x.Client
		x.OnlyPublisher = true
		x.explainPublisher()
		x.Add(remark, DeliveryReason{
			Reason: "own topic", Text: "the client only publishes to the topic, so this result is about the messages that it sends",
		})
		return
	}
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
	x.unstablePublisher()
	x.retainedWill()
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
	x.forgottenFailures()
	x.leadWithFindings()
}

// conclude adds the final reasons for a client that has a matching subscription. They report what is known to work,
// such as the last delivery, or else that no delivery is known.
func (x *inquiry) conclude() {
	if r, ok := x.delivered(); ok {
		v := Yes
		if len(x.messages) == 0 && x.retained.Since.Add(time.Second).Before(x.TopicsSince) { // Since is rounded down
			v = Unknown
			r.Text += "; the broker has no record of messages from before " + clock(x.TopicsSince)
		}
		if end := x.interruption(); end != nil {
			v = Unknown
			r.Text += fmt.Sprintf("; at %s a connection of %s %s, and the broker cannot tell whether messages were lost then",
				clock(end.At), end.ClientID, howEnded(end))
			r.Hint = "publish and subscribe with QoS 1 and persistent sessions, so that messages survive a disconnect"
		}
		x.markResolved(r.Last)
		x.Add(v, r)
	} else if x.verdict() > Some && !x.has("session resumed") {
		x.Add(Unknown, x.nothingPublished())
	}
	if x.verdict() < Unknown || !x.session.Connected {
		return
	}
	s := x.subs.Matching[0]
	text := fmt.Sprintf("the client is online and subscribed to %s with QoS %d", quote(s.Filter), s.Options.QoS())
	if x.subs.allNoLocal() {
		text += ", excluding its own messages (No Local)"
	}
	x.Add(remark, DeliveryReason{Reason: "subscribed", Text: text})
}

// markResolved annotates the problems that were followed by a successful delivery at the given time. It downgrades
// problems older than justNow to remarks.
func (x *inquiry) markResolved(delivered time.Time) {
	for i := range x.Reasons {
		if r := &x.Reasons[i]; r.verdict == Some && !r.lasts && r.Last.Before(delivered) {
			if x.OnlyPublisher {
				r.Text += "; a later message was accepted"
			} else {
				r.Text += "; a later message was delivered"
			}
			if x.now.Sub(r.Last) > justNow {
				r.verdict = remark
				r.leads = false
			}
		}
	}
}

// silentNodes adds a reason that names the cluster nodes that did not respond. This reason is listed first in two
// cases. Either the client was last connected to one of these nodes, or the main finding is that something never
// happened, such as "nothing published". A silent node may have seen it happen.
func (x *inquiry) silentNodes() {
	if len(x.Silent) == 0 {
		return
	}
	r := DeliveryReason{
		Reason: "node silent", Hint: "`myelin ctl cluster list` shows the state of the nodes",
		Text: "this result omits events on " + strings.Join(x.Silent, ", ") + ", which did not respond",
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
