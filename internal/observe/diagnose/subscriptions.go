package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Subscriptions describes how a client's subscriptions relate to one topic.
type Subscriptions struct {
	Matching []broker.SubscriptionInfo
	Nearest  string   // the filter that almost matches, or ""
	Wrong    string   // why it does not
	near     int      // the similarity score of Nearest
	prefixed []string // filters that would match without their EMQX prefix
	count    int      // the number of subscriptions, matching or not
	last     string   // the filter that was added last
}

// SubscriptionsTo returns the subscriptions of the question's client.
func SubscriptionsTo(b *broker.Broker, q Question) (subs Subscriptions) {
	_ = b.SubscriptionsOf(q.Client, func(s broker.SubscriptionInfo) bool { // it fails if there is no session
		subs.add(&q, s)
		return true
	})
	return subs
}

func (subs *Subscriptions) add(q *Question, s broker.SubscriptionInfo) {
	subs.count++
	subs.last = s.Filter
	if dialect.Means(s.Filter, q.fits) {
		subs.prefixed = append(subs.prefixed, s.Filter)
	}
	if q.fits(s.Filter) {
		subs.Matching = append(subs.Matching, s)
	} else if near, wrong := distance(withoutShare(s.Filter), withoutShare(q.Topic)); near > subs.near {
		subs.near = near
		subs.Nearest = s.Filter
		subs.Wrong = wrong
	}
}

// allNoLocal reports whether no matching subscription delivers the client's own messages.
func (subs *Subscriptions) allNoLocal() bool {
	return !slices.ContainsFunc(subs.Matching, func(s broker.SubscriptionInfo) bool { return !s.Options.NoLocal() })
}

func isShared(s broker.SubscriptionInfo) bool { return strings.HasPrefix(s.Filter, "$share/") }

func (subs *Subscriptions) allShared() bool {
	return !slices.ContainsFunc(subs.Matching, func(s broker.SubscriptionInfo) bool { return !isShared(s) })
}

// bringRetained reports whether any matching subscription asks for retained messages.
func (subs *Subscriptions) bringRetained() bool {
	return slices.ContainsFunc(subs.Matching, func(s broker.SubscriptionInfo) bool {
		return !isShared(s) && s.Options.RetainHandling() < 2
	})
}

func (subs *Subscriptions) highestQoS() (q packet.QoS) {
	for _, s := range subs.Matching {
		q = max(q, s.Options.QoS())
	}
	return q
}

// match reports whether any subscription in subs.Matching matches the topic name.
func (subs *Subscriptions) match(name string) bool {
	return slices.ContainsFunc(subs.Matching, func(s broker.SubscriptionInfo) bool {
		return topic.Match(withoutShare(s.Filter), name) || same(name, s.Filter)
	})
}

const (
	spellAlike     = "make the filter match the topic exactly"
	subscribeAgain = "; once they allow the subscription, the client must subscribe again"
)

// notSubscribed adds a reason that explains why the client has no matching subscription.
func (x *inquiry) notSubscribed() {
	h := x.subscriber
	subs := x.subs
	var had *broker.Activity // the last change of a matching subscription
	for i, a := range h.filters {
		begin := h.sessionBegin()
		if x.fits(a.Topic) {
			had = &h.filters[i]
		} else if !x.hasSession && a.Kind == broker.ClientSubscribed && (begin == nil || a.At.After(begin.At)) {
			subs.add(&x.Question, broker.SubscriptionInfo{Filter: a.Topic}) // of the session that has ended
		}
	}
	before := len(x.Reasons)
	x.refusedSubscription(had)
	const again = "resubscribe after every connect, in the library's on-connect callback; or "
	switch begin := h.sessionBegin(); {
	case had != nil && had.Kind == broker.ClientUnsubscribed:
		x.Add(No, x.unsubscribed(had))
	case had != nil:
		r := x.sessionEnded(had.At, "the client lost its subscription to "+quote(had.Topic))
		if x.hasSession {
			r.Text += x.noRequest()
			r.Hint = again + r.Hint
		}
		x.Add(No, r)
	case subs.near >= misspelt || (subs.near >= related && !x.hasSession):
		x.Add(No, DeliveryReason{
			Reason: "similar topic", Hint: spellAlike, Last: h.lastSubscribed(subs.Nearest),
			Text: fmt.Sprintf("the client subscribed to %s, but the topic is %s: %s", quote(subs.Nearest), quote(x.Topic), subs.Wrong),
		})
	case begin != nil && begin.Replaced && subs.count == 0 && len(h.filters) == 0:
		r := x.sessionEnded(begin.At.Add(-1), "the client lost its subscriptions")
		r.Text += x.noRequest()
		x.Add(No, r)
	}
	if !x.hasSession {
		x.addNoSession()
	} else if len(x.Reasons) == before {
		x.Add(No, x.noSubscription())
	}
}

// noRequest returns a clause for a reason's text, saying that no SUBSCRIBE is known since the client connected at a
// certain time. It returns "" if the client sent a SUBSCRIBE on its last connection.
//
// The clause is reliable for accepted subscriptions, because the broker remembers the latest one at least as long as
// the client's connections. A refused SUBSCRIBE, however, may have been forgotten.
func (x *inquiry) noRequest() string {
	var last time.Time
	if all := x.subscriber.requests; len(all) > 0 {
		last = all[len(all)-1].At
	}
	if len(x.Refused) > 0 {
		last = later(last, x.Refused[0].At)
	}
	for _, c := range x.subscriber.connections {
		if c.begin != nil && c.begin.At.After(last) {
			return "; the broker has no record of a SUBSCRIBE from the client since it connected at " + clock(c.begin.At)
		}
	}
	return ""
}

// unsubscribed describes the end of a subscription.
func (x *inquiry) unsubscribed(a *broker.Activity) DeliveryReason {
	if a.Code == packet.NotAuthorized {
		return DeliveryReason{
			Reason: "not permitted", Text: "an ACL change suspended the client's subscription to " + quote(a.Topic), Last: a.At,
			Hint: x.rulesHint(a.Topic),
		}
	}
	if a.Code == packet.AdministrativeAction {
		return DeliveryReason{
			Reason: "unsubscribed", Text: "an operator removed the client's subscription to " + quote(a.Topic), Last: a.At,
			Hint: "`myelin ctl subscription add` adds it again",
		}
	}
	return DeliveryReason{
		Reason: "unsubscribed", Text: "the client unsubscribed from " + quote(a.Topic), Last: a.At,
		Hint: "a client has one subscription per filter, so one UNSUBSCRIBE removes it for the whole application",
	}
}

// lastSubscribed returns when the client last subscribed to filter, or the zero time if that is not known.
func (h *clientPast) lastSubscribed(filter string) time.Time {
	for _, a := range slices.Backward(h.filters) {
		if a.Kind == broker.ClientSubscribed && same(a.Topic, filter) {
			return a.At
		}
	}
	return time.Time{}
}

// noSubscription describes a session without a matching subscription.
func (x *inquiry) noSubscription() DeliveryReason {
	subs := &x.subs
	r := DeliveryReason{Reason: "no subscription"}
	r.Hint = "the client must subscribe to " + quote(x.Topic) + " or to a filter that matches it"
	switch begin := x.subscriber.sessionBegin(); {
	case subs.count == 1:
		r.Text = "the client's only subscription, " + quote(subs.last) + ", does not match the topic"
	case subs.count > 1:
		r.Text = fmt.Sprintf("none of the client's %d subscriptions matches the topic", subs.count)
	case x.noRequest() != "":
		r.Text = "the client has no subscriptions" + x.noRequest()
		r.Hint = "usual cause: the client never subscribes, or only at startup; " + r.Hint + ", after each CONNACK"
		if begin != nil {
			r.Last = begin.At
		}
	case begin != nil:
		r.Text = "the client has no subscriptions and started a new session at " + clock(begin.At)
		r.Last = begin.At
		r.Hint += ", after each CONNACK: a new session, such as after a broker restart, has no subscriptions"
	default:
		r.Text = "the client has no subscriptions"
	}
	if subs.Nearest != "" && subs.count == 1 {
		r.Text += ": " + subs.Wrong
	} else if subs.Nearest != "" {
		r.Text += "; the closest is " + quote(subs.Nearest) + ", but " + subs.Wrong
	}
	return r
}

// refusedSubscription adds a reason for the last refused subscription to the topic. The argument is the last change to
// a matching subscription, or nil. Refusals older than that change are ignored.
func (x *inquiry) refusedSubscription(had *broker.Activity) {
	for _, s := range x.Refused {
		if had != nil && had.At.After(s.At) {
			return
		}
		_, invalid := topic.ParseFilter(s.Filter)
		near, _ := distance(s.Filter, x.Topic)
		if !x.fits(s.Filter) && !same(s.Filter, x.Topic) && (invalid == nil || near == 0) {
			continue
		}
		r := DeliveryReason{
			Reason: "subscription refused", Text: "the broker refused the subscription to " + quote(s.Filter) + ": " + s.Code.String(),
			Hint: "usual cause: the filter exceeds a broker limit or uses a disabled feature", Last: s.At,
		}
		if s.Rule != "" {
			r.Reason = "not permitted"
			r.Text += "; " + decidedBy(s.Rule)
			r.Hint = x.rulesHint(s.Filter) + subscribeAgain
			if x.RulesChanged.After(s.At) {
				r.Text += "; the ACL has since been reloaded or changed"
			}
		} else if invalid != nil {
			r.Text += ": " + strings.TrimPrefix(invalid.Error(), "parse filter: ")
			r.Hint = "+ and # must each fill a whole level, and # must be last, as in home/+/door and home/#"
		}
		x.Add(No, r)
		return
	}
}

// decidedBy names the access rule that has refused something.
func decidedBy(rule string) string {
	if rule == "no rule" {
		return "no ACL rule allowed it"
	}
	if strings.HasPrefix(rule, "the service at ") {
		return "the decision came from " + rule
	}
	return "the ACL rule was " + rule
}

// subscriptionOptions adds a reason if the matching subscriptions deliver only some of the messages: because of No
// Local, a filter that is too narrow, or sharing.
func (x *inquiry) subscriptionOptions() {
	own := len(x.messages) > 0 && !slices.ContainsFunc(x.messages, func(m broker.Activity) bool { return !same(m.ClientID, x.Client) })
	if x.subs.allNoLocal() && (x.Publisher == x.Client || (x.Publisher == "" && own)) {
		x.Add(No, DeliveryReason{
			Reason: "no local", Text: "the client subscribes with No Local, so it does not receive its own messages",
			Hint: "subscribe without No Local",
		})
	}
	if x.unmatched != "" {
		x.Add(Some, DeliveryReason{
			Reason: "no subscription", Text: "none of the client's subscriptions matches " + quote(x.unmatched), lasts: true,
			Hint: "the client must subscribe to " + quote(x.Topic),
		})
	}
	if !x.subs.allShared() {
		return
	}
	filter := x.subs.Matching[0].Filter
	others := slices.DeleteFunc(x.b.SharedMembers(filter), func(id string) bool {
		member, _ := x.b.Session(id)
		return id == x.Client || (x.session.Connected && !member.Connected) // a connected member comes first
	})
	if len(others) > 0 {
		x.doubtful = true
		x.Add(Some, DeliveryReason{
			Reason: "shared", Hint: "subscribe without $share to receive every message; " + x.traceHint("who receives each one"),
			Text: fmt.Sprintf("the client shares the subscription %s with %s; each message goes to one of them",
				quote(filter), firstAndOthers(others, "client", false)),
		})
	}
}

// subscribedSince returns the time since which the client has continuously had a matching subscription. It returns the
// zero time if the subscription is older than the broker's records.
func (x *inquiry) subscribedSince() (since time.Time) {
	var begin time.Time
	if a := x.subscriber.sessionBegin(); a != nil {
		begin = a.At
	}
	for i, s := range x.subs.Matching {
		if at := later(begin, x.subscriber.lastSubscribed(s.Filter)); i == 0 || at.Before(since) {
			since = at
		}
	}
	return since
}
