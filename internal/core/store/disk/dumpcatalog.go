package disk

import (
	"cmp"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
)

// CatalogLine is a row of the catalog in a dump. It may contain secrets.
type CatalogLine struct {
	Type        string `json:"type"` // "catalog"
	Kind        string `json:"kind"` // "record", "audit", or "version" for the number of the last change
	Key         string `json:"key,omitempty"`
	KeyBase64   []byte `json:"key_base64,omitempty"` // if it is not valid UTF-8
	Version     uint64 `json:"version"`
	Value       string `json:"value,omitempty"`
	ValueBase64 []byte `json:"value_base64,omitempty"` // if it is not valid UTF-8
}

var catalogKinds = map[catalogdb.Kind]string{
	catalogdb.KindRecord: "record", catalogdb.KindAudit: "audit", catalogdb.KindVersion: "version",
}

// catalog yields a row of the catalog.
func (d *dumper) catalog(key, val []byte) error {
	l, err := NewCatalogLine(key, val)
	if err != nil {
		return err
	}
	return d.emit(l)
}

// NewCatalogLine returns the line for a row of package catalogdb.
func NewCatalogLine(key, val []byte) (*CatalogLine, error) {
	r, err := catalogdb.ParseRow(key, val)
	if err != nil {
		return nil, err
	}
	l := &CatalogLine{Type: "catalog", Kind: catalogKinds[r.Kind], Version: r.Version}
	l.Key, l.KeyBase64 = textOrBytes(r.Key)
	l.Value, l.ValueBase64 = textOrBytes(string(r.Value))
	return l, nil
}

func textOrBytes(s string) (string, []byte) {
	if utf8.ValidString(s) {
		return s, nil
	}
	return "", []byte(s)
}

func (l *CatalogLine) row() (r catalogdb.Row, err error) {
	r.Record = store.Record{Key: l.Key + string(l.KeyBase64), Value: append([]byte(l.Value), l.ValueBase64...), Version: l.Version}
	for kind, name := range catalogKinds {
		if name == l.Kind {
			r.Kind = kind
		}
	}
	twoKeys := l.Key != "" && l.KeyBase64 != nil
	twoValues := l.Value != "" && l.ValueBase64 != nil
	if !r.Valid() || twoKeys || twoValues {
		return r, errors.New("a line of the catalog needs a version, and the kind record with one key and one value, " +
			"audit with one value, or version with neither")
	}
	return r, nil
}

// restoredCatalog collects the rows of a dump.
type restoredCatalog struct {
	rows pebble.Batch // that the engine has not got yet
	keys map[string]bool
	last uint64 // the highest version so far
}

// catalogPortion is how many bytes of catalog rows a restore collects before it writes them to the engine.
const catalogPortion = 1 << 20

func (r *restorer) catalogRow(l *CatalogLine) error {
	c := &r.catalog
	row, err := l.row()
	switch {
	case err != nil:
		return err
	case r.e.o.after != nil:
		return errors.New("a catalog cannot be added to an existing store")
	case c.keys[row.Key]:
		return fmt.Errorf("the catalog has the record %q already", row.Key)
	case row.Kind == catalogdb.KindRecord:
		c.keys[row.Key] = true
		r.n.Records++
	}
	c.last = max(c.last, row.Version)
	if err := row.Write(&c.rows); err != nil || c.rows.Len() < catalogPortion {
		return err
	}
	return r.storeCatalog()
}

// storeCatalog writes the collected rows, along with the highest version seen so far. So later changes get higher
// versions even if the dump lacks its version line.
func (r *restorer) storeCatalog() error {
	c := &r.catalog
	if c.rows.Empty() {
		return nil
	}
	defer c.rows.Reset()
	last := catalogdb.Row{Kind: catalogdb.KindVersion, Record: store.Record{Version: c.last}}
	if err := cmp.Or(last.Write(&c.rows), r.pending.wait(pendingBytes)); err != nil {
		return err
	}
	n := uint64(c.rows.Len())
	r.pending.begin(n)
	err := r.e.writeCatalog(&c.rows, false, &r.pending, n)
	if err != nil {
		r.pending.Done(n, nil)
	}
	return err
}
