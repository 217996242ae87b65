package broker

import (
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestRefusedSubscriptions checks that the broker remembers what it has refused, and why.
func TestRefusedSubscriptions(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxTopicLevels: 3, Authorizer: accessFunc(func(q *AccessRequest, _ func()) Decision {
		q.Rule = "the rule"
		if q.Topic == "secret" {
			return Deny
		}
		return Allow
	})})
	p := r.client("p")
	p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "secret"}, {Filter: "a"}, {Filter: "1/2/3/4"}}})
	expect[*packet.Suback](p)
	var got []RefusedSubscription
	for _, x := range r.RefusedSubscriptions("p") {
		if x.At.IsZero() {
			t.Errorf("%s has no time", x.Filter)
		}
		got = append(got, RefusedSubscription{Filter: x.Filter, Code: x.Code, Rule: x.Rule})
	}
	want := []RefusedSubscription{
		{Filter: "1/2/3/4", Code: packet.TopicFilterInvalid}, {Filter: "secret", Code: packet.NotAuthorized, Rule: "the rule"},
	}
	if !slices.Equal(got, want) || r.RefusedSubscriptions("other") != nil {
		t.Errorf("got %+v, want %+v, and none for another client", got, want)
	}
	const maxRefused = 1024
	for range maxRefused {
		r.emit(event.Event{Kind: event.FilterRefused, ClientID: "q"})
	}
	if n := len(r.RefusedSubscriptions("q")); n != maxRefused || r.RefusedSubscriptions("p") != nil {
		t.Errorf("%d are remembered", n)
	}
}
