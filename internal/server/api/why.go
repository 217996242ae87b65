package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/topic"
)

type whyIn struct {
	Client    string `query:"client" use:"req" doc:"Client identifier of the subscriber, or the name of a bridge or sink."`
	Topic     string `query:"topic" use:"req" doc:"Topic name of the messages."`
	Publisher string `query:"publisher" doc:"Client identifier of their publisher."`
}

// Delivery says whether a client gets the messages of a topic.
type Delivery struct {
	Gets    string           `json:"gets" doc:"yes: nothing prevents it now; some: it does not get all of them; no: it gets none."`
	Reasons []DeliveryReason `json:"reasons" doc:"Why, the most important first."`
}

// DeliveryReason is a reason why a client gets messages, or not.
type DeliveryReason struct {
	Reason string    `json:"reason" doc:"no session, absent, no subscription, subscription refused, not permitted, no local, shared, unacknowledged, waiting, slow, publisher refused, subscribed, forward and its state, excepted, rejected, or why messages were dropped, such as expired or queue full."`
	Text   string    `json:"text"`
	Hint   string    `json:"hint,omitempty"`
	Count  int       `json:"count,omitempty" doc:"Messages, of those that the broker remembers."`
	Last   time.Time `json:"last,omitzero" doc:"The last of them."`
}

func (d *Delivery) add(gets string, r DeliveryReason) {
	if d.Gets == "yes" || gets == "no" {
		d.Gets = gets
	}
	d.Reasons = append(d.Reasons, r)
}

func why(ctx context.Context, s *Server, in *whyIn) (Delivery, error) {
	if err := topic.CheckName(in.Topic); err != nil {
		return Delivery{}, badRequest("topic: "+err.Error(), "write a topic name, such as home/kitchen")
	}
	if d, ok := whyForward(ctx, s, in); ok {
		return d, nil
	}
	d := Delivery{Gets: "yes", Reasons: []DeliveryReason{}}
	b := s.o.Broker
	session, ok := b.Session(in.Client)
	subs, err := subscriptionsTo(b, in) // it fails if the session has just ended
	if !ok || err != nil {
		d.add("no", noSession(b, in.Client))
		d.refusals(b, in)
		return d, nil
	}
	if len(subs.matching) == 0 {
		d.add("no", subs.missing(in))
		d.refusedSubscription(b, in)
	}
	if session.Connected && s.o.Access != nil {
		q := AccessQuestion{Receive: true, Topic: in.Topic, ClientID: in.Client}
		q.complete(b)
		if x := s.o.Access.Explain(q); !x.Allowed {
			d.add("no", DeliveryReason{
				Reason: "not permitted", Text: "the access rules do not let the client read the topic: " + x.Rule,
				Hint: "`myelin ctl explain subscribe " + shellWord(in.Topic) + " --client " + shellWord(in.Client) + "` shows the rules",
			})
		}
	}
	if len(subs.matching) > 0 {
		d.subscriptions(b, in, subs.matching)
		d.session(&session, subs.matching)
	}
	d.unacknowledged(b, in)
	d.losses(b, in)
	d.refusals(b, in)
	if d.Gets == "yes" {
		f := subs.matching[0]
		text := fmt.Sprintf("it subscribes to %s with QoS %d, and nothing prevents the delivery", f.Filter, f.Options.QoS())
		if allNoLocal(subs.matching) {
			text += ", except of its own messages (No Local)"
		}
		d.Reasons = append([]DeliveryReason{{
			Reason: "subscribed",
			Text:   text,
			Hint:   "`myelin ctl trace --topic " + shellWord(in.Topic) + "` shows whether anybody publishes, and what happens then",
		}}, d.Reasons...)
	}
	return d, nil
}

// shellWord returns text for a command line.
func shellWord(text string) string {
	if strings.Trim(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_-.:") == "" && text != "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func noSession(b *broker.Broker, client string) DeliveryReason {
	r := DeliveryReason{
		Reason: "no session", Text: "no client with this identifier is connected, and none has left a session",
		Hint: "identifiers are case-sensitive; `myelin ctl clients` lists them",
	}
	if f := b.RecentFailures(client); len(f) > 0 {
		r.Text += "; its last connection ended with " + f[0].Code.String() + ": " + f[0].Text
		r.Last = f[0].At
	}
	return r
}

// topicSubscriptions are the subscriptions of a client, seen from a topic.
type topicSubscriptions struct {
	matching []broker.SubscriptionInfo
	nearest  string // the filter that almost matches, or ""
	wrong    string // why it does not
	count    int    // of all
	last     string // filter of the last one
}

func subscriptionsTo(b *broker.Broker, in *whyIn) (subs topicSubscriptions, err error) {
	best := 0
	err = b.SubscriptionsOf(in.Client, func(x broker.SubscriptionInfo) bool {
		subs.count++
		subs.last = x.Filter
		f, err := topic.ParseFilter(x.Filter)
		if err != nil {
			return true // the broker accepts no such filter
		}
		if topic.Match(f.Filter, in.Topic) {
			subs.matching = append(subs.matching, x)
		} else if near, wrong := distance(f.Filter, in.Topic); near > best {
			best, subs.nearest, subs.wrong = near, x.Filter, wrong
		}
		return true
	})
	return subs, err
}

// missing explains why no subscription matches.
func (subs *topicSubscriptions) missing(in *whyIn) DeliveryReason {
	r := DeliveryReason{Reason: "no subscription", Text: "the client has no subscriptions"}
	if subs.count == 1 {
		r.Text = "its only subscription, " + subs.last + ", does not match the topic"
	} else if subs.count > 0 {
		r.Text = fmt.Sprintf("none of its %d subscriptions matches the topic", subs.count)
	}
	if subs.nearest != "" && subs.count == 1 {
		r.Text += ": " + subs.wrong
	} else if subs.nearest != "" {
		r.Text += "; the nearest is " + subs.nearest + ", but " + subs.wrong
	}
	r.Hint = "the client must subscribe to " + in.Topic + " or to a filter that matches it"
	return r
}

// refusedSubscription adds the last subscription to the topic that the broker has refused.
func (d *Delivery) refusedSubscription(b *broker.Broker, in *whyIn) {
	for _, x := range b.RefusedSubscriptions(in.Client) {
		f, err := topic.ParseFilter(x.Filter)
		if err != nil || !topic.Match(f.Filter, in.Topic) {
			continue
		}
		r := DeliveryReason{Reason: "subscription refused", Text: "the broker has refused its subscription to " + x.Filter, Last: x.At}
		if r.Text += ": " + x.Code.String(); x.Rule != "" {
			r.Reason = "not permitted"
			r.Text += ", by " + x.Rule
		}
		d.add("no", r)
		return
	}
}

// distance says how near a filter is to a topic that it does not match, and what is wrong. 0: they have nothing in
// common.
func distance(filter, name string) (near int, wrong string) {
	if strings.EqualFold(filter, name) || topic.Match(strings.ToLower(filter), strings.ToLower(name)) {
		return 1000, "upper and lower case differ"
	}
	if f, n := strings.Trim(filter, "/"), strings.Trim(name, "/"); f != "" && n != "" && topic.Match(f, n) {
		return 999, "one of them has an additional / at its beginning or end"
	}
	if name[0] == '$' && topic.Match(filter, "x"+name[1:]) {
		return 998, "wildcards at the beginning do not match topics that begin with $"
	}
	for {
		f, moreF, more := topic.Cut(filter)
		n, moreN, left := topic.Cut(name)
		switch {
		case f != "+" && f != n:
			return near, fmt.Sprintf("it has %q where the topic has %q", f, n)
		case !more:
			return near + 1, "the topic has more levels"
		case !left:
			return near + 1, "the topic has fewer levels"
		}
		near, filter, name = near+1, moreF, moreN
	}
}

// allNoLocal reports whether no subscription delivers the client's own messages.
func allNoLocal(all []broker.SubscriptionInfo) bool {
	return !slices.ContainsFunc(all, func(x broker.SubscriptionInfo) bool { return !x.Options.NoLocal() })
}

// subscriptions adds what the options of the subscriptions mean for the messages.
func (d *Delivery) subscriptions(b *broker.Broker, in *whyIn, all []broker.SubscriptionInfo) {
	if in.Publisher == in.Client && allNoLocal(all) {
		d.add("no", DeliveryReason{Reason: "no local", Text: "it subscribes with No Local, so it does not get its own messages"})
	}
	if slices.ContainsFunc(all, func(x broker.SubscriptionInfo) bool { return !strings.HasPrefix(x.Filter, "$share/") }) {
		return
	}
	x := all[0]
	others := slices.DeleteFunc(b.SharedMembers(x.Filter), func(id string) bool { return id == in.Client })
	if len(others) > 0 {
		d.add("some", DeliveryReason{
			Reason: "shared",
			Text:   "it shares the subscription " + x.Filter + " with " + firstAndOthers(others) + "; each message goes to one of them",
			Hint:   "`myelin ctl trace --topic " + shellWord(in.Topic) + "` shows who gets which message",
		})
	}
}

// manyOutbound is how many bytes may wait to be written to a client that is not slow.
const manyOutbound = 64 << 10

// session adds what the state of the client means.
func (d *Delivery) session(i *broker.SessionInfo, subs []broker.SubscriptionInfo) {
	if i.Connected {
		if i.Outbound > manyOutbound {
			d.add("some", DeliveryReason{
				Reason: "slow", Text: fmt.Sprintf("%d bytes wait to be written: the client or its line is slow", i.Outbound),
			})
		}
		if i.Queued > 0 {
			d.add("some", DeliveryReason{
				Reason: "waiting",
				Text:   plural(i.Queued, "message waits", "messages wait") + " until the client has acknowledged earlier ones",
				Count:  i.Queued,
			})
		}
		return
	}
	r := DeliveryReason{
		Reason: "absent", Text: "the client is not connected; messages with QoS 1 and 2 wait for it",
		Count: i.Queued, Last: i.Since,
	}
	if !slices.ContainsFunc(subs, func(x broker.SubscriptionInfo) bool { return x.Options.QoS() > 0 }) {
		r.Text = "the client is not connected, and messages to a subscription with QoS 0 do not wait"
		r.Hint = "subscribe with QoS 1 or 2"
	}
	d.add("no", r)
}

// unacknowledged adds messages that were sent and not acknowledged.
func (d *Delivery) unacknowledged(b *broker.Broker, in *whyIn) {
	sent := DeliveryReason{Reason: "unacknowledged", Hint: "the client must send PUBACK, or PUBREC and PUBCOMP, for each message"}
	var oldest time.Time
	_ = b.UnacknowledgedMessages(in.Client, func(m broker.UnacknowledgedMessage) bool { // it fails if the session has just ended
		if m.Topic == in.Topic {
			if sent.Count++; sent.Count == 1 {
				oldest = m.Published
			}
			sent.Last = m.Published
		}
		return true
	})
	if sent.Count > 0 {
		sent.Text = plural(sent.Count, "message was", "messages were") + " sent and not acknowledged yet; the oldest was published at " +
			oldest.UTC().Format(time.RFC3339)
		d.add("some", sent)
	}
}

// plural is like phrase.Count, for a noun with its verb.
func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

// firstAndOthers names the first of some clients, and counts the others.
func firstAndOthers(clients []string) string {
	if len(clients) == 1 {
		return clients[0]
	}
	return clients[0] + " and " + phrase.Count(len(clients)-1, "other client")
}

// lossHint says what helps against lost messages.
func lossHint(why broker.DropReason) string {
	switch why {
	case broker.DropQueueFull:
		return "the client must acknowledge faster, or be allowed a longer queue"
	case broker.DropSlow:
		return "the client or its line is too slow; with QoS 1, messages wait"
	case broker.DropExpired:
		return "the publisher sets a message expiry interval"
	case broker.DropTooLarge:
		return "the client accepts no larger packets, as its CONNECT says"
	case broker.DropDenied:
		return "the access rules have changed since it subscribed"
	}
	return ""
}

// losses adds messages to this topic that the client has lost.
func (d *Delivery) losses(b *broker.Broker, in *whyIn) {
	lost := b.LostMessages(func(m broker.LostMessage) bool {
		return !m.Refused && m.ClientID == in.Client && sameTopic(m.Topic, in.Topic)
	})
	for _, r := range byReason(lost) {
		r.Text = plural(r.Count, "message to the client was", "messages to the client were") + " dropped: " + r.Reason
		d.add("some", r)
	}
}

// refusals adds messages to this topic that the broker has not accepted.
func (d *Delivery) refusals(b *broker.Broker, in *whyIn) {
	refused := b.LostMessages(func(m broker.LostMessage) bool {
		return m.Refused && (in.Publisher == "" || m.ClientID == in.Publisher) && sameTopic(m.Topic, in.Topic)
	})
	for _, r := range byReason(refused) {
		var from []string // the latest first
		for _, m := range refused {
			if m.Why.String() == r.Reason && !slices.Contains(from, m.ClientID) {
				from = append(from, m.ClientID)
			}
		}
		whom := firstAndOthers(from)
		r.Text = fmt.Sprintf("the broker has refused %s from %s: %s", phrase.Count(r.Count, "message"), whom, r.Reason)
		r.Reason, r.Hint = "publisher refused", ""
		d.add("some", r)
	}
}

// sameTopic compares the remembered beginning of a topic.
func sameTopic(remembered, name string) bool {
	return remembered == name || len(remembered) > 250 && strings.HasPrefix(name, remembered)
}

// byReason groups lost messages, which are the latest first.
func byReason(lost []broker.LostMessage) (all []DeliveryReason) {
	at := map[broker.DropReason]int{}
	for _, m := range lost {
		i, known := at[m.Why]
		if !known {
			i, at[m.Why] = len(all), len(all)
			all = append(all, DeliveryReason{Reason: m.Why.String(), Hint: lossHint(m.Why), Last: m.At})
		}
		all[i].Count++
	}
	return all
}
