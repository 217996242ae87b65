package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file finds the reasons why a client has received a message more than once. They are only remarks, because the
// client misses nothing.

// Messages with the same topic and payload count as duplicates if they arrive within these intervals, or if the later
// message has the DUP flag.
const (
	samePublisherWithin = 500 * time.Millisecond // a sensor may report the same value in each second
	twoSourcesWithin    = 5 * time.Second
)

// copies adds a remark for each cause of duplicate messages. Each remark describes the latest occurrence.
func (x *inquiry) copies() {
	all := x.sentMessages()
	byTopic := map[string][]broker.Activity{} // the broker remembers few messages of each, so the search is short
	for _, m := range all {
		byTopic[m.Topic] = append(byTopic[m.Topic], m)
	}
	for _, m := range slices.Backward(all) {
		upToHere := byTopic[m.Topic]
		x.repeated(duplicatesOf(upToHere))
		byTopic[m.Topic] = upToHere[:len(upToHere)-1]
	}
	if m, ok := x.retainedMessage(); ok {
		x.subscribedAgain(&m)
	}
	x.sentAgain()
	x.severalSubscriptions()
}

// sentMessages returns the messages that came while the client was subscribed, from all publishers.
func (x *inquiry) sentMessages() (all []broker.Activity) {
	for _, a := range x.Activities {
		if a.Kind == broker.MessagePublished && x.about(a.Topic) && x.wasSent(&a) {
			all = append(all, a)
		}
	}
	return all
}

// wasSent reports whether the broker sent m to the subscriber. It works even if the subscription or the session has
// ended since.
func (x *inquiry) wasSent(m *broker.Activity) bool {
	if end := x.subscriber.last().end; !x.session.Connected && (end == nil || m.At.After(end.At)) {
		return false // at best it waits in the queue
	}
	if len(x.subs.Matching) > 0 {
		return x.subs.match(m.Topic) && x.fateOf(m) == subscribed && !(x.subs.allNoLocal() && same(m.ClientID, x.Client))
	}
	had := x.changeBefore(m.At)
	if had == nil || had.Kind != broker.ClientSubscribed || x.subscriber.endBefore(m.At) != nil {
		return false
	}
	_, next := x.subscriber.sessionEnd(had.At)
	return next == nil || next.At.After(m.At)
}

// duplicatesOf returns the last message in all together with its earlier duplicates, oldest first.
func duplicatesOf(all []broker.Activity) []broker.Activity {
	twins := []broker.Activity{all[len(all)-1]}
	for _, m := range slices.Backward(all[:len(all)-1]) {
		if slices.ContainsFunc(twins, func(later broker.Activity) bool { return repeats(&later, &m) }) && !isEarlierReport(&m, twins) {
			twins = append(twins, m)
		}
	}
	slices.Reverse(twins)
	return twins
}

// repeats reports whether a message is a copy of an earlier one.
func repeats(m, earlier *broker.Activity) bool {
	switch gap := m.At.Sub(earlier.At); {
	case m.Topic != earlier.Topic || m.Checksum != earlier.Checksum || m.Checksum == 0:
		return false
	case strings.HasPrefix(m.ClientID, snapshot.AssignedPrefix) && strings.HasPrefix(earlier.ClientID, snapshot.AssignedPrefix) && !m.Dup:
		return gap < samePublisherWithin // a command in a loop gets another identifier each time
	case m.ClientID != earlier.ClientID:
		return gap < twoSourcesWithin
	default:
		return (m.Dup && m.PacketID == earlier.PacketID) || gap < samePublisherWithin
	}
}

// isEarlierReport reports whether m is an independent message, although it has the same payload as the duplicates in
// twins. It looks in twins for the next message from m's publisher, and returns true if that message does not repeat m.
//
// The check matters when two publishers keep sending the same value. Their messages should count as separate pairs of
// duplicates, not as one long chain.
func isEarlierReport(m *broker.Activity, twins []broker.Activity) bool {
	for _, next := range slices.Backward(twins) {
		if next.ClientID == m.ClientID {
			return !repeats(&next, m)
		}
	}
	return false
}

// repeated adds a remark that explains a group of duplicate messages, unless the same cause is already listed.
func (x *inquiry) repeated(twins []broker.Activity) {
	m := twins[len(twins)-1]
	var sources []string
	for _, t := range twins {
		if !slices.Contains(sources, nameOf(t.ClientID)) {
			sources = append(sources, nameOf(t.ClientID))
		}
	}
	r := DeliveryReason{Reason: "publisher repeated", Count: len(twins), Last: m.At}
	often := atLeast(x.partial, times(len(twins)))
	span := m.At.Sub(twins[0].At).Round(time.Millisecond)
	const acknowledge = "usual cause: the acknowledgement did not reach the publisher; " +
		"publish with QoS 2 and a persistent session, or have the subscriber ignore duplicates"
	switch {
	case len(sources) > 1:
		r.Reason = "two sources"
		r.Text = fmt.Sprintf("the same payload was published to %s %s within %v, from %s",
			quote(m.Topic), often, span, strings.Join(sources, " and "))
		r.Hint = "usual cause: two bridges or gateways carry the topic, or a client runs twice or republishes what it receives"
	case m.Dup && len(twins) > 1:
		r.Text = fmt.Sprintf("%s sent a message to %s %s, resending it with DUP",
			sources[0], quote(m.Topic), often)
		r.Hint = acknowledge
	case m.Dup:
		r.Text = fmt.Sprintf("%s marked a message to %s as a duplicate (DUP); the broker has no record of an earlier copy for the client",
			sources[0], quote(m.Topic))
		r.Hint = acknowledge
	case len(twins) > 1:
		r.Text = fmt.Sprintf("%s published the same payload to %s %s within %v, each time as a new message",
			sources[0], quote(m.Topic), often, span)
		r.Hint = "usual cause, if unintended: a function in the publisher runs twice or republishes what it receives"
	default:
		return
	}
	if !x.has(r.Reason) {
		x.Add(remark, r)
	}
}

// retainedMessage returns the retained message of the topic. If the broker no longer remembers its publication, only
// Topic, At and Retain are set.
func (x *inquiry) retainedMessage() (m broker.Activity, ok bool) {
	if x.retained == nil {
		return m, false
	}
	for _, a := range slices.Backward(x.Activities) {
		if a.Kind == broker.MessagePublished && a.Retain && same(a.Topic, x.retained.Topic) {
			return a, true
		}
	}
	return broker.Activity{Topic: x.retained.Topic, At: x.retained.Since.Add(time.Second), Retain: true}, true // Since is rounded down
}

// requestsFor returns the client's SUBSCRIBE requests that made the broker send the retained message m. [MQTT-3.8.4-4]
func (x *inquiry) requestsFor(m *broker.Activity) (all []broker.Activity) {
	for _, a := range x.subscriber.requests {
		s := broker.SubscriptionInfo{Filter: a.Topic}
		if i := slices.IndexFunc(x.subs.Matching, func(s broker.SubscriptionInfo) bool { return s.Filter == a.Topic }); i >= 0 {
			s = x.subs.Matching[i]
		}
		brings := s.Options.RetainHandling() == 0 || (s.Options.RetainHandling() == 1 && a.Kind == broker.ClientSubscribed)
		if brings && !isShared(s) && a.At.After(m.At) && topic.Match(a.Topic, m.Topic) {
			all = append(all, a)
		}
	}
	return all
}

// subscribedAgain adds a remark if a SUBSCRIBE has made the client receive the retained message m again.
func (x *inquiry) subscribedAgain(m *broker.Activity) {
	all := x.requestsFor(m)
	live := m.Kind == broker.MessagePublished && x.wasSent(m)
	if len(all) == 0 || (len(all) == 1 && !live) || x.has("not permitted") {
		return
	}
	last := all[len(all)-1]
	r := DeliveryReason{
		Reason: "subscribed again", Count: len(all), Last: last.At,
		Text: fmt.Sprintf("each SUBSCRIBE redelivers the retained message on %s, and the client has subscribed %s since it was "+
			"published, most recently to %s",
			quote(m.Topic), atLeast(x.subscriber.lacksRequests(m.At), times(len(all))), quote(last.Topic)),
		Hint: "subscribe once per session with a single filter, or with Retain Handling 1 in MQTT 5; publish commands without RETAIN",
	}
	if live {
		r.Text += "; the client was also subscribed when the message was published"
	}
	x.Add(remark, r)
}

// resent returns the messages that the broker has sent again because the client had not acknowledged them, the latest
// first. [MQTT-4.4.0-1]
func (x *inquiry) resent() []broker.Activity {
	all := x.subscriber.connections
	return slices.DeleteFunc(slices.Clone(x.Unacknowledged), func(m broker.Activity) bool {
		i := slices.IndexFunc(all, func(c connection) bool { return c.end != nil && !c.end.At.Before(m.At) })
		return i < 0 || i+1 == len(all) || all[i+1].begin == nil || !all[i+1].begin.Resumed
	})
}

// resentOf returns the retransmissions of m.
func (x *inquiry) resentOf(m *broker.Activity) []broker.Activity {
	return slices.DeleteFunc(x.resent(), func(a broker.Activity) bool {
		return a.Topic != m.Topic || a.Checksum != m.Checksum || a.At.Before(m.At)
	})
}

// resentLast reports whether the topic's last message was retransmitted on the current connection.
func (x *inquiry) resentLast() bool {
	m := x.lastMessage()
	n := len(x.resentOf(&m))
	return n > 0 && n >= len(x.subscriber.ends(m.At, anyEnd))
}

// sentAgain adds a remark about retransmitted messages. The broker remembers only the first few per connection.
func (x *inquiry) sentAgain() {
	if all := x.resent(); len(all) > 0 {
		x.Add(remark, DeliveryReason{
			Reason: "sent again", Count: len(all), Last: all[0].At,
			Text: fmt.Sprintf("the broker resent at least %s with DUP, most recently on %s, because a connection closed before the PUBACK",
				phrase.Count(len(all), "message"), quote(all[0].Topic)),
			Hint: "QoS 1 allows duplicates; the client must acknowledge before it disconnects, or both sides must use QoS 2",
		})
	}
}

// separateFilters returns the subscriber's filters that each cause a separate delivery of a message on the named topic.
// These are all matching shared subscriptions, and one ordinary subscription for each identifier. The filters are
// quoted for display.
func (x *inquiry) separateFilters(name string) (all []string) {
	var unnamed []string
	ids := map[uint32]bool{}
	for _, s := range x.subs.Matching {
		switch {
		case !topic.Match(withoutShare(s.Filter), name):
		case isShared(s):
			all = append(all, quote(s.Filter))
		case s.ID == 0:
			unnamed = append(unnamed, quote(s.Filter))
		case !ids[s.ID]:
			ids[s.ID] = true
			all = append(all, quote(s.Filter))
		}
	}
	if len(ids) == 0 && len(unnamed) > 0 {
		all = append(all, unnamed[0])
	}
	return all
}

func (x *inquiry) severalSubscriptions() {
	if all := x.separateFilters(x.lastMessage().Topic); len(x.messages) > 0 && len(all) > 1 {
		x.Add(remark, DeliveryReason{
			Reason: "several subscriptions", Count: len(all), Hint: "keep only one of these subscriptions",
			Text: fmt.Sprintf("a message is delivered up to %s, because each of these subscriptions gets its own copy: %s",
				times(len(all)), strings.Join(all, " and ")),
		})
	}
}

// timesSent returns how often m was sent to the client, counting its duplicates. exact is false if the broker may have
// forgotten some copies.
func (x *inquiry) timesSent(m *broker.Activity) (n int, exact bool) {
	exact = !x.subscriber.lacksRequests(m.At) && !x.has("several subscriptions")
	all := x.sentMessages()
	if i := slices.Index(all, *m); i >= 0 {
		twins := duplicatesOf(all[:i+1])
		n = len(twins)
		sampled := slices.ContainsFunc(all, func(a broker.Activity) bool { return a.Sampled && m.At.Sub(a.At) < twoSourcesWithin })
		mayLackCopies := sampled || twins[0].Dup || m.Checksum == 0 || n >= recent.MessagesPerTopic
		exact = exact && !mayLackCopies
	}
	if kept, ok := x.retainedMessage(); ok && kept == *m {
		n += len(x.requestsFor(m))
	}
	again := len(x.resentOf(m))
	// The broker remembers only some of the messages that a connection has left unacknowledged.
	interrupted := x.subscriber.ends(m.At, func(end *broker.Activity) bool { return end.Expiry > 0 && end.Code != packet.Success })
	return max(n, 1) + again, exact && again >= len(interrupted)
}

// howOften appends to r how many times m was sent, and adjusts the hint accordingly.
func (x *inquiry) howOften(r *DeliveryReason, m *broker.Activity) {
	n, exact := x.timesSent(m)
	r.Text += " " + atLeast(!exact, times(n))
	if n > 1 {
		r.Count = n
		r.Hint = ""
	} else if exact {
		r.Hint += ". Usual cause if the application shows the message twice: two registered callbacks or filters match it"
	}
}
