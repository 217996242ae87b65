package broker

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestReauthorize checks that subscriptions are authorized again when the rules change, and that messages for denied
// ones are not delivered.
func TestReauthorize(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		a := &rules{deny: map[string]bool{}}
		r := start(t, Options{IO: io, SysInterval: -1, Authorizer: a})
		s, _ := r.connect(durable("s"))
		s.subscribe("a/#", 1)
		s.subscribe("b", 1)
		away, _ := r.connect(durable("away"))
		away.subscribe("a/#", 1)
		away.subscribe("b", 1)
		away.send(&packet.Disconnect{})
		away.closed()
		p := r.client("p")
		p.publish(packet.Message{Topic: "a/1"})
		expect[*packet.Publish](s)
		p.publish(packet.Message{Topic: "b"})
		expect[*packet.Publish](s)

		a.mu.Lock()
		a.deny["a/#"] = true
		a.mu.Unlock()
		a.epoch.Add(1)
		r.Reauthorize()
		wait.Until(t, "the subscription to be revoked", func() bool { return r.Stats().Revoked == 1 })
		p.publish(packet.Message{Topic: "a/2"})
		p.publish(packet.Message{Topic: "b"})
		if m := expect[*packet.Publish](s); string(m.Topic()) != "b" {
			t.Errorf("got %v, want the topic 'b'", m)
		}
		s.quiet()

		// For a disconnected client that happens when it reconnects, also for its queued messages.
		back, ack := r.connect(durable("away"))
		if !ack.SessionPresent {
			t.Fatal("no session")
		}
		for range 2 {
			if m := expect[*packet.Publish](back); string(m.Topic()) != "b" {
				t.Errorf("got %v, want the topic 'b'", m)
			}
		}
		back.quiet()
		if x := r.Stats(); x.Revoked != 2 || x.Dropped[DropDenied.String()] != 2 {
			t.Errorf("revoked %d, dropped %v", x.Revoked, x.Dropped)
		}
	})
}

// TestReauthorizeTakesTurns checks that all subscriptions are authorized again, even if that takes several turns.
func TestReauthorizeTakesTurns(t *testing.T) {
	t.Parallel()
	var denied atomic.Bool
	r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(func(q *AccessRequest, _ func()) Decision {
		q.Work = maxReauthorizeWork + 1
		if denied.Load() {
			return Deny
		}
		return Allow
	})})
	const many = 20
	for i := range many {
		r.client(fmt.Sprint("c", i)).subscribe("a", 0)
	}
	denied.Store(true)
	r.Reauthorize()
	wait.Until(t, "all subscriptions to be revoked", func() bool { return r.Stats().Revoked == many })
}

// TestAuthorizerLowersQoS checks that the Authorizer can lower the QoS of a subscription.
func TestAuthorizerLowersQoS(t *testing.T) {
	t.Parallel()
	low := func(q *AccessRequest, _ func()) Decision {
		if q.Action == Subscribe {
			q.QoS = 0
		}
		return Allow
	}
	r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(low)})
	s := r.client("s")
	p := r.client("p")
	s.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a", Options: 2}}})
	if x := expect[*packet.Suback](s); x.Codes[0] != packet.GrantedQoS0 {
		t.Fatalf("got %v, want GrantedQoS0", x)
	}
	p.publish(packet.Message{Topic: "a"})
	if m := expect[*packet.Publish](s); m.QoS() != 0 {
		t.Errorf("got %v, want QoS 0", m)
	}
}

// TestSubscriptionResumes lets a rule be wrong for a while. Its subscriptions get nothing meanwhile, and everything
// afterwards.
func TestSubscriptionResumes(t *testing.T) {
	t.Parallel()
	for _, meanwhile := range []string{"stays", "stays with a clean session", "reconnects", "restarts"} {
		t.Run(meanwhile, func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				a := new(rules)
				x.o.Authorizer = a
				x.start()
				hello := durable("s")
				if meanwhile == "stays with a clean session" {
					hello.SessionExpiry = 0
				}
				s := x.connect(1, hello)
				publish := func(name string, q packet.QoS, want ...string) {
					t.Helper()
					p := x.connect(0, packet.Connect{ClientID: "p", CleanStart: true})
					p.send(message(name, name, q, uint16(q)))
					x.settle()
					x.drop(p)
					s.expectPayloads(want...)
				}
				for _, filter := range []string{"a", "$share/g/b", "left"} {
					s.subscribe(filter, 1)
				}
				a.denyOnly("a", "b", "left")
				x.reload()
				s.send(&packet.Unsubscribe{ID: 1, Filters: []string{"left"}})
				if got := expect[*packet.Unsuback](s).Codes[0]; got != packet.Success {
					t.Errorf("the UNSUBACK has %v, want success", got)
				}
				if meanwhile == "reconnects" || meanwhile == "restarts" {
					x.drop(s)
					if meanwhile == "restarts" {
						x.restart()
					}
					s = x.connect(2, hello)
				}
				for q := range packet.QoS(2) {
					publish("a", q)
					publish("b", q)
				}

				a.denyOnly()
				x.reload()
				for q := range packet.QoS(2) {
					publish("a", q, "a")
					publish("b", q, "b")
					publish("left", q)
				}
			})
		})
	}
}
