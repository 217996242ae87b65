package catalogdb

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Table is the reading side of a store.Catalog. The store calls Hold before it writes, and Show when the change is
// durable. In between, readers see the catalog as it was.
type Table struct {
	db *pebble.DB

	// notifyMu is locked while followers are called, so that each gets every change once and in order.
	notifyMu  sync.Mutex
	followers []follower

	mu      sync.Mutex       // guards the fields below
	held    *pebble.Snapshot // nil: readers see the database
	closed  bool
	readers sync.WaitGroup
}

var errClosed = errors.New("the catalog is closed")

// New returns the Table of a database.
func New(db *pebble.DB) *Table { return &Table{db: db} }

// Close waits for the readers. It must be called before the database is closed.
func (t *Table) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.readers.Wait()
	return t.release()
}

// Hold hides all later writes from readers, until Show or ShowDifference. It does nothing if the table is already held.
func (t *Table) Hold() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held == nil {
		t.held = t.db.NewSnapshot()
	}
}

func (t *Table) release() (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held != nil {
		err = t.held.Close()
		t.held = nil
	}
	return err
}

// Show makes the change c, which was written after Hold, visible to readers, and passes its records to the followers.
func (t *Table) Show(c store.Change, version uint64) error {
	t.notifyMu.Lock()
	defer t.notifyMu.Unlock()
	err := t.release()
	for _, f := range t.followers {
		var records []store.Record
		for _, e := range c.Edits {
			if strings.HasPrefix(e.Key, f.prefix) {
				records = append(records, store.Record{Key: e.Key, Value: e.Value, Version: version})
			}
		}
		if len(records) > 0 {
			f.emit(records)
		}
	}
	return err
}

// ShowDifference makes all changes since Hold visible to readers, and passes the records that differ to the followers.
// A removed record has the version of the last change.
func (t *Table) ShowDifference() error {
	t.notifyMu.Lock()
	defer t.notifyMu.Unlock()
	after, err := readRows(t.db)
	if err != nil {
		return err
	}
	before, err := t.beginRead()
	if err != nil {
		return errors.Join(err, after.close())
	}
	defer t.readers.Done()
	err = t.release()
	for _, f := range t.followers {
		f.emitDifference(before, after)
	}
	return errors.Join(err, before.close(), after.close())
}

// read calls f with the rows that readers may see.
func (t *Table) read(f func(*rows)) error {
	r, err := t.beginRead()
	if err != nil {
		return err
	}
	defer t.readers.Done()
	f(r)
	return r.close()
}

func (t *Table) beginRead() (r *rows, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return nil, errClosed
	case t.held != nil:
		r, err = readRows(t.held)
	default:
		r, err = readRows(t.db)
	}
	if err == nil {
		t.readers.Add(1)
	}
	return r, err
}

// Follow implements store.Catalog.
func (t *Table) Follow(prefix string, f func([]store.Record)) error {
	t.notifyMu.Lock()
	defer t.notifyMu.Unlock()
	err := t.read(func(r *rows) {
		p := portion{emit: f}
		for x, ok := r.first(prefix); ok; x, ok = r.next(prefix) {
			p.add(x)
		}
		p.flush()
	})
	if err == nil {
		t.followers = append(t.followers, follower{prefix, f})
	}
	return err
}

// Get implements store.Catalog.
func (t *Table) Get(key string) (found store.Record, err error) {
	err = t.read(func(r *rows) {
		found = r.find(KindRecord, key)
		found.Value = slices.Clone(found.Value)
	})
	return found, err
}

// Audit implements store.Catalog.
func (t *Table) Audit(before uint64, f func(version uint64, entry []byte) bool) error {
	end := Row{KindAudit, store.Record{Version: cmp.Or(before, math.MaxUint64)}}.key()
	return t.read(func(r *rows) {
		row, ok := r.current(r.it.SeekLT(end), KindAudit)
		for ok && f(row.Version, row.Value) {
			row, ok = r.current(r.it.Prev(), KindAudit)
		}
	})
}
