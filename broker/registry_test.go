package broker

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// acceptAll is an Authenticator that accepts every user name.
func acceptAll(*AuthRequest) AuthAnswer { return AuthAnswer{} }

// TestSessionsBelongToUsers checks that only its user can resume or end a session, get its messages, or disconnect its
// client, even after a restart.
func TestSessionsBelongToUsers(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		o := Options{IO: io, SysInterval: -1, Authenticator: authFunc(acceptAll), DataDir: t.TempDir()}
		r := start(t, o)
		as := func(user string, clean bool) packet.Connect {
			c := durable("device")
			c.CleanStart = clean
			c.HasUsername = user != ""
			c.Username = user
			return c
		}
		comes := func(user string, clean, present bool) *peer {
			t.Helper()
			p, a := r.connect(as(user, clean))
			if a.Code != packet.Success || a.SessionPresent != present {
				t.Fatalf("%q: got %v, want Success and session present %v", user, a, present)
			}
			return p
		}
		isRefused := func(user string, clean bool) {
			t.Helper()
			p := r.dial(packet.V5)
			c := as(user, clean)
			p.send(&c)
			if a := expect[*packet.Connack](p); a.Code != packet.NotAuthorized {
				t.Fatalf("%q: got %v, want NotAuthorized", user, a)
			}
			p.closed()
		}
		leave := func(p *peer) {
			p.send(&packet.Disconnect{})
			p.closed()
		}
		leave(comes("", false, false))
		ada := comes("ada", false, true) // a session without a user belongs to the first one that connects
		ada.subscribe("a", 1)
		isRefused("eve", false)
		isRefused("eve", true)
		isRefused("", false)
		ada.quiet()
		leave(ada)
		r.client("p").publish(packet.Message{Topic: "a"})
		isRefused("eve", false)

		r.stop()
		r = start(t, o)
		isRefused("eve", true)
		ada = comes("ada", false, true)
		expect[*packet.Publish](ada)
		leave(comes("ada", true, false))
		c := as("ada", true)
		c.SessionExpiry = 0
		p, _ := r.connect(c)
		leave(p)
		leave(comes("eve", false, false)) // the session has ended
	})
}
