package daemon

import (
	"context"
	"log/slog"

	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// newAuthority returns the broker's own authority. It gets its keys from runAuthority.
func newAuthority(c config.Config, log *slog.Logger) *certs.Authority {
	node, _ := nodeName(c.Cluster) // openAuthentication reports the error
	return certs.NewAuthority(certs.AuthorityOptions{
		ECDSA: c.TLS.AuthorityKey == "ecdsa", Node: node, Names: func() []string { return certifiedNames(c, machineAddresses()) }, Logger: log,
	})
}

// runAuthority issues the broker's certificate before the listeners open, and renews it.
func (d *daemon) runAuthority(ctx context.Context) (stop func(), err error) {
	a, ok := d.issuer.(*certs.Authority)
	if !ok {
		return func() {}, nil
	}
	return background.Start(ctx, a.Start(ctx, authorityRecords{d.catalog})), nil
}

// authorityRecords are the records of the authority in the catalog.
type authorityRecords struct{ catalog store.Catalog }

const authorityPrefix = "authority/"

func (r authorityRecords) Get(name string) ([]byte, uint64, error) {
	x, err := r.catalog.Get(authorityPrefix + name)
	return x.Value, x.Version, err
}

func (r authorityRecords) Put(ctx context.Context, name string, value []byte, version uint64) error {
	_, err := r.catalog.Change(ctx, store.Change{Edits: []store.Edit{{Key: authorityPrefix + name, Value: value, Expect: version}}})
	return err
}
