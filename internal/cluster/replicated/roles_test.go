package replicated

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestRolesGetTheirFieldWhenTheFormatRises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := nodesInFormat(t, format14)
		c.wrap = func(n Network) Network { return lastRelease{n} }
		for _, n := range []*testNode{a, b, c} {
			n.must(n.start())
		}
		withRole := func(name string) store.Connection { return store.Connection{Roles: store.RolesOf([]string{name})} }
		expect := func(clientID string, want store.Connection) {
			t.Helper()
			time.Sleep(time.Second)
			b.mu.Lock()
			defer b.mu.Unlock()
			if got := b.state.Load().sessions[clientID].connection; got != want {
				t.Errorf("%s: got %+v, want %+v", clientID, got, want)
			}
		}
		old, err := a.claim(store.ClaimRequest{ClientID: "old", Expiry: 3600, Connection: withRole("app")})
		a.must(err)
		expect("old", store.Connection{Grant: "\x00app"})
		old.Identify(withRole("meter"))
		expect("old", store.Connection{Grant: "\x00meter"})

		c.crash()
		c.wrap = nil
		c.must(c.start())
		a.expectFormat("after the upgrade", format)
		_, err = a.claim(store.ClaimRequest{ClientID: "new", Expiry: 3600, Connection: withRole("app")})
		a.must(err)
		expect("new", withRole("app"))
		expect("old", store.Connection{Grant: "\x00meter"})
		old.Identify(withRole("app"))
		expect("old", withRole("app"))
	})
}
