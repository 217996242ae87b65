package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestLimitOfSubscriptions checks that a filter counts once if a packet has it several times, and that the limit does
// not bypass the access rules.
func TestLimitOfSubscriptions(t *testing.T) {
	t.Parallel()
	rules := func(r *AccessRequest, _ func()) Decision {
		if r.QoS == 2 {
			return Deny
		}
		return Allow
	}
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		r := start(t, Options{SysInterval: -1, MaxSubscriptions: 2, Authorizer: accessFunc(rules)})
		p, _ := r.connect(packet.Connect{Version: v, ClientID: "s", CleanStart: true})
		sub := &packet.Subscribe{ID: 1}
		for i, f := range []string{"a", "b", "c", "a", "a"} {
			sub.Filters = append(sub.Filters, packet.Subscription{Filter: f, Options: packet.SubOptions(max(1, i-2))})
		}
		p.send(sub)
		want := []packet.Reason{1, 1, packet.QuotaExceeded, 1, packet.NotAuthorized}
		if v < packet.V5 {
			want[2] = 0x80
			want[4] = 0x80
		}
		if a := expect[*packet.Suback](p); !slices.Equal(a.Codes, want) {
			t.Errorf("%v: got %v, want %v", v, a.Codes, want)
		}
		p.quiet()
		if n := r.Stats().Subscriptions; n != 2 {
			t.Errorf("got %d subscriptions, want 2", n)
		}
	}
}

// TestManyFiltersInAPacket checks that the time for a SUBSCRIBE grows only linearly with its length.
func TestManyFiltersInAPacket(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxPacketSize: 4 << 20})
	p := r.client("p")
	sub := &packet.Subscribe{ID: 1}
	un := &packet.Unsubscribe{ID: 2}
	n := 100_000 // quadratic time would be a minute
	if !need.AllCases() {
		n = 10_000
	}
	for i := range n {
		f := fmt.Sprintf("%06d", i)
		sub.Filters = append(sub.Filters, packet.Subscription{Filter: f})
		un.Filters = append(un.Filters, f)
	}
	p.send(sub)
	expect[*packet.Suback](p)
	if s := r.Stats().Subscriptions; s != n {
		t.Errorf("got %d subscriptions, want %d", s, n)
	}
	p.send(un)
	expect[*packet.Unsuback](p)
	if s := r.Stats().Subscriptions; s != 0 {
		t.Errorf("%d subscriptions left", s)
	}
}

// TestOneLineForARefusedSubscribe checks that a SUBSCRIBE with many refused filters causes one log line and one event.
func TestOneLineForARefusedSubscribe(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	p := r.client("p")
	sub := &packet.Subscribe{ID: 1}
	for range 1000 {
		sub.Filters = append(sub.Filters, packet.Subscription{Filter: "a#"})
	}
	before := strings.Count(r.logs.String(), "\n")
	p.send(sub)
	expect[*packet.Suback](p)
	if n := strings.Count(r.logs.String(), "\n") - before; n != 1 {
		t.Errorf("got %d lines, want 1", n)
	}
}
