package diagnose

import (
	"fmt"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
)

// This file finds prefixes of topics and filters that have a meaning only in EMQX.

// findDelayed sets f.Delayed to the last message that was sent to the topic with the prefix $delayed/. It must run
// before f.Activities is filtered.
func (f *Facts) findDelayed(b *broker.Broker, q *Question) {
	delays := func(name string) bool {
		p, ok := dialect.PrefixOf(name)
		return ok && p == dialect.Delayed && dialect.Means(name, q.about)
	}
	for _, a := range f.Activities {
		if a.Kind == broker.MessagePublished && delays(a.Topic) {
			f.Delayed = a
		}
	}
	denied := b.LostMessages(func(m broker.LostMessage) bool { return m.Refused && delays(m.Topic) })
	if len(denied) > 0 && denied[0].At.After(f.Delayed.At) {
		f.Delayed = broker.Activity{ClientID: denied[0].ClientID, Topic: denied[0].Topic, At: denied[0].At}
	}
}

// prefixes adds a reason if an EMQX-specific prefix appears in the question, in a filter of the subscriber, or in a
// topic of the publisher.
func (x *inquiry) prefixes() {
	var r DeliveryReason
	name := x.Topic
	v := No
	_, asked := dialect.PrefixOf(x.Topic)
	switch filter := x.prefixedFilter(); {
	case asked:
		r.Text = "the topic is " + quote(name)
		if len(x.subs.Matching) > 0 && (len(x.messages) > 0 || x.retained != nil) { // both sides use it as an ordinary topic
			v = remark
		}
	case filter != "" && len(x.subs.Matching) == 0:
		name = filter
		r.Text = "the client subscribes to " + quote(filter)
	case x.Delayed.Topic != "" && x.isPublisher(x.Delayed.ClientID):
		name = x.Delayed.Topic
		r.Last = x.Delayed.At
		r.Text = nameOf(x.Delayed.ClientID) + " publishes to " + quote(name)
		if x.lastMessage().At.After(r.Last) {
			v = remark
		}
	default:
		return
	}
	p, _ := dialect.PrefixOf(name)
	r.Reason = "prefix of EMQX"
	r.Hint = p.Advice()
	r.leads = v == No
	r.Text += fmt.Sprintf(", but only EMQX supports the prefix %s", p)
	x.Add(v, r)
}

// prefixedFilter looks for a filter of the subscriber that would match the topic if the filter's EMQX prefix were
// removed. It returns "" if there is none. The search includes refused subscriptions and the subscriptions of an ended
// session.
func (x *inquiry) prefixedFilter() string {
	all := slices.Clone(x.subs.prefixed)
	for _, s := range x.Refused {
		all = append(all, s.Filter)
	}
	if !x.hasSession {
		for _, a := range slices.Backward(x.subscriber.requests) {
			all = append(all, a.Topic)
		}
	}
	if i := slices.IndexFunc(all, func(filter string) bool { return dialect.Means(filter, x.fits) }); i >= 0 {
		return all[i]
	}
	return ""
}
