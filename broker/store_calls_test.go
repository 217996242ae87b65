package broker

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestStoreAnswersInAnotherOrder checks that SUBSCRIBEs and UNSUBSCRIBEs take effect in the client's order.
func TestStoreAnswersInAnotherOrder(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r, x := startScripted(t, Options{IO: io})
		p, _ := r.connect(durable("p"))
		x.holdBack("subscribe", "unsubscribe")
		p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}}, &packet.Unsubscribe{ID: 2, Filters: []string{"a"}})
		ends := x.await(t, "subscribe", "unsubscribe")
		ends[1](nil)
		p.quiet()
		ends[0](nil)
		expect[*packet.Suback](p)
		if u := expect[*packet.Unsuback](p); u.Codes[0] != packet.Success {
			t.Errorf("got %v, want Success", u)
		}
		if n := r.Stats().Subscriptions; n != 0 {
			t.Errorf("%d subscriptions left", n)
		}
	})
}

// TestStoreIsDoneAtOnceBehindACall checks that a call that is done immediately still waits for earlier ones.
func TestStoreIsDoneAtOnceBehindACall(t *testing.T) {
	t.Parallel()
	r, x := startScripted(t, Options{})
	p, _ := r.connect(durable("p"))
	x.holdBack("subscribe")
	p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}}, &packet.Unsubscribe{ID: 2, Filters: []string{"a"}})
	end := x.await(t, "subscribe")[0]
	p.quiet()
	end(nil)
	expect[*packet.Suback](p)
	if u := expect[*packet.Unsuback](p); u.Codes[0] != packet.Success {
		t.Errorf("got %v, want Success", u)
	}
}

// TestFailedSubscribe checks that a SUBSCRIBE is refused if the store fails, and that nothing is left of it.
func TestFailedSubscribe(t *testing.T) {
	t.Parallel()
	r, x := startScripted(t, Options{})
	p, _ := r.connect(durable("p"))
	x.holdBack("subscribe")
	p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}})
	x.await(t, "subscribe")[0](errDisk)
	if a := expect[*packet.Suback](p); !a.Codes[0].Failed() || r.Stats().Subscriptions != 0 {
		t.Errorf("got %v, %d subscriptions", a, r.Stats().Subscriptions)
	}
}
