package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func willing(id, topic string, delay uint32) packet.Connect {
	c := durable(id)
	c.Will = &packet.Will{Message: packet.Message{Topic: topic, Payload: []byte(id), QoS: 1}, Delay: delay}
	return c
}

// TestDelayedWillIsAuthorizedWhenDue checks that a delayed will is not published if the access rules deny it by then.
func TestDelayedWillIsAuthorizedWhenDue(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		a := &rules{deny: map[string]bool{}, late: map[string]bool{}}
		r := start(t, Options{IO: io, SysInterval: -1, Authorizer: a})
		s := r.client("s")
		s.subscribe("w/#", 1)
		for _, name := range []string{"w/lost", "w/kept", "w/late"} {
			p, _ := r.connect(willing("p "+name, name, 1))
			p.c.Close()
		}
		wait.Until(t, "the clients to be away", func() bool { return r.Stats().Connected == 1 })
		a.mu.Lock()
		a.deny["w/lost"] = true
		a.late["w/late"] = true
		a.mu.Unlock()
		a.epoch.Add(1)
		r.Reauthorize()
		got := map[string]bool{}
		for range 2 {
			got[string(expect[*packet.Publish](s).Topic())] = true
		}
		if !got["w/kept"] || !got["w/late"] {
			t.Errorf("got %v, want w/kept and w/late", got)
		}
		wait.Until(t, "the will to be revoked", func() bool { return r.Stats().DeniedPublishes == 1 })
		s.quiet()
		r.logs.await(t, `msg="will revoked" client="p w/lost"`)
	})
}

// TestStoredWillIsAuthorized checks that the Authorizer gets the same information about a client after a restart.
func TestStoredWillIsAuthorized(t *testing.T) {
	t.Parallel()
	var asked []Client
	restarts(t, func(r *running) {
		for _, name := range []string{"w/lost", "w/kept"} {
			p, _ := r.connect(willing("p "+name, name, 3))
			p.c.Close()
		}
		wait.Until(t, "the clients to be away", func() bool { return r.Stats().Connected == 0 })
	}, func(r *running, _ bool) {
		asked = nil
		o := *r.options()
		o.Authorizer = accessFunc(func(q *AccessRequest, _ func()) Decision {
			if q.Action == Publish {
				asked = append(asked, *q.Client)
			}
			if q.Topic == "w/lost" {
				return Deny
			}
			return Allow
		})
		r.opts.Store(&o)
		s := r.client("s")
		s.subscribe("w/#", 1)
		if m := expect[*packet.Publish](s); string(m.Topic()) != "w/kept" {
			t.Errorf("got %v, want the topic 'w/kept'", m)
		}
		wait.Until(t, "the will to be revoked", func() bool { return r.Stats().DeniedPublishes == 1 })
		s.quiet()
		for _, c := range asked {
			if !strings.HasPrefix(c.ID, "p w/") || c.Listener != "tcp://127.0.0.1:0" || !strings.HasPrefix(c.Address, "127.0.0.1:") {
				t.Errorf("asked about %+v", c)
			}
		}
	})
}

// TestWillOfATemporarySession checks that the will of a session that is not stored is published if the device and the
// broker lose power at the same time.
func TestWillOfATemporarySession(t *testing.T) {
	t.Parallel()
	restarts(t, func(r *running) {
		for id, leaves := range map[string]bool{"gone": false, "left": true} {
			p, _ := r.connect(packet.Connect{ClientID: id, CleanStart: true,
				Will: &packet.Will{Message: packet.Message{Topic: "state/" + id, Payload: []byte("off"), QoS: 1, Retain: true}}})
			if code := p.publish(packet.Message{Topic: "state/" + id, Payload: []byte("on"), Retain: true}); code != packet.Success {
				t.Fatalf("got %v, want Success", code)
			}
			if leaves {
				p.send(&packet.Disconnect{})
				p.closed()
			}
		}
		// When this is acknowledged, everything before is on the disk.
		if code := r.client("other").publish(packet.Message{Topic: "last", Payload: []byte("x"), Retain: true}); code != packet.Success {
			t.Fatalf("got %v, want Success", code)
		}
	}, func(r *running, _ bool) {
		wait.Until(t, "the will", func() bool {
			m := r.store.RetainedMessage("state/gone")
			return m != nil && string(m.Payload()) == "off"
		})
		if m := r.store.RetainedMessage("state/left"); string(m.Payload()) != "on" {
			t.Errorf("the client that left is %s", m.Payload())
		}
		wait.Until(t, "the end of the session", func() bool { return r.Stats().Sessions == 0 && r.store.Stats().Sessions == 0 })
	})
}

// noPublishing is an access rule that denies everything below secret.
func noPublishing(r *AccessRequest, _ func()) Decision {
	if r.Action == Publish && strings.HasPrefix(r.Topic, "secret/") {
		return Deny
	}
	return Allow
}

// TestWillsObeyTheAccessRules checks that a client cannot use its will to bypass the access rules.
func TestWillsObeyTheAccessRules(t *testing.T) {
	t.Parallel()
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(noPublishing)})
		s := r.client("s")
		s.subscribe("$SYS/#", 0)
		s.subscribe("#", 0)
		for _, name := range []string{"$SYS/broker/version", "secret/door"} {
			p := r.dial(v)
			p.send(&packet.Connect{Version: v, ClientID: "p", CleanStart: true, RequestProblemInfo: true,
				Will: &packet.Will{Message: packet.Message{Topic: name, Payload: []byte("x"), Retain: true}}})
			if a := expect[*packet.Connack](p); a.Code != packet.NotAuthorized || strings.Contains(a.ReasonString, "rules") {
				t.Errorf("will to %s: %v", name, a)
			}
			p.closed()
		}
		if d := r.Denials(""); len(d) != 1 || d[0].Topic != "secret/door" || d[0].ClientID != "p" {
			t.Errorf("got the denials %+v, want the will to secret/door", d)
		}
		p, _ := r.connect(packet.Connect{Version: v, ClientID: "p", CleanStart: true,
			Will: &packet.Will{Message: packet.Message{Topic: "open/door", Payload: []byte("x")}}})
		p.c.Close()
		if m := expect[*packet.Publish](s); string(m.Topic()) != "open/door" {
			t.Errorf("got %v, want the topic 'open/door'", m)
		}
		if n := r.Stats().Retained; n != 0 {
			t.Errorf("got %d retained, want 0", n)
		}
	}
}

// TestRulesThatChangeWhileAllIsDown checks that the rules at the start decide about the wills that are due then.
func TestRulesThatChangeWhileAllIsDown(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
		a := &rules{deny: map[string]bool{}}
		x.o.Authorizer = a
		x.start()
		s := x.connect(0, packet.Connect{ClientID: "s", SessionExpiry: 3600})
		s.subscribe("w/#", 1)
		x.drop(s)
		for i, name := range []string{"w/denied", "w/allowed again"} {
			will := &packet.Will{Message: packet.Message{Topic: name, Payload: []byte(name), QoS: 1}, Delay: 20}
			x.drop(x.connect(i, packet.Connect{ClientID: name, SessionExpiry: 3600, Will: will}))
		}
		a.denyOnly("w/allowed again")
		x.reload()
		x.stop()
		a.denyOnly("w/denied")
		time.Sleep(time.Minute)
		x.start()
		x.connect(2, packet.Connect{ClientID: "s", SessionExpiry: 3600}).expectPayloads("w/allowed again")
	})
}

// TestWillsThatWaitPassTheHookAndTheRules covers the wills that the store of a cluster finds due.
func TestWillsThatWaitPassTheHookAndTheRules(t *testing.T) {
	t.Parallel()
	for name, cause := range map[string]func(x *site, peers []*peer){
		"delay": func(x *site, peers []*peer) {
			for _, p := range peers {
				x.drop(p)
			}
		},
		"restart": func(x *site, _ []*peer) { x.restart() },
		"failure": func(x *site, peers []*peer) {
			if len(x.nodes) > 1 {
				x.networks[0].Cut(true)
				time.Sleep(time.Minute)
				x.networks[0].Cut(false)
			}
			for _, p := range peers {
				x.drop(p)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
				a := &rules{deny: map[string]bool{}}
				x.o.Authorizer = a
				x.o.OnPublish = obey
				x.start()
				s := x.connect(1, packet.Connect{ClientID: "s", SessionExpiry: 3600})
				s.subscribe("#", 1)
				x.drop(s)
				var peers []*peer
				for id, payload := range map[string]string{"moved": "move b", "refused": "refuse", "denied": "x"} {
					c := willing(id, "w/"+id, 20)
					c.Will.Payload = []byte(payload)
					peers = append(peers, x.connect(0, c))
				}
				a.denyOnly("w/denied") // without a reload, so that only the question at the due time finds it
				a.mu.Lock()
				a.late = map[string]bool{"w/moved": true}
				a.mu.Unlock()
				cause(x, peers)
				time.Sleep(time.Minute)
				var refused, denied uint64
				for _, r := range x.nodes {
					refused, denied = refused+r.stats.drops[DropHook].Load(), denied+r.Stats().DeniedPublishes
				}
				if refused != 1 || denied != 1 {
					t.Errorf("the hook has refused %d wills and the rules %d, want 1 and 1", refused, denied)
				}
				x.connect(2, durable("s")).expectPayloads("from moved")
			})
		})
	}
}

// TestWillPrecedesTheNextConnection checks that a client which returns from a failed node is not reported as offline.
func TestWillPrecedesTheNextConnection(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{3}, func(t *testing.T, x *site) {
		a := &rules{deny: map[string]bool{}}
		x.o.Authorizer = a
		x.start()
		s := x.connect(1, packet.Connect{ClientID: "s", SessionExpiry: 3600})
		s.subscribe("state", 1)
		x.connect(0, willing("lamp", "state", 0))
		x.networks[0].Cut(true)
		a.mu.Lock()
		a.late = map[string]bool{"state": true}
		a.mu.Unlock()
		x.connect(2, durable("lamp")).publish(packet.Message{Topic: "state", Payload: []byte("online"), QoS: 1})
		x.networks[0].Cut(false)
		time.Sleep(time.Minute)
		s.expectPayloads("lamp", "online")
	})
}
