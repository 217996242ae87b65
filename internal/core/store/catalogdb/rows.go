// Package catalogdb keeps a store.Catalog in a Pebble database, for the stores on disk and in a cluster. The store
// decides when a change is written, and when it is durable. Start with Prepare, then with Table.
package catalogdb

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Prefix is the byte with which every database key of the catalog begins.
const Prefix = 'c'

// Kind says what a row holds. It is stored as the second byte of the row's database key.
type Kind byte

// The kinds of rows.
const (
	KindAudit   Kind = 'a' // key: + version, 8 bytes; value: the entry
	KindRecord  Kind = 'r' // key: + the record's key; value: its version as a varint, then its value
	KindVersion Kind = 'v' // value: the version of the last change, as a varint
)

// Row is a decoded database row of the catalog. Key is empty unless the kind is KindRecord. Value is empty if the kind
// is KindVersion.
type Row struct {
	Kind Kind
	store.Record
}

func (r Row) key() []byte {
	k := append(make([]byte, 0, 10+len(r.Key)), Prefix, byte(r.Kind))
	if r.Kind == KindAudit {
		return binary.BigEndian.AppendUint64(k, r.Version)
	}
	return append(k, r.Key...)
}

// Write adds the row to a batch. A record or an audit entry without a value is deleted.
func (r Row) Write(b *pebble.Batch) error {
	switch {
	case len(r.Value) == 0 && r.Kind != KindVersion:
		return b.Delete(r.key(), nil)
	case r.Kind == KindAudit:
		return b.Set(r.key(), r.Value, nil)
	}
	return b.Set(r.key(), append(binary.AppendUvarint(nil, r.Version), r.Value...), nil)
}

// ParseRow decodes a row from its database key and value. r.Value is not a copy; it shares memory with the input.
func ParseRow(key, value []byte) (r Row, err error) {
	if len(key) < 2 {
		return r, store.ErrDamaged
	}
	r.Kind = Kind(key[1])
	key = key[2:]
	if r.Kind == KindAudit && len(key) == 8 {
		r.Version = binary.BigEndian.Uint64(key)
		r.Value = value
	} else if version, n := binary.Uvarint(value); n > 0 {
		r.Record = store.Record{Key: string(key), Value: value[n:], Version: version}
	}
	if !r.Valid() {
		return Row{}, store.ErrDamaged
	}
	return r, nil
}

// Valid reports whether the row is well formed: its kind is known, it has a version, and its Key and Value fit its
// kind.
func (r Row) Valid() bool {
	known := r.Kind == KindAudit || r.Kind == KindRecord || r.Kind == KindVersion
	return known && r.Version > 0 && (r.Key != "") == (r.Kind == KindRecord) && (len(r.Value) == 0) == (r.Kind == KindVersion)
}

// rows reads a consistent view of the catalog. After an error it finds no more rows, and close returns the error.
type rows struct {
	it  *pebble.Iterator
	err error
}

func readRows(db pebble.Reader) (*rows, error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{Prefix}, UpperBound: []byte{Prefix + 1}})
	return &rows{it: it}, err
}

// current returns the row at the iterator's position. moved is the result of the iterator's last move. ok is false
// unless there is a row of the given kind. The row's Value is valid until the next move.
func (r *rows) current(moved bool, kind Kind) (row Row, ok bool) {
	if r.err = cmp.Or(r.err, r.it.Error()); !moved || r.err != nil {
		return row, false
	}
	value, err := r.it.ValueAndErr()
	if err == nil {
		row, err = ParseRow(r.it.Key(), value)
	}
	if err != nil {
		r.err = fmt.Errorf("row %q: %w", r.it.Key(), err)
	}
	return row, row.Kind == kind
}

// seek returns the first row of the given kind whose Key is at or after key.
func (r *rows) seek(kind Kind, key string) (Row, bool) {
	return r.current(r.it.SeekGE(Row{kind, store.Record{Key: key}}.key()), kind)
}

// first returns the first record whose key begins with prefix. Call next for the following records.
func (r *rows) first(prefix string) (store.Record, bool) {
	row, ok := r.seek(KindRecord, prefix)
	return row.Record, ok && strings.HasPrefix(row.Key, prefix)
}

func (r *rows) next(prefix string) (store.Record, bool) {
	row, ok := r.current(r.it.Next(), KindRecord)
	return row.Record, ok && strings.HasPrefix(row.Key, prefix)
}

// find returns the record in the row with the given kind and key. The Version is 0 if the row does not exist.
func (r *rows) find(kind Kind, key string) store.Record {
	if row, ok := r.seek(kind, key); ok && row.Key == key {
		return row.Record
	}
	return store.Record{Key: key}
}

// LastVersion returns the version of the last change, or 0.
func LastVersion(db pebble.Reader) (uint64, error) {
	r, err := readRows(db)
	if err != nil {
		return 0, err
	}
	version := r.find(KindVersion, "").Version
	return version, r.close()
}

// Describe says what the row with this key holds.
func Describe(key []byte) string {
	switch {
	case len(key) > 2 && Kind(key[1]) == KindRecord:
		return fmt.Sprintf("record %q of the catalog", key[2:])
	case len(key) == 10 && Kind(key[1]) == KindAudit:
		return fmt.Sprintf("audit entry %d", binary.BigEndian.Uint64(key[2:]))
	case len(key) == 2 && Kind(key[1]) == KindVersion:
		return "version of the catalog"
	}
	return fmt.Sprintf("row %x of the catalog", key)
}

func (r *rows) close() error {
	if err := errors.Join(r.err, r.it.Close()); err != nil {
		return fmt.Errorf("read the catalog: %w", err)
	}
	return nil
}
