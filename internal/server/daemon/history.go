package daemon

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// historySpecs returns the forward of section history. d is nil during a check.
func historySpecs(d *daemon, c config.Config) ([]forward.Spec, error) {
	if len(c.History.Topics) == 0 {
		return nil, nil
	}
	var s *history.Store
	if d != nil {
		if s = d.history; s == nil {
			return nil, fault.New("the history needs a data directory", "restart the broker to apply the new durability")
		}
	}
	return []forward.Spec{s.Spec(history.Settings(c.History))}, nil
}

// newHistory prepares the history even if the configuration has none, because a reload may add one. It precedes the
// broker, which may drop a message for it while it opens.
func (d *daemon) newHistory() {
	if c := d.started; c.Durability != "memory" {
		d.history = history.New(history.Options{
			Dir: filepath.Join(c.Data, disk.HistoryDir), Logger: d.log, Memory: budget.OfProgram(),
			Disk: func() (free, total int64) {
				u, _ := vfs.Default.GetDiskUsage(c.Data) // zeros stand for unknown
				return int64(u.AvailBytes), int64(u.TotalBytes)
			},
		})
	}
}

// openHistory lets the history keep its ledger in the catalog.
func (d *daemon) openHistory() (stop func(), err error) {
	d.closeLedger = func() {}
	if d.history == nil || d.catalog == nil {
		return d.closeLedger, nil
	}
	records := &historyRecords{catalog: d.catalog, all: map[string]store.Record{}}
	if err := d.catalog.Follow(historyPrefix, records.follow); err != nil {
		return nil, fmt.Errorf("read the list of the history's files and gaps: %w", err)
	}
	node := ""
	if d.node != nil {
		node = d.node.Name()
	}
	d.closeLedger = sync.OnceFunc(d.history.KeepLedger(records, d.broker, node))
	return d.closeLedger, nil
}

// afterLedger returns a context that ends after ctx, when the history has saved its ledger for the last time.
func (d *daemon) afterLedger(ctx context.Context) (_ context.Context, release func()) {
	later, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		d.closeLedger()
		end()
	})
	return later, func() {
		stop()
		end()
	}
}

// countGap is broker.Events.Dropped.
func (d *daemon) countGap(clientID, topic string, why broker.DropReason) {
	if d.history != nil && (store.IsHistoryOfNode(clientID) || clientID == store.HistoryID && d.activeHistory() != nil) {
		d.history.Dropped(clientID, topic, why, d.current.Load().History.Except)
	}
}

// historyRecords is the history.Catalog in the broker's catalog.
type historyRecords struct {
	catalog store.Catalog
	mu      sync.Mutex
	all     map[string]store.Record // by key, without the prefix
}

const historyPrefix = "history/"

func (r *historyRecords) follow(changed []store.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range changed {
		if key := strings.TrimPrefix(x.Key, historyPrefix); len(x.Value) == 0 {
			delete(r.all, key)
		} else {
			r.all[key] = store.Record{Value: bytes.Clone(x.Value), Version: x.Version}
		}
	}
}

func (r *historyRecords) All() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]string, len(r.all))
	for key, x := range r.all {
		all[key] = string(x.Value)
	}
	return all
}

func (r *historyRecords) Change(ctx context.Context, records map[string]string) error {
	const maxEdits = 50_000 // they fit into store.MaxChange; the next change has the rest
	c := store.Change{Revokes: true}
	r.mu.Lock()
	for key, value := range records {
		if len(c.Edits) < maxEdits {
			c.Edits = append(c.Edits, store.Edit{Key: historyPrefix + key, Value: []byte(value), Expect: r.all[key].Version})
		}
	}
	r.mu.Unlock()
	_, err := r.catalog.Change(ctx, c)
	return err
}

// activeHistory returns the history, or nil while the configuration has none.
func (d *daemon) activeHistory() *history.Store {
	if len(d.current.Load().History.Topics) == 0 {
		return nil
	}
	return d.history
}

// CheckHistory reports the damaged and the missing files of the history in a data directory. at is that directory, or
// the copy of its store that a running broker has made.
func CheckHistory(ctx context.Context, data, at string, report func(disk.Fault)) error {
	return history.Check(ctx, filepath.Join(data, disk.HistoryDir), storedLedger(ctx, at), func(name string, err error) {
		report(disk.Fault{File: filepath.Join(disk.HistoryDir, name), What: err.Error()})
	})
}

// storedLedger returns the keys of the history's ledger in a store, as far as they can be read.
func storedLedger(ctx context.Context, dir string) (keys []string) {
	v, err := disk.OpenView(dir, nil)
	if err != nil {
		return nil // the check of the store has reported it
	}
	defer v.Close() //nolint:errcheck // it was only read
	prefix := ""
	_ = v.Dump(ctx, disk.Parts{Sessions: true, ClientID: store.HistoryID}, func(line any) error {
		if s, ok := line.(*disk.SessionLine); ok {
			for _, sub := range s.Subscriptions {
				if identity, ok := strings.CutPrefix(sub.Filter, forward.IdentityNote); ok {
					prefix = historyPrefix + identity
				}
			}
		}
		return nil
	})
	if prefix == "" {
		return nil
	}
	_ = v.Dump(ctx, disk.Parts{Catalog: true}, func(line any) error {
		if r, ok := line.(*disk.CatalogLine); ok && strings.HasPrefix(r.Key, prefix) {
			keys = append(keys, r.Key)
		}
		return nil
	})
	return keys
}
