package catalogdb

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Prepare checks a change, and returns a copy whose edits are ordered by key.
func Prepare(c store.Change) (store.Change, error) {
	size := int64(len(c.Audit))
	for _, e := range c.Edits {
		size += int64(len(e.Key) + len(e.Value))
	}
	if size > store.MaxChange {
		return c, fmt.Errorf("the change has %d bytes, and the limit is %d", size, store.MaxChange)
	}
	c.Audit = slices.Clone(c.Audit)
	c.Edits = slices.Clone(c.Edits)
	slices.SortFunc(c.Edits, func(a, b store.Edit) int { return cmp.Compare(a.Key, b.Key) })
	for i := range c.Edits {
		switch e := &c.Edits[i]; {
		case e.Key == "":
			return c, errors.New("the change has an edit without a key")
		case i > 0 && e.Key == c.Edits[i-1].Key:
			return c, fmt.Errorf("the change edits %q twice", e.Key)
		case len(e.Value) == 0:
			e.Value = nil
		default:
			e.Value = slices.Clone(e.Value)
		}
	}
	return c, nil
}

// Stage adds the rows of the change c to the batch b, and returns the catalog's new version. c must come from Prepare.
// If a record does not have the version that c expects, the error is store.ErrStale. The caller must commit or discard
// the batch before staging another change.
func Stage(db pebble.Reader, b *pebble.Batch, c store.Change) (version uint64, err error) {
	r, err := readRows(db)
	if err != nil {
		return 0, err
	}
	stale := slices.IndexFunc(c.Edits, func(e store.Edit) bool { return r.find(KindRecord, e.Key).Version != e.Expect })
	version = r.find(KindVersion, "").Version + 1
	if err := r.close(); err != nil {
		return 0, err
	}
	if stale >= 0 {
		return 0, fmt.Errorf("%s: %w", c.Edits[stale].Key, store.ErrStale)
	}
	write := func(kind Kind, x store.Record) { err = cmp.Or(err, Row{kind, x}.Write(b)) }
	if version > store.MaxAudit {
		write(KindAudit, store.Record{Version: version - store.MaxAudit})
	}
	if len(c.Audit) > 0 {
		write(KindAudit, store.Record{Value: c.Audit, Version: version})
	}
	for _, e := range c.Edits {
		write(KindRecord, store.Record{Key: e.Key, Value: e.Value, Version: version})
	}
	write(KindVersion, store.Record{Version: version})
	return version, err
}
