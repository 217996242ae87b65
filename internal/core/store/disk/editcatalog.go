package disk

import (
	"context"
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/store"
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
