package users

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// storedTokens returns the API tokens in the data directory of a stopped broker. It changes nothing there.
func storedTokens(ctx context.Context, dir string) (all []api.ListedToken, err error) {
	v, err := disk.OpenView(dir, nil)
	switch {
	case errors.Is(err, disk.ErrNoStore):
		return nil, nil
	case err != nil:
		return nil, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	table := identity.NewTable()
	err = v.Dump(ctx, disk.Parts{Catalog: true}, func(line any) error {
		l, ok := line.(*disk.CatalogLine)
		if !ok || !strings.HasPrefix(l.Key, identity.TokenKey("")) {
			return nil
		}
		_, err := table.Apply([]store.Record{{Key: l.Key, Value: []byte(l.Value), Version: l.Version}})
		return err
	})
	for t := range table.Tokens() {
		all = append(all, describeToken(t))
	}
	return all, errors.Join(err, v.Damage())
}

// editStopped passes the accounts of a stopped broker to edit.
func editStopped(ctx context.Context, dir string, edit func(*accounts.Service, accounts.Actor) error) error {
	return disk.EditCatalog(ctx, dir, func(c store.Catalog) error {
		s, err := accounts.Open(c, accounts.Options{
			Table: identity.NewTable(), Rules: acl.NewAuthorizer(nil), Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			return err
		}
		return edit(s, accounts.Actor{Name: "command line"})
	})
}

// noteRestore implements part.Part.Restored.
func noteRestore(ctx context.Context, dir, dump string) error {
	return editStopped(ctx, dir, func(s *accounts.Service, by accounts.Actor) error { return s.NoteBackup(ctx, by, dump, "restored") })
}

// removeStoredToken removes an API token from the data directory of a stopped broker, and adds an audit entry.
func removeStoredToken(ctx context.Context, dir, name string) error {
	err := editStopped(ctx, dir, func(s *accounts.Service, by accounts.Actor) error { return s.RemoveToken(ctx, by, name) })
	if errors.Is(err, disk.ErrInCluster) {
		return fault.New(fmt.Sprintf("the token %q stays valid: it belongs to a cluster, and this node is stopped", name),
			"remove it on a running node; a majority of the nodes must be running")
	}
	return err
}
