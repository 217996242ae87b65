package broker

import (
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestSetListeners checks that a closed listener refuses clients that reached it earlier, that a new one refuses all
// before the rules are applied, and that the totals keep the traffic of the closed one.
func TestSetListeners(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		wait.Until(t, "the broker is served", func() bool { return r.Ready() == nil })
		late := r.dial(packet.V5)
		late.raw([]byte{0x10})
		wait.Until(t, "the broker accepts the connection", func() bool { return r.Stats().Connecting == 1 })
		p := r.client("p")
		p.publish(packet.Message{Topic: "a"})
		wait.Until(t, "the message is counted", func() bool { return r.Stats().PublishIn == 1 })
		refused := func(p *peer) {
			t.Helper()
			p.raw([]byte{13, 0, 4, 'M', 'Q', 'T', 'T', 5, 2, 0, 0, 0, 0, 0})
			if a := expect[*packet.Connack](p); a.Code != packet.ServerUnavailable {
				t.Errorf("got %v, want %v", a, packet.ServerUnavailable)
			}
		}
		if err := r.SetListeners([]Listener{{URL: "tcp://localhost:0"}}, func() {
			refused(late)
			r.addr = strings.TrimPrefix(r.Addresses()[0], "tcp://")
			early := r.dial(packet.V5)
			early.raw([]byte{0x10})
			refused(early)
		}); err != nil {
			t.Fatal(err)
		}
		p.closed()
		r.client("q")
		if s := r.Stats(); s.PublishIn != 1 || len(s.Listeners) != 1 {
			t.Errorf("got %d messages and %d listeners, want 1 and 1", s.PublishIn, len(s.Listeners))
		}
	})
}

// TestSetListenersMixesNoRules checks that a mix of old and new rules admits no client.
func TestSetListenersMixesNoRules(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		g := &doorman{slow: make(chan func(AuthAnswer), 1)}
		r := start(t, Options{IO: io, SysInterval: -1, Authenticator: g})
		wait.Until(t, "the broker is served", func() bool { return r.Ready() == nil })
		early := r.dial(packet.V5)
		during := r.dial(packet.V5)
		if err := r.SetListeners([]Listener{{URL: "tcp://127.0.0.1:0"}}, func() {
			g.open.Store(true)
			during.send(&packet.Connect{Version: packet.V5, ClientID: "during"})
			wait.Until(t, "the broker reads the CONNECT", func() bool { return r.Stats().BytesIn > 0 })
			g.open.Store(false)
		}); err != nil {
			t.Fatal(err)
		}
		if a := expect[*packet.Connack](during); a.Code != packet.NotAuthorized {
			t.Errorf("a CONNECT during the change: got %v, want %v", a, packet.NotAuthorized)
		}

		early.send(&packet.Connect{Version: packet.V5, ClientID: "slow"})
		answer := <-g.slow
		if err := r.SetListeners([]Listener{{URL: "tcp://127.0.0.1:0"}}, func() {}); err != nil {
			t.Fatal(err)
		}
		answer(AuthAnswer{})
		if a := expect[*packet.Connack](early); a.Code != packet.ServerUnavailable {
			t.Errorf("a CONNECT across the change: got %v, want %v", a, packet.ServerUnavailable)
		}
	})
}

// doorman admits clients while it is open. The test answers for the client "slow".
type doorman struct {
	open atomic.Bool
	slow chan func(AuthAnswer)
}

func (d *doorman) Auth(r *AuthRequest, done func(AuthAnswer)) {
	switch {
	case r.Client.ID == "slow":
		d.slow <- done
	case d.open.Load():
		done(AuthAnswer{})
	default:
		done(AuthAnswer{Code: packet.NotAuthorized})
	}
}

// TestSetListenersFails checks that the clients of a listener that had to make room stay, and obey later reloads.
func TestSetListenersFails(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		wait.Until(t, "the broker is served", func() bool { return r.Ready() == nil })
		p := r.client("p")
		next := []Listener{{URL: "ws://" + r.addr}, {URL: "unix://" + filepath.Join("no", "such", "folder")}}
		if err := r.SetListeners(next, func() { t.Error("it is applied") }); err == nil {
			t.Fatal("got no error")
		}
		r.RevalidateClients()
		p.quiet()
		if all := r.Listeners(); len(all) != 1 || !strings.HasPrefix(all[0].URL, "tcp:") || all[0].Connections != 1 {
			t.Errorf("got %v, want the TCP listener with its client", all)
		}
		deny := Listener{URL: "tcp://127.0.0.1:0", Access: Access{Deny: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}}
		if _, _, err := r.Reload(Options{IO: io, SysInterval: -1, Listeners: []Listener{deny}}); err != nil {
			t.Fatal(err)
		}
		r.RevalidateClients()
		if d := expect[*packet.Disconnect](p); d.Code != packet.NotAuthorized {
			t.Errorf("got %v, want %v", d, packet.NotAuthorized)
		}
	})
}

func TestSetListenersKeepsGivenSockets(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r, err := tryStartOn(t, Options{SysInterval: -1}, Listener{URL: "tcp://127.0.0.1:0", Open: ln})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.SetListeners(nil, func() { t.Error("it is applied") }); err == nil || !strings.Contains(err.Error(), "restart") {
		t.Errorf("got %v, want an error that asks for a restart", err)
	}
	r.client("p")
}
