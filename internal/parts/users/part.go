package users

import (
	_ "embed"
	"log/slog"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Part describes the stored users feature for the list of parts in package main.
func Part() part.Part {
	return part.Part{
		Name: "users",
		Settings: config.Part{
			Section: section, Settings: Settings{}, Restart: true, Documentation: documentation, Finish: finish,
			First: first, Authenticates: true,
		},
		Check: check, CheckChange: checkChange, New: newService, Operations: new(API).Extend,
		Tokens: storedTokens, RemoveToken: removeStoredToken, Restored: noteRestore,
	}
}

const section = "identity"

//go:embed documentation.txt
var documentation string

//go:embed first.yaml
var first string

// Settings turn on users, roles and API tokens that are kept in the store.
type Settings struct {
	// Whether users, roles and API tokens are kept in the store and managed with `myelin ctl` and the web UI; see
	// docs/tasks/users.md. If enabled, the `identity` method is tried before `authentication.methods`, and anything
	// that no rule allows is denied. Requires a store on disk.
	Enabled bool `key:"enabled"`
	// Which stored users may connect to `tcp://` and `ws://` listeners: `any`, or only those `marked` as plain.
	Plain string `key:"plain" default:"any" words:"any marked"`
}

func finish(c *config.Config, _ map[string]fault.Fault) fault.Faults {
	c.StoredUsers = config.Of[Settings](*c).Enabled
	return nil
}

func check(c config.Config, _ []string, _ *slog.Logger) error {
	switch {
	case !c.StoredUsers && c.UsesMethod(auth.Identity):
		return fault.New("authentication: method identity needs identity.enabled", "set `enabled: true` in the identity section")
	case c.StoredUsers && c.Durability == "memory":
		return fault.New("identity.enabled: with `durability: memory` the users would be lost on every restart", "use fsync or async")
	}
	return nil
}

// checkChange refuses a reload that changes the configuration section `identity`. Such a change needs a restart.
// Applying the rest of the reload without it would be unsafe, because the section decides who may connect.
func checkChange(started, next config.Config) error {
	if config.Of[Settings](started) != config.Of[Settings](next) {
		return fault.New("section identity has changed", part.RestartHint)
	}
	return nil
}
