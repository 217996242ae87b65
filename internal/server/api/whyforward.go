package api

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// whyForward is why for the forward with the name or the session in.Client. It returns false if there is none.
func whyForward(ctx context.Context, s *Server, in *whyIn) (d Delivery, ok bool) {
	if _, isClient := s.o.Broker.Session(in.Client); isClient && !strings.HasPrefix(in.Client, "$") {
		return d, false
	}
	all, _ := forwards(ctx, s, nil)
	i := slices.IndexFunc(all.Items, func(f Forward) bool { return f.Name == in.Client || f.Session == in.Client })
	if i < 0 {
		return d, false
	}
	f, b := all.Items[i], s.o.Broker
	d, in = Delivery{Gets: "yes", Reasons: []DeliveryReason{}}, &whyIn{Client: f.Session, Topic: in.Topic, Publisher: in.Publisher}
	test := "`myelin ctl forward test " + shellWord(in.Topic) + " PAYLOAD` shows what it sends"
	subs, _ := subscriptionsTo(b, in)
	q, err := s.o.Forwards.Queue(f.Name)
	if err != nil {
		return d, false
	}
	except := slices.IndexFunc(q.Except(), func(filter string) bool { return topic.Match(filter, in.Topic) })
	switch waiting := plural(f.Backlog, "message waits", "messages wait"); {
	case f.State == string(forward.Removed):
		d.add("no", DeliveryReason{Reason: "forward removed", Text: "the configuration no longer has it; " + waiting, Hint: f.Hint})
	case len(subs.matching) == 0:
		text := "none of its filters matches the topic"
		if subs.nearest != "" {
			text += "; the nearest is " + subs.nearest + ", but " + subs.wrong
		}
		d.add("no", DeliveryReason{Reason: "no subscription", Text: text, Hint: "add the topic to it in the configuration, and reload"})
	case except >= 0:
		d.add("no", DeliveryReason{Reason: "excepted", Text: "its `except` has the filter " + q.Except()[except]})
	case f.State != string(forward.Up) && f.State != string(forward.Idle):
		text := strings.TrimSuffix(waiting+" while it is "+f.State+": "+f.Problem, ": ")
		d.add("no", DeliveryReason{Reason: "forward " + f.State, Text: text, Hint: f.Hint, Count: f.Backlog, Last: f.LastErrorAt})
	}
	if f.Rejected > 0 {
		aside, _ := q.Rejected(ctx)
		aside = slices.DeleteFunc(aside, func(r forward.Rejected) bool { return r.Message.Topic != in.Topic })
		if n := len(aside); n > 0 {
			d.add("some", DeliveryReason{
				Reason: "rejected", Text: "its destination has rejected " + plural(n, "message", "messages") + ": " + aside[n-1].Reason,
				Hint: "correct that, and run `myelin ctl forward retry " + f.Name + "`", Count: n, Last: aside[n-1].At,
			})
		}
	}
	for _, why := range slices.Sorted(maps.Keys(f.Drops)) {
		d.add("some", DeliveryReason{
			Reason: strings.ReplaceAll(why, "_", " "), Count: int(f.Drops[why]),
			Text: "it has dropped " + plural(int(f.Drops[why]), "message", "messages") + " of this or other topics since its start",
		})
	}
	if d.refusals(b, in); d.Gets == "yes" {
		text := "its filter " + subs.matching[0].Filter + " matches, and no trouble is known; a sink's `where` can leave messages out"
		d.Reasons = append([]DeliveryReason{{Reason: "subscribed", Text: text, Hint: test}}, d.Reasons...)
	}
	return d, true
}
