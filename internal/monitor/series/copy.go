package series

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
)

// Logs is the glob pattern for the names of the write-ahead logs. A history consists of these logs and the database
// File.
const Logs = inboxName + "[0-9]*"

// Hold blocks changes to the database while it calls read, so that read can make a consistent copy of the files. The
// write-ahead logs may grow meanwhile. Append and queries are not blocked.
func (s *Store) Hold(read func()) {
	s.folding.Lock()
	defer s.folding.Unlock()
	s.noting.Lock()
	defer s.noting.Unlock()
	read()
}

// Covered returns how much time the history in dir has statistics for, in whole hours. The history must be closed, and
// is not modified. Covered returns 0 if there is no history, and otherwise at least a minute, because the write-ahead
// logs may hold results.
func Covered(dir string) (covered time.Duration, err error) {
	name := filepath.Join(dir, File)
	if info, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		return 0, nil
	}
	db, err := openDB(name, bbolt.Options{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		if hours := tx.Bucket(bucketHours); hours != nil {
			c := hours.Cursor()
			for k, _ := c.First(); len(k) >= 4 && binary.BigEndian.Uint32(k) < math.MaxUint32; covered += time.Hour {
				k, _ = c.Seek(slot{hour: binary.BigEndian.Uint32(k) + 1}.key())
			}
		}
		return nil
	})
	return max(covered, time.Minute), errors.Join(err, db.Close())
}
