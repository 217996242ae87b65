package history

import (
	"bytes"
	"context"
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// ledgerRecords implements recorder.Catalog on top of the broker's catalog.
type ledgerRecords struct {
	catalog store.Catalog
	mu      sync.Mutex
	all     map[string]store.Record // by key, without the prefix
}

const ledgerPrefix = "history/"

func (r *ledgerRecords) follow(changed []store.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range changed {
		if key := strings.TrimPrefix(x.Key, ledgerPrefix); len(x.Value) == 0 {
			delete(r.all, key)
		} else {
			r.all[key] = store.Record{Value: bytes.Clone(x.Value), Version: x.Version}
		}
	}
}

func (r *ledgerRecords) All() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]string, len(r.all))
	for key, x := range r.all {
		all[key] = string(x.Value)
	}
	return all
}

func (r *ledgerRecords) Change(ctx context.Context, records map[string]string) error {
	const maxEdits = 50_000 // they fit into store.MaxChange; the next change has the rest
	c := store.Change{Revokes: true}
	r.mu.Lock()
	for key, value := range records {
		if len(c.Edits) < maxEdits {
			c.Edits = append(c.Edits, store.Edit{Key: ledgerPrefix + key, Value: []byte(value), Expect: r.all[key].Version})
		}
	}
	r.mu.Unlock()
	_, err := r.catalog.Change(ctx, c)
	return err
}
