package config

// Identity turns on users, roles and API tokens that are kept in the store.
type Identity struct {
	// Whether users, roles and API tokens are kept in the store, where `myelin ctl` and the page change them; see
	// docs/users.md. The method `identity` then comes before `authentication.methods`, and whatever no rule allows is
	// denied. It needs a store on disk.
	Enabled bool `key:"enabled"`
	// Which stored users may connect to `tcp://` and `ws://` listeners: `any`, or only those `marked` as plain.
	Plain string `key:"plain" default:"any" words:"any marked"`
}
