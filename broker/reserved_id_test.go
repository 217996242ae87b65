package broker

import (
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// sameNames admits everybody. Once it is on, it reserves each client identifier for the user of that name.
type sameNames struct {
	fixedAnswer
	on atomic.Bool
}

func (a *sameNames) ReservedFor(clientID, username string) string {
	if !a.on.Load() || clientID == username {
		return ""
	}
	return clientID
}

func TestAReservedIDIsRefusedToOthers(t *testing.T) {
	t.Parallel()
	a := new(sameNames)
	r := start(t, Options{SysInterval: -1, Authenticator: a})
	login := func(clientID, user string, want packet.Reason) {
		t.Helper()
		p := durable(clientID)
		p.Username = user
		p.HasUsername = user != ""
		p.Version = packet.V5
		c := r.dial(p.Version)
		c.send(&p)
		if got := expect[*packet.Connack](c); got.Code != want {
			t.Fatalf("%q as %s: got %v, want %v", user, clientID, got, want)
		}
		if want == packet.Success {
			c.leave(r)
		}
	}
	login("hub", "ada", packet.Success)
	a.on.Store(true)
	login("sensor", "ada", packet.NotAuthorized)
	login("sensor", "", packet.NotAuthorized)
	login("sensor", "sensor", packet.Success)
	login("hub", "ada", packet.Success) // she had the session before
}
