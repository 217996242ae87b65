package broker

import (
	"net/netip"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// guests is an Authenticator that accepts the clients on its list.
type guests struct {
	mu    sync.Mutex
	names map[string]bool
	asked chan struct{} // receives a value when "late" is asked about
	hold  chan struct{} // the answer for "late" waits until this is closed
}

func (g *guests) has(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.names[name]
}

func (g *guests) strike(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.names, name)
}

func (g *guests) Auth(r *AuthRequest, done func(AuthAnswer)) {
	a := AuthAnswer{Proof: "list"}
	if !g.has(r.Client.Username) {
		a.Code = packet.NotAuthorized
	}
	if r.Client.Username != "late" {
		done(a)
		return
	}
	close(g.asked)
	go func() {
		<-g.hold
		done(a)
	}()
}

func (g *guests) StillValid(c *Client) bool { return c.Proof == "list" && g.has(c.Username) }

// TestRevalidateClients checks that clients that would no longer be accepted are disconnected, even if they
// were just connecting.
func TestRevalidateClients(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		g := &guests{names: map[string]bool{"ada": true, "eve": true, "late": true, "": true},
			asked: make(chan struct{}), hold: make(chan struct{})}
		r := start(t, Options{IO: io, SysInterval: -1, Authenticator: g})
		in := func(v packet.Version, id, user string) *peer {
			p := r.dial(v)
			p.send(&packet.Connect{Version: v, ClientID: id, CleanStart: true, HasUsername: user != "",
				Username: user, RequestProblemInfo: true})
			return p
		}
		welcome := func(p *peer) *peer {
			t.Helper()
			if a := expect[*packet.Connack](p); a.Code != packet.Success {
				t.Fatalf("got %v, want Success", a)
			}
			return p
		}
		ada := welcome(in(packet.V5, "a", "ada"))
		nobody := welcome(in(packet.V5, "n", ""))
		eve := welcome(in(packet.V5, "e", "eve"))
		old := welcome(in(packet.V311, "o", "eve"))
		late := in(packet.V5, "l", "late")
		<-g.asked

		g.strike("eve")
		g.strike("late")
		r.RevalidateClients()
		if d := expect[*packet.Disconnect](eve); d.Code != packet.NotAuthorized {
			t.Errorf("got %v, want NotAuthorized", d)
		}
		eve.closed()
		old.closed()
		close(g.hold)
		welcome(late) // the Authenticator accepts it before the change
		if d := expect[*packet.Disconnect](late); d.Code != packet.NotAuthorized {
			t.Errorf("got %v, want NotAuthorized", d)
		}
		ada.quiet()
		nobody.quiet()
	})
}

// TestAddressesAfterReload checks that clients from addresses that are no longer allowed are disconnected and refused.
// Others stay, and so do listeners that the new options do not have.
func TestAddressesAfterReload(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		late := r.dial(packet.V5)
		late.raw([]byte{0x10}) // the rest of its CONNECT arrives after its address was denied
		wait.Until(t, "the broker accepts the connection", func() bool { return r.Stats().Connecting == 1 })
		p := r.client("p")
		reload := func(ls ...Listener) {
			t.Helper()
			if _, _, err := r.Reload(Options{IO: io, SysInterval: -1, Listeners: ls}); err != nil {
				t.Fatal(err)
			}
			r.RevalidateClients()
		}
		deny := Access{Deny: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
		reload(Listener{URL: "tcp://127.0.0.1:1", Access: deny})
		p.quiet()
		reload(Listener{URL: "tcp://127.0.0.1:0", Access: deny})
		if d := expect[*packet.Disconnect](p); d.Code != packet.NotAuthorized {
			t.Errorf("got %v, want NotAuthorized", d)
		}
		late.raw([]byte{13, 0, 4, 'M', 'Q', 'T', 'T', 5, 2, 0, 0, 0, 0, 0})
		if a := expect[*packet.Connack](late); a.Code != packet.NotAuthorized {
			t.Errorf("got %v, want NotAuthorized", a)
		}
		reload(Listener{URL: "tcp://127.0.0.1:1"})
		r.dial(packet.V5).closed()
		reload(Listener{URL: "tcp://127.0.0.1:0"})
		r.client("p")
	})
}
