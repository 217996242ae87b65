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

// Logs is the pattern for the names of the write-ahead logs. These and File make up a history.
const Logs = inboxName + "[0-9]*"

// Hold calls read while the database does not change, and the logs only grow. A copy of the files that read makes is a
// valid history. Append and queries do not wait for it.
func (s *Store) Hold(read func()) {
	s.folding.Lock()
	defer s.folding.Unlock()
	s.noting.Lock()
	defer s.noting.Unlock()
	read()
}

// Covered returns the hours for which the closed history in a folder has figures, and changes nothing. It is at least
// a minute, for the results in the logs, unless there is no history.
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
