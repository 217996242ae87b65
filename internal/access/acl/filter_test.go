package acl

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestPatternsAndWildcardNames: as with Mosquitto, no pattern allows anything to a client whose name has a wildcard.
func TestPatternsAndWildcardNames(t *testing.T) {
	p := parsed(t, "rules", "user a+b\ntopic own\npattern open\n")
	for _, x := range []struct {
		user, client, topic string
		want                bool
	}{
		{"ab", "c", "open", true}, {"a+b", "c", "open", false}, {"ab", "c#", "open", false},
		{"", "+", "open", false}, {"a+b", "c", "own", true},
	} {
		if d := p.Decide(&Query{User: x.user, Client: x.client, Publish: true, Topic: x.topic}); d.Allow != x.want {
			t.Errorf("%+v: got %+v, want Allow = %t", x, d, x.want)
		}
	}
}

// TestFilter checks that a read filter grants every subscription, and passes only topics that the client could
// subscribe to individually.
func TestFilter(t *testing.T) {
	a := NewAuthorizer(nil)
	p := parsed(t, "rules", "user ada\ntopic read a/+\ntopic deny a/secret\ntopic write w\n")
	for _, x := range []struct {
		filter bool
		action broker.Action
		topic  string
		want   broker.Decision
	}{
		{false, broker.Subscribe, "#", broker.Deny},
		{true, broker.Subscribe, "#", broker.Allow},
		{true, broker.Receive, "a/x", broker.Allow},
		{true, broker.Receive, "a/secret", broker.Deny},
		{true, broker.Receive, "w", broker.Deny},
		{true, broker.Publish, "w", broker.Allow},
		{true, broker.Publish, "a/x", broker.Deny},
	} {
		a.Set(p, x.filter)
		q := &broker.AccessRequest{Client: &broker.Client{ID: "c", Username: "ada"}, Action: x.action, Topic: x.topic, QoS: packet.QoS(1)}
		if got := a.Access(q, nil); got != x.want || a.Filters() != x.filter {
			t.Errorf("%+v: Access = %v and Filters = %t, want %v and %t", x, got, a.Filters(), x.want, x.filter)
		}
		explained, _ := a.Explain(&Query{
			User: "ada", Client: "c", Publish: x.action == broker.Publish, Receive: x.action == broker.Receive, Topic: x.topic, QoS: 1,
		}, nil)
		if explained.Allow != (x.want == broker.Allow) {
			t.Errorf("%+v is explained as %+v", x, explained)
		}
		if x.action == broker.Subscribe && x.want == broker.Allow && q.QoS != 1 {
			t.Errorf("%+v: granted QoS %d", x, q.QoS)
		}
	}
}
