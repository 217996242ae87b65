package history

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// checkFiles reports the damaged and missing history files in the data directory. It reads the list of expected files
// from the broker's store. The parameter at is the directory of that store: either the data directory itself or a
// running broker's snapshot.
func checkFiles(ctx context.Context, data, at string, report func(disk.Fault)) error {
	return recorder.Check(ctx, filepath.Join(data, disk.HistoryDir), storedLedger(ctx, at), func(name string, err error) {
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
		s, ok := line.(*disk.SessionLine)
		if !ok || s.Connection == nil {
			return nil
		}
		var filters []string
		for _, sub := range s.Subscriptions {
			filters = append(filters, sub.Filter)
		}
		if incarnation := forward.IncarnationIn(s.Connection.Notes, filters); incarnation != "" {
			prefix = ledgerPrefix + incarnation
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
