package auth

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestABoundClientIDIsReserved(t *testing.T) {
	table := identity.NewTable()
	g, _ := open(t, Options{Methods: []string{Identity}, Stored: Stored{Table: table}})
	bind := func(name, clientID string) {
		t.Helper()
		u := &identity.User{Name: name, ClientID: clientID, Profile: new(identity.Profile)}
		r := store.Record{Key: identity.UserKey(name), Value: u.Value(), Version: table.Version() + 1}
		if _, err := table.Apply([]store.Record{r}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(clientID, user, want string) {
		t.Helper()
		if got := g.ReservedFor(clientID, user); got != want {
			t.Errorf("%s for %q: got %q, want %q", clientID, user, got, want)
		}
	}
	bind("sensor", "sensor")
	bind("lamp", "esp-1")
	bind("spare", "esp-1")
	bind("ada", "")
	check("sensor", "ada", "sensor")
	check("sensor", "sensor", "")
	check("esp-1", "", "lamp")
	check("esp-1", "spare", "")
	check("ada", "eve", "")
	bind("lamp", "esp-2")
	check("esp-1", "ada", "spare")
	check("esp-2", "ada", "lamp")
	bind("spare", "")
	check("esp-1", "ada", "")
}
