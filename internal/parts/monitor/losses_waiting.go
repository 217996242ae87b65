package monitor

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A loss may wait for hours until the next report opens. The waiting losses have a record of their own, so that the
// report also opens after a crash, or on another node.

const (
	waitingKey = "losses/waiting"
	lossBytes  = 80 // in JSON, beyond those of the session
)

// waitingRecord keeps the losses that wait for a report in the catalog. Only one goroutine may call save.
type waitingRecord struct {
	record reportRecord

	mu      sync.Mutex // guards the fields below
	stored  []loss     // sorted by client ID
	version uint64
}

// follow loads the losses from the catalog, and keeps them up to date.
func (w *waitingRecord) follow(catalog store.Catalog) error {
	w.record.catalog = catalog
	return catalog.Follow(waitingKey, func(records []store.Record) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, r := range records {
			w.stored = decodeRecord[[]loss](r, w.record.log)
			w.version = r.Version
		}
	})
}

func (w *waitingRecord) current() (_ []loss, version uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stored, w.version
}

// save stores as many of the pending losses as fit. stored and version are the results of current.
func (w *waitingRecord) save(ctx context.Context, pending map[string]loss, stored []loss, version uint64) {
	if w.record.catalog == nil {
		return
	}
	var next []loss
	room := maxListed
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		room -= pending[id].size() + lossBytes
		if room < 0 {
			break
		}
		next = append(next, pending[id])
	}
	if slices.EqualFunc(next, stored, func(a, b loss) bool { return a.ClientID == b.ClientID }) {
		return
	}
	w.record.save(ctx, next, version)
}
