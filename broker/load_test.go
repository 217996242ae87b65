package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestLoopLag checks that Stats show the lag of a blocked loop.
func TestLoopLag(t *testing.T) {
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, Loops: 1, SysInterval: -1})
		wait.Until(t, "a first look", func() bool { return r.Stats().LoopLag > 0 })
		r.client("c")
		s := r.registry.lookup("c")
		s.mu.Lock() // the loop blocks on this lock next
		s.storeReady.Store(true)
		s.io.Wake()
		wait.Until(t, "a lag", func() bool { return r.Stats().LoopLag > 100*time.Millisecond })
		s.mu.Unlock()
		wait.Until(t, "no lag", func() bool { return r.Stats().LoopLag < 100*time.Millisecond })
	})
}

// slowGate is an Authenticator that accepts everyone, and reports a delay.
type slowGate struct{ wait atomic.Int64 }

func (g *slowGate) Auth(_ *AuthRequest, done func(AuthAnswer)) { done(AuthAnswer{}) }
func (g *slowGate) Wait() time.Duration                        { return time.Duration(g.wait.Load()) }

// TestCrowdShutsNobodyOut checks that a lasting crowd is reported, and that clients can still connect.
func TestCrowdShutsNobodyOut(t *testing.T) {
	g := new(slowGate)
	r := start(t, Options{SysInterval: -1, Authenticator: g})
	g.wait.Store(int64(2 * time.Second))
	wait.Until(t, "a crowd", func() bool { return r.Stats().Load == Crowded })
	if s := r.Stats(); !strings.Contains(s.LoadReason, "wait 2s for their credentials") || r.Ready() != nil {
		t.Errorf("got %q, ready: %v, want a ready broker that reports the wait for credentials", s.LoadReason, r.Ready())
	}
	r.client("late")
	g.wait.Store(0)
	wait.Until(t, "calm", func() bool { return r.Stats().Load == Normal })
	r.logs.await(t, "broker is crowded")
	r.logs.await(t, "load is normal again")
}

// TestOverload checks that a busy broker refuses new clients and serves the others, and that an overloaded one drops
// QoS 0 messages too.
func TestOverload(t *testing.T) {
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, MaxMemory: 1})
		wait.Until(t, "overload", func() bool { return r.Stats().Load == Shedding })
		if err := r.Ready(); err == nil || !strings.Contains(err.Error(), "MiB of memory are in use") {
			t.Errorf("ready: %v", err)
		}
		for _, v := range []packet.Version{packet.V311, packet.V5} {
			p := r.dial(v)
			p.send(&packet.Connect{Version: v, ClientID: "late", CleanStart: true})
			if a := expect[*packet.Connack](p); a.Code != packet.ServerBusy && (v == packet.V5 || a.Code != packet.ServerUnavailable) {
				t.Errorf("%v: got %v, want ServerBusy, or ServerUnavailable before MQTT 5", v, a.Code)
			}
		}
		if _, _, err := r.Reload(Options{IO: io, SysInterval: -1}); err != nil { // without a memory limit
			t.Fatal(err)
		}
		wait.Until(t, "calm", func() bool { return r.Stats().Load == Normal })
		p := r.client("p")
		p.subscribe("a", 1)
		if _, _, err := r.Reload(Options{IO: io, SysInterval: -1, MaxMemory: 1}); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "overload", func() bool { return r.Stats().Load == Shedding })
		p.send(message("a", "lost", 0, 0), message("a", "kept", 1, 1))
		for range 2 { // the message and the PUBACK, in any order
			if m, ok := p.next().(*packet.Publish); ok && string(m.Payload()) != "kept" {
				t.Errorf("got %q, want kept", m.Payload())
			}
		}
		if s := r.Stats(); s.Dropped[DropOverload.String()] != 1 || s.LoadReason == "" {
			t.Errorf("got %v, %q, want 1 drop for overload and a reason", s.Dropped, s.LoadReason)
		}
	})
}
