package broker

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestUsernameAsClientID checks that the user name replaces the client identifier, and that clients without one are
// refused.
func TestUsernameAsClientID(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	url, err := r.Listen(Listener{URL: "tcp://127.0.0.1:0", UsernameAsClientID: true})
	if err != nil {
		t.Fatal(err)
	}
	r.addr = strings.TrimPrefix(url, "tcp://")
	for _, x := range []struct {
		name, id, user string
		want           packet.Reason
		assigned       string
	}{
		{"no user name", "x", "", packet.NotAuthorized, ""},
		{"another identifier", "x", "ada", packet.Success, ""},
		{"no identifier", "", "bob", packet.Success, "bob"},
	} {
		p := r.dial(packet.V5)
		p.send(&packet.Connect{Version: packet.V5, ClientID: x.id, CleanStart: true, Username: x.user, HasUsername: x.user != ""})
		a := expect[*packet.Connack](p)
		if a.Code != x.want || a.AssignedClientID != x.assigned {
			t.Errorf("%s: got %v, assigned %q, want %v and %q", x.name, a.Code, a.AssignedClientID, x.want, x.assigned)
		}
		if _, there := r.Session(x.user); there != (x.want == packet.Success) {
			t.Errorf("%s: the session of %q: %v", x.name, x.user, there)
		}
	}
}

// TestAssignedIdentifiersAreUnpredictable checks that assigned identifiers do not reveal those of other clients, whose
// sessions could be taken over.
func TestAssignedIdentifiersAreUnpredictable(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	seen := map[string]bool{}
	for range 20 {
		_, a := r.connect(packet.Connect{CleanStart: true})
		id := a.AssignedClientID
		if len(id) < 20 || seen[id[:12]] || seen[id[12:]] {
			t.Fatalf("got %q after %v, want a random identifier of at least 20 bytes", id, seen)
		}
		seen[id[:12]] = true
		seen[id[12:]] = true
	}
}

// TestOneLineForARefusal checks that each refused connection or packet causes one log line, one count and one event.
func TestOneLineForARefusal(t *testing.T) {
	t.Parallel()
	con := func(id string) []byte {
		return (&packet.Connect{Version: packet.V5, ClientID: id, CleanStart: true, HasAuthMethod: id == "steps",
			AuthMethod: "m"}).Append(nil, packet.V5)
	}
	auth := authFunc(func(q *AuthRequest) AuthAnswer {
		switch q.Client.ID {
		case "denied":
			return AuthAnswer{Code: packet.BadUserNameOrPassword}
		case "steps":
			return AuthAnswer{Code: packet.ContinueAuthentication}
		}
		return AuthAnswer{}
	})
	for _, x := range []struct {
		name   string
		b      []byte
		packet bool // of a connected client
	}{
		{name: "ping first", b: []byte{0xc0, 0}},
		{name: "no MQTT", b: []byte("GET / HTTP/1.1\r\n\r\n")},
		{name: "cut CONNECT", b: []byte{0x10, 5, 0, 4, 'M', 'Q', 'T'}},
		{name: "reserved flag", b: []byte{0x10, 0x0d, 0, 4, 'M', 'Q', 'T', 'T', 5, 3, 0, 0, 0, 0, 0}},
		{name: "level 9", b: []byte{0x10, 0x0d, 0, 4, 'M', 'Q', 'T', 'T', 9, 2, 0, 0, 0, 0, 0}},
		{name: "huge CONNECT", b: []byte{0x10, 0xff, 0xff, 0xff, 0x7f}},
		{name: "length of five bytes", b: []byte{0x10, 0xff, 0xff, 0xff, 0xff, 1}},
		{name: "denied", b: con("denied")},
		{name: "denied, and more", b: append(con("denied"), 0xc0, 0)},
		{name: "ping within the authentication", b: append(con("steps"), 0xc0, 0)},
		{name: "second CONNECT", b: append(con("ok"), con("ok")...), packet: true},
		{name: "type 0", b: append(con("ok"), 0, 0), packet: true},
		{name: "type 0, and more", b: append(con("ok"), 0, 0, 0xf0, 1, 2, 0x10), packet: true},
	} {
		t.Run(x.name, func(t *testing.T) {
			events := make(chan error, 10)
			r := start(t, Options{SysInterval: -1, Authenticator: auth,
				Events: Events{Refused: func(_ string, _ packet.Reason, err error) { events <- err }}})
			before := strings.Count(r.logs.String(), "\n")
			p := r.dial(packet.V5)
			p.raw(x.b)
			for _, err := p.read(); err == nil; {
				_, err = p.read()
			}
			p.c.Close()
			wait.Until(t, "ended", func() bool { return r.Stats().Connected == 0 && r.Stats().Refused+r.Stats().BadPackets == 1 })
			if n := strings.Count(r.logs.String(), "\n") - before; n != 1 {
				t.Errorf("got %d lines, want 1:\n%s", n, r.logs)
			}
			if refused := r.Stats().Refused == 1; refused == x.packet || refused != (len(events) == 1) {
				t.Errorf("refused %v, %d events", refused, len(events))
			}
		})
	}
}

// TestConnackThatExceedsTheMaximum checks that a client whose Maximum Packet Size is too small for the CONNACK is
// refused, and that its session does not change.
func TestConnackThatExceedsTheMaximum(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		var events int
		r := start(t, Options{IO: io, SysInterval: -1, Events: Events{Refused: func(string, packet.Reason, error) { events++ }}})
		for i := range 10 {
			p := r.dial(packet.V5)
			p.send(&packet.Connect{Version: packet.V5, ClientID: fmt.Sprint(i), SessionExpiry: 1, MaxPacket: 5})
			if a := expect[*packet.Connack](p); a.Code != packet.PacketTooLarge {
				t.Errorf("got %v, want PacketTooLarge", a)
			}
			p.closed()
			p.c.Close()
		}
		if s := r.Stats(); s.Sessions != 0 || r.store.Stats().Sessions != 0 || s.Refused != 10 {
			t.Errorf("%d sessions, %d stored, %d refused", s.Sessions, r.store.Stats().Sessions, s.Refused)
		}
		r.leaveSession("old", "z/#")
		p := r.dial(packet.V5)
		p.send(&packet.Connect{Version: packet.V5, ClientID: "old", SessionExpiry: 100, MaxPacket: 5})
		expect[*packet.Connack](p)
		p.closed()
		p.c.Close()
		p, a := r.connect(durable("old"))
		p.send(&packet.Unsubscribe{ID: 3, Filters: []string{"z/#"}})
		if u := expect[*packet.Unsuback](p); !a.SessionPresent || u.Codes[0] != packet.Success || r.Stats().Subscriptions != 0 {
			t.Errorf("present %v, %v, %d subscriptions", a.SessionPresent, u, r.Stats().Subscriptions)
		}
		p.leave(r)
		r.stop()
		if events != 11 {
			t.Errorf("%d events, want 11", events)
		}
	})
}

// TestRefusalThatExceedsTheMaximum checks that no refusal exceeds the client's Maximum Packet Size [MQTT-3.1.2-24].
func TestRefusalThatExceedsTheMaximum(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	p := r.dial(packet.V5)
	p.send(&packet.Connect{Version: packet.V5, ClientID: "x", MaxPacket: 4})
	p.closed()
}

// TestConnectionEndsWhileSessionOpens ends a connection while the store opens its session. Nothing may be
// left of it.
func TestConnectionEndsWhileSessionOpens(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		wait.InTime(t, 100*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
			late := new(watchedClaims)
			r := start(t, Options{IO: io, SysInterval: -1, ConnectTimeout: limit,
				Queue: QueueOptions{MaxMessages: 1, Policy: Refuse},
				wrapStore: func(e store.Engine) store.Engine {
					late.Engine = storetest.Async(e, 1)
					return late
				}})
			r.testNow.Store(time.Now().UnixNano())
			leaveSessionInTime(t, r, "old")
			late.Pause()
			late.step.Store(t)
			for i, id := range []string{"new", "old"} {
				t.Begin() // until the store is asked for the session
				p := r.dial(packet.V5)
				p.send(&packet.Connect{Version: packet.V5, ClientID: id, SessionExpiry: 50, RequestProblemInfo: true,
					Will: &packet.Will{Message: packet.Message{Topic: "will"}}})
				if a := expect[*packet.Connack](p); a.Code != packet.ServerUnavailable {
					t.Errorf("got %v, want ServerUnavailable", a)
				}
				p.closed()
				if n := r.Stats().Refused; n != uint64(i+1) {
					t.Errorf("%d refused, want %d", n, i+1)
				}
			}
			late.step.Store(nil)
			late.Continue()
			wait.Until(t, "one session left", func() bool {
				s, owned := r.registry.countOwned()
				return s == 1 && owned == 0 && r.store.Stats().Sessions == 1
			})
			// The store knows that the client has gone, and the session expires.
			t.Begin()
			p := r.client("p")
			t.End()
			for i, want := range []packet.Reason{packet.Success, packet.QuotaExceeded} {
				if code := p.publish(packet.Message{Topic: "t"}); code != want {
					t.Errorf("message %d: %v, want %v", i, code, want)
				}
			}
			r.testNow.Add(101e9)
			s, _ := r.expirer.next(r.now())
			if s == nil {
				t.Fatal("nothing is due")
			}
			r.expire(s)
			if n := r.Stats().Sessions; n != 1 {
				t.Errorf("%d sessions, want that of p", n)
			}
		})
	})
}

// watchedClaims is a store that ends the step of a test when the broker asks for a session.
type watchedClaims struct {
	*storetest.Engine
	step atomic.Pointer[wait.Attempt] // nil: no step waits for a claim
}

func (w *watchedClaims) Claim(r store.ClaimRequest, s store.Sink) {
	if t := w.step.Load(); t != nil {
		t.End()
	}
	w.Engine.Claim(r, s)
}

// leaveSessionInTime leaves a durable session with a subscription to "t". Its CONNECT has to beat the connect timeout.
func leaveSessionInTime(t *wait.Attempt, r *running, id string) {
	t.Helper()
	t.Begin()
	p, _ := r.connect(durable(id))
	t.End()
	p.subscribe("t", 2)
	p.leave(r)
}

// TestSessionCannotBeOpened checks that the session stays when the store cannot open it, and that the will of
// the refused connection is not published.
func TestSessionCannotBeOpened(t *testing.T) {
	t.Parallel()
	var fail atomic.Bool
	r := start(t, Options{SysInterval: -1, wrapStore: func(e store.Engine) store.Engine { return &noClaims{e, &fail} }})
	r.testNow.Store(time.Now().UnixNano())
	w := r.client("w")
	w.subscribe("will", 0)
	r.leaveSession("old", "t")
	fail.Store(true)
	p := r.dial(packet.V5)
	p.send(&packet.Connect{Version: packet.V5, ClientID: "old", SessionExpiry: 100,
		Will: &packet.Will{Message: packet.Message{Topic: "will"}}})
	if a := expect[*packet.Connack](p); a.Code != packet.ServerUnavailable {
		t.Errorf("got %v, want ServerUnavailable", a)
	}
	p.closed()
	w.quiet()
	r.testNow.Add(101e9)
	if s, _ := r.expirer.next(r.now()); s == nil || s.ClientID() != "old" {
		t.Error("the session does not expire")
	} else {
		r.expire(s)
	}
	w.quiet()
}

type noClaims struct {
	store.Engine
	fail *atomic.Bool
}

func (n *noClaims) Claim(r store.ClaimRequest, s store.Sink) {
	if n.fail.Load() {
		s.Claimed(nil, nil, errDisk)
		return
	}
	n.Engine.Claim(r, s)
}

// TestConnectTimeoutReportsCause checks that client and log are told what the broker was waiting for.
func TestConnectTimeoutReportsCause(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		wait.InTime(t, 50*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
			var why error
			r := start(t, Options{IO: io, SysInterval: -1, ConnectTimeout: limit, Authenticator: silentAuth{asked: t.End},
				Events: Events{Refused: func(_ string, _ packet.Reason, err error) { why = err }}})
			t.Begin() // until the authenticator is asked
			p := r.dial(packet.V5)
			p.send(&packet.Connect{Version: packet.V5, ClientID: "x", RequestProblemInfo: true})
			if a := expect[*packet.Connack](p); a.Code != packet.ServerUnavailable || a.ReasonString != "not authenticated in time" {
				t.Errorf("got %v, want ServerUnavailable, because it was not authenticated in time", a)
			}
			p.closed()
			p.c.Close()
			r.stop()
			var o *closeError
			if !errors.As(why, &o) || o.code != packet.ServerUnavailable {
				t.Errorf("event: %v, want a closeError with ServerUnavailable", why)
			}
		})
	})
}

// silentAuth is an Authenticator that never answers.
type silentAuth struct{ asked func() }

func (a silentAuth) Auth(*AuthRequest, func(AuthAnswer)) { a.asked() }

// TestTimeoutBeforeConnack ends a connection when the store has opened its session but no CONNACK was sent. No session
// may be left.
func TestTimeoutBeforeConnack(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		wait.InTime(t, 50*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
			r, x := startScripted(t, Options{IO: io, ConnectTimeout: limit})
			leaveSessionInTime(t, r, "x")
			x.holdBack("end")
			t.Begin()
			p := r.dial(packet.V5)
			p.send(&packet.Connect{Version: packet.V5, ClientID: "x", CleanStart: true, SessionExpiry: 1000})
			wait.Within(t, limit, "a call of the store", func() bool {
				x.mu.Lock()
				defer x.mu.Unlock()
				return len(x.kept) > 0
			})
			t.End()
			end := x.await(t, "end")[0]
			if a := expect[*packet.Connack](p); !a.Code.Failed() {
				t.Fatalf("CONNACK %v before the session is off the disk", a.Code)
			}
			wait.Until(t, "let go", func() bool { return r.registry.lookup("x") == nil })
			if n := r.store.Stats().Sessions; n != 0 {
				t.Errorf("%d sessions are stored that nobody was told of", n)
			}
			x.holdBack()
			end(nil)
			t.Begin()
			_, a := r.connect(durable("x"))
			t.End()
			if a.SessionPresent {
				t.Error("a session is there that nobody was told of")
			}
		})
	})
}

func TestAClientOnTheWrongPortIsExplained(t *testing.T) {
	refused := make(chan error, 1)
	r := start(t, Options{SysInterval: -1, Events: Events{Refused: func(_ string, _ packet.Reason, err error) { refused <- err }}})
	for first, want := range map[string]string{"GET /mqtt HTTP/1.1\r\n": textHTTP, "\x16\x03\x01\x02\x00\x01": textTLS} {
		r.dial(packet.V311).raw([]byte(first))
		if err := wait.Receive(t, "the refusal", refused); !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, want %q", first, err, want)
		}
	}
}
