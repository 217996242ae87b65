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

// Hold runs the callback while changes to the database are blocked, so that the callback can make a consistent copy of
// the files. Append and queries are not blocked, so the write-ahead logs may grow meanwhile.
func (s *Store) Hold(read func()) {
	s.folding.Lock()
	defer s.folding.Unlock()
	s.noting.Lock()
	defer s.noting.Unlock()
	read()
}

// Covered returns the total of all hours for which the history in dir has statistics. It returns 0 if there is no
// history. A history without statistics counts as one minute, because its write-ahead logs may hold results. The
// history must be closed, and is not modified.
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
