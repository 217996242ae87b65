package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestLoopLag checks that Stats show the lag of a blocked loop.
func TestLoopLag(t *testing.T) {
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, Loops: 1, SysInterval: -1})
		eventually(t, "a first look", func() bool { return r.Stats().LoopLag > 0 })
		r.client("c")
		s := r.registry.lookup("c")
		s.mu.Lock() // the loop blocks on this lock next
		s.storeReady.Store(true)
		s.io.Wake()
		eventually(t, "a lag", func() bool { return r.Stats().LoopLag > 100*time.Millisecond })
		s.mu.Unlock()
		eventually(t, "no lag", func() bool { return r.Stats().LoopLag < 100*time.Millisecond })
	})
}

// TestLoadLevels checks that each load level begins at its threshold, and ends well below it.
func TestLoadLevels(t *testing.T) {
	const ms, mib = time.Millisecond, 1 << 20
	for _, x := range []struct {
		was    Load
		lag    time.Duration
		memory int64
		want   Load
	}{
		{Normal, 900 * ms, 74 * mib, Normal},
		{Normal, 1000 * ms, 10 * mib, Busy},
		{Normal, 0, 75 * mib, Busy},
		{Normal, 0, 90 * mib, Shedding},
		{Busy, 900 * ms, 0, Busy},
		{Busy, 700 * ms, 61 * mib, Busy},
		{Busy, 700 * ms, 59 * mib, Normal},
		{Busy, 2900 * ms, 0, Busy},
		{Busy, 3000 * ms, 0, Shedding},
		{Shedding, 2500 * ms, 0, Shedding},
		{Shedding, 2000 * ms, 0, Busy},
		{Shedding, 0, 0, Normal},
	} {
		if got, why := assessLoad(x.was,
			loadFigures{lag: x.lag, memory: x.memory, budget: 100 * mib}); got != x.want || (why == "") != (got == Normal) {
			t.Errorf("%v, %v, %d MiB: %v (%s), want %v", x.was, x.lag, x.memory/mib, got, why, x.want)
		}
	}
	if got, _ := assessLoad(Normal, loadFigures{memory: 1 << 40}); got != Normal {
		t.Errorf("%v without a budget", got)
	}
}

// TestLagMustLast checks that a short lag is no overload.
func TestLagMustLast(t *testing.T) {
	var l sustained
	for i := range 3 * loadSamples {
		if got := l.add(5000); (got > 0) != (i >= loadSamples-1) {
			t.Errorf("look %d: %v", i, got)
		}
	}
	if got := l.add(1); got != 1 {
		t.Errorf("when it is over: %v", got)
	}
}

// TestCrowd checks that each shortage for connecting clients is reported as a crowd, and that memory and lag come
// first.
func TestCrowd(t *testing.T) {
	room := transport.ConnectLoad{MaxConnecting: 100, MaxHandshakes: 10}
	for _, x := range []struct {
		connecting, shaking int
		wait                time.Duration
		was, want           Load
		why                 string
	}{
		{99, 9, 900 * time.Millisecond, Normal, Normal, ""},
		{99, 9, 900 * time.Millisecond, Crowded, Crowded, "99 connections"},
		{100, 0, 0, Normal, Crowded, "100 connections"},
		{50, 12, 0, Normal, Crowded, "12 clients"},
		{0, 0, 1500 * time.Millisecond, Normal, Crowded, "wait 1.5s"},
		{79, 7, 0, Crowded, Normal, ""},
	} {
		room.Connecting, room.Handshakes = x.connecting, x.shaking
		var f loadFigures
		f.crowd, f.waiting = crowd(room, x.wait)
		if got, why := assessLoad(x.was, f); got != x.want || !strings.Contains(why, x.why) {
			t.Errorf("%+v: %v, %s", x, got, why)
		}
		if f.lag = time.Second; x.was == Normal {
			if got, _ := assessLoad(x.was, f); got != Busy {
				t.Errorf("%+v and a lag: %v", x, got)
			}
		}
	}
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
	eventually(t, "a crowd", func() bool { return r.Stats().Load == Crowded })
	if s := r.Stats(); !strings.Contains(s.LoadReason, "wait 2s for their credentials") || r.Ready() != nil {
		t.Errorf("%q, ready: %v", s.LoadReason, r.Ready())
	}
	r.client("late")
	g.wait.Store(0)
	eventually(t, "calm", func() bool { return r.Stats().Load == Normal })
	r.logs.await(t, "broker is crowded")
	r.logs.await(t, "load is normal again")
}

// TestOverload checks that a busy broker refuses new clients and serves the others, and that an overloaded one drops
// QoS 0 messages too.
func TestOverload(t *testing.T) {
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, MaxMemory: 1})
		eventually(t, "overload", func() bool { return r.Stats().Load == Shedding })
		if err := r.Ready(); err == nil || !strings.Contains(err.Error(), "MiB of memory are in use") {
			t.Errorf("ready: %v", err)
		}
		for _, v := range []packet.Version{packet.V311, packet.V5} {
			p := r.dial(v)
			p.send(&packet.Connect{Version: v, ClientID: "late", CleanStart: true})
			if a := expect[*packet.Connack](p); a.Code != packet.ServerBusy && (v == packet.V5 || a.Code != packet.ServerUnavailable) {
				t.Errorf("%v: %v", v, a.Code)
			}
		}
		if _, _, err := r.Reload(Options{IO: io, SysInterval: -1}); err != nil { // without a memory limit
			t.Fatal(err)
		}
		eventually(t, "calm", func() bool { return r.Stats().Load == Normal })
		p := r.client("p")
		p.subscribe("a", 1)
		if _, _, err := r.Reload(Options{IO: io, SysInterval: -1, MaxMemory: 1}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "overload", func() bool { return r.Stats().Load == Shedding })
		p.send(message("a", "lost", 0, 0), message("a", "kept", 1, 1))
		for range 2 { // the message and the PUBACK, in any order
			if m, ok := p.next().(*packet.Publish); ok && string(m.Payload()) != "kept" {
				t.Errorf("got %q", m.Payload())
			}
		}
		if s := r.Stats(); s.Dropped[DropOverload.String()] != 1 || s.LoadReason == "" {
			t.Errorf("%v, %q", s.Dropped, s.LoadReason)
		}
	})
}
