package daemon

import (
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// checkIdentity finds what contradicts section identity.
func checkIdentity(c config.Config) error {
	switch {
	case c.Identity.Enabled && c.Durability == "memory":
		return fault.New("identity.enabled: with `durability: memory` the users would be lost at each stop", "use fsync or async")
	case !c.Identity.Enabled && usesMethod(c, auth.Identity):
		return fault.New("authentication: method identity needs identity.enabled", "write `enabled: true` in section identity")
	}
	return nil
}

// storedUsers creates the table of stored users, which stays empty until the store is open.
func (d *daemon) storedUsers() auth.Stored {
	c := d.started.Identity
	if !c.Enabled {
		return auth.Stored{}
	}
	d.identities = identity.NewTable()
	replaced := func(u *identity.User) { d.accounts.Replaced(u) }
	return auth.Stored{Table: d.identities, OnlyMarkedPlain: c.Plain == "marked", Replaced: replaced}
}

// useCatalog is called when the store is open, before the broker asks about any user.
func (d *daemon) useCatalog(catalog store.Catalog) (err error) {
	if d.catalog = catalog; catalog != nil {
		d.watchlist, err = accounts.OpenWatchlist(catalog, d.log)
	}
	if err != nil || d.identities == nil {
		return err
	}
	if catalog == nil {
		return fault.New("identity.enabled: this store cannot keep users", "use a password file")
	}
	defer setGCPercent(d.env, 8*gcPercent)() // the table leaves little garbage, and collecting often would double the time
	d.accounts, err = accounts.Open(catalog, accounts.Options{
		Table: d.identities, Rules: d.rules, Logger: d.log,
		InPasswordFile: d.authenticator.PlaceOf,
		OtherMethods: func() bool {
			c := *d.current.Load()
			return usesMethod(c, auth.PasswordFile, auth.SCRAM, auth.JWT, auth.Service) || slices.ContainsFunc(c.Listeners, namesUsers)
		},
	})
	for _, f := range d.rules.RunTests() { // the start goes on, because only a running broker can change stored roles
		d.log.Error("a test of the access rules fails with the stored roles", "err", f.String(), "hint", f.Hint)
	}
	return err
}

// namesUsers reports whether a listener takes user names from certificates.
func namesUsers(l config.Listener) bool { return l.TLS != nil && l.TLS.UsernameFrom != "" }

// followAccounts lets changes of stored users reach the connected clients.
func (d *daemon) followAccounts() (stop func(), err error) {
	if d.accounts == nil {
		return func() {}, nil
	}
	return background.Start(context.Background(), func(ctx context.Context) { d.accounts.Run(ctx, d.broker) }), nil
}

// reach returns how devices reach the first listeners with and without TLS. Those of a network come before local ones.
func (d *daemon) reach() (r api.Reach) {
	for _, local := range []bool{false, true} {
		for i, l := range d.broker.Listeners() {
			u, err := url.Parse(l.URL)
			if err != nil || (config.Listener{URL: l.URL}).Local() != local {
				continue
			}
			port := map[string]*int{"tls": &r.TLSPort, "tcp": &r.PlainPort}[u.Scheme]
			if port == nil || *port != 0 {
				continue
			}
			if *port, _ = strconv.Atoi(u.Port()); r.Hosts == nil {
				r.Hosts = hostsOf(u.Hostname(), machineAddresses())
			}
			if c := d.current.Load(); i < len(c.Listeners) && issued(c.Listeners[i]) {
				d.addAuthority(&r)
			}
		}
		if r.TLSPort+r.PlainPort != 0 {
			break
		}
	}
	return r
}
