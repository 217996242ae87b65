package users

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Service keeps the stored users of a broker. Its Accounts are nil unless the section is enabled.
type Service struct {
	*part.Host
	API
	table *identity.Table // empty until the store is open
}

// loadPercent is the GC percentage while the stored users are loaded. Loading produces little garbage, and frequent
// collections would double its time.
const loadPercent = 400

func newService(h *part.Host) part.Service {
	s := &Service{Host: h, API: API{Reach: h.Reach}}
	service := part.Service{
		Name: "the stored users", State: s, Extend: s.Extend, Shared: func() map[string]string { return h.Values(section) },
	}
	if h.Started.StoredUsers {
		s.table = identity.NewTable()
		service.Authentication = s.authentication
		service.Options = s.options
		service.UseCatalog = s.useCatalog
		service.Start = s.start
	}
	return service
}

func (s *Service) authentication(o *auth.Options) {
	replaced := func(u *identity.User) { s.Accounts.Replaced(u) }
	o.Stored = auth.Stored{Table: s.table, OnlyMarkedPlain: config.Of[Settings](s.Started).Plain == "marked", Replaced: replaced}
}

func (s *Service) options(o *broker.Options) {
	if s.NewData && !s.First && s.Started.Node == "" { // a node gets the users from its cluster
		s.Log.Warn("the data directory is empty, so the broker starts without stored users", "data", s.Started.Data,
			"hint", "unless this is its first start, stop it, and mount its disk or restore a backup")
	}
	connected := o.Events.Connected
	o.Events.Connected = func(c *broker.Client, resumed bool) {
		connected(c, resumed)
		s.Accounts.Connected(c, time.Now())
	}
}

// useCatalog reads the stored users.
func (s *Service) useCatalog() (err error) {
	if s.Catalog == nil {
		return fault.New("identity.enabled: this store cannot keep users", "use a password file")
	}
	defer daemon.SetGCPercent(s.Env, loadPercent)()
	plain := slices.ContainsFunc(s.Started.Listeners, func(l config.Listener) bool {
		return l.TLS == nil && !strings.HasPrefix(l.URL, "unix:")
	})
	s.Accounts, err = accounts.Open(s.Catalog, accounts.Options{
		Table: s.table, Rules: s.Rules, Logger: s.Log,
		InPasswordFile: s.Authenticator.PlaceOf,
		NeedsPlainMark: plain && config.Of[Settings](s.Started).Plain == "marked",
		OtherMethods: func() bool {
			c := *s.Current.Load()
			return c.UsesMethod(auth.PasswordFile, auth.SCRAM, auth.JWT, auth.Service) ||
				slices.ContainsFunc(c.Listeners, config.Listener.NamesUsers)
		},
	})
	s.Identities = s.table
	// The start goes on, because only a running broker can change stored roles.
	s.Rules.RunTests().Log(s.Log.Error, "a test of the access rules fails with the stored roles")
	return err
}

// start begins applying changes of stored users to the connected clients.
func (s *Service) start(context.Context) (stop func(), err error) {
	return background.Start(context.Background(), func(ctx context.Context) { s.Accounts.Run(ctx, s.Broker) }), nil
}
