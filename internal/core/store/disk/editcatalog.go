package disk

import (
	"context"
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
)

// EditCatalog opens the existing store in dir, and passes its catalog to the callback, which may change it. No broker
// may be using dir.
func EditCatalog(ctx context.Context, dir string, edit func(store.Catalog) error) (err error) {
	e, err := Open(Options{Dir: dir, ReserveBytes: -1})
	if err != nil {
		return err
	}
	defer func() { // the files may have been created by root
		err = errors.Join(err, e.Close(context.WithoutCancel(ctx)), chownAll(dir, dir))
	}()
	return edit(e.Catalog())
}

// PeekCatalog calls read with the catalog of the store in dir, unless that cannot be opened. It takes no lock, so that
// a broker may be running, and it may miss that broker's latest changes.
func PeekCatalog(dir string, read func(*catalogdb.Table)) {
	db, err := pebble.Open(dir, &pebble.Options{
		FS: unlocked{SystemFS()}, ReadOnly: true, ErrorIfNotExists: true, Logger: discardLog{}, DisableConsistencyCheck: true,
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // reads return an error, too
	})
	if err != nil {
		return
	}
	defer db.Close()
	table := catalogdb.New(db)
	defer table.Close()
	read(table)
}

type unlocked struct{ FS }

func (unlocked) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
