package trends

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/base/intact"
)

// file keeps rows in a bbolt database. The keys of its only bucket are minutes since 1970, as 4 bytes. The file is
// created with the first row, so that a broker that runs for a moment needs none.
type file struct {
	name string    // "": the broker has no data directory
	db   *bbolt.DB // nil: there is no file yet
}

var bucketMinutes = []byte("minutes")

func (f *file) open() (err error) {
	if err := intact.Bolt(f.name); err != nil {
		return fmt.Errorf("open the broker's statistics: %w", err)
	}
	f.db, err = bbolt.Open(f.name, 0o600, &bbolt.Options{Timeout: time.Second, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return fmt.Errorf("open the broker's statistics in %s: %w", f.name, err)
	}
	return nil
}

func key(minute int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(minute)) }

// add stores encoded rows, keyed by minute, and deletes old rows. The parameter before is the oldest minute to keep.
func (f *file) add(rows map[int][]byte, before int) error {
	if len(rows) == 0 {
		return nil
	}
	if f.db == nil {
		if err := f.open(); err != nil {
			return err
		}
	}
	err := f.db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketMinutes)
		if err != nil {
			return err
		}
		for minute, r := range rows {
			if err := b.Put(key(minute), r); err != nil {
				return err
			}
		}
		old := [][]byte(nil)
		c := b.Cursor()
		for k, _ := c.First(); k != nil && string(k) < string(key(before)); k, _ = c.Next() {
			old = append(old, k)
		}
		for _, k := range old {
			if err := b.Delete(k); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store the broker's statistics: %w", err)
	}
	return nil
}

func (f *file) read(from, to int, each func(int, Row)) error {
	if f.db == nil {
		return nil
	}
	return f.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucketMinutes)
		if b == nil {
			return nil
		}
		c := b.Cursor()
		for k, v := c.Seek(key(from)); k != nil && string(k) < string(key(to)); k, v = c.Next() {
			each(int(binary.BigEndian.Uint32(k)), decode(v))
		}
		return nil
	})
}

func (f *file) close() error {
	if f.db == nil {
		return nil
	}
	return f.db.Close()
}

// encode writes each value x as a varint of 100*x + 1, rounded. 0 stands for a value that was not measured.
func encode(r Row) []byte {
	b := make([]byte, 0, 2*Values)
	for _, x := range r {
		if math.IsNaN(x) {
			b = append(b, 0)
			continue
		}
		b = binary.AppendUvarint(b, uint64(math.Round(min(max(x, 0), 1e15)*100))+1)
	}
	return b
}

// decode parses an encoded row. It ignores extra values from a later version, and treats values that an earlier version
// did not write as not measured.
func decode(b []byte) Row {
	r := unmeasured()
	for i := range r {
		x, n := binary.Uvarint(b)
		if n <= 0 {
			break
		}
		if x > 0 {
			r[i] = float64(x-1) / 100
		}
		b = b[n:]
	}
	return r
}
