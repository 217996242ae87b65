package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// databaseFormat is the format of Pebble's files. It is fixed, and not pebble.FormatNewest, so that an upgrade of
// Pebble does not change the files: a store cannot go back to an older format, and older releases of myelin cannot open
// a newer one. To raise it, first publish a release whose Pebble can read the new format. Raise it in the release after
// that, so that users can still go back by one release. TestDatabaseFormat checks the number.
const databaseFormat = pebble.FormatValueSeparation

// FormatError is returned for a directory whose records or database files have an unknown format.
type FormatError struct {
	Version int // the version of the directory; -1 means that it has none, but contains data
	// Database is the format of the database files if that is unknown. Version is not set then.
	Database int
}

// Error implements error.
func (e *FormatError) Error() string {
	switch {
	case e.Database != 0:
		return fmt.Sprintf("%s version of myelin wrote it: its database has format version %d, and this program knows versions %d to %d",
			e.author(), e.Database, pebble.FormatMinSupported, pebble.FormatNewest)
	case e.Version < 0:
		return "it holds data without a format version, so this program did not make it"
	}
	return fmt.Sprintf("it has format version %d, and this program knows versions %d to %d", e.Version, oldestFormat, format)
}

// author returns "a newer" or "an older", depending on which version of myelin wrote the directory.
func (e *FormatError) author() string {
	if e.Version > format || e.Database > int(pebble.FormatNewest) {
		return "a newer"
	}
	return "an older"
}

// Hint suggests what to do.
func (e *FormatError) Hint() string {
	if e.Version < 0 {
		return "name another directory with --data"
	}
	return e.author() + " myelin wrote it: run that one, or name another directory with --data"
}

// checkFormat returns the format of the records, or an error if it is unknown. An empty database has format 0.
func checkFormat(db *pebble.DB) (found int, err error) {
	switch v, err := getRecord(db, keyFormat); {
	case errors.Is(err, pebble.ErrNotFound):
	case err != nil:
		return 0, fmt.Errorf("read format version: %w", err)
	case len(v) != 1:
		return 0, fmt.Errorf("format version: %w", errShort)
	case v[0] < oldestFormat || v[0] > format:
		return 0, &FormatError{Version: int(v[0])}
	default:
		return int(v[0]), nil
	}
	it, err := db.NewIter(nil)
	if err != nil {
		return 0, err
	}
	if it.First() {
		return 0, errors.Join(&FormatError{Version: -1}, it.Close())
	}
	return 0, cmp.Or(it.Error(), it.Close())
}

// checkDatabase returns an error if this version of Pebble cannot read the files. Pebble itself would report that as
// damage.
func checkDatabase(dir string, in FS) error {
	text, err := atomicfs.ReadMarker(in, dir, "format-version")
	if err != nil {
		return fmt.Errorf("read format version of the database: %w", err)
	}
	if text == "" {
		return nil // no database
	}
	version, err := strconv.Atoi(text)
	if err != nil {
		return &DamageError{File: in.PathJoin(dir, "marker.format-version"), Offset: -1, What: "it names no version: " + text}
	}
	if version > int(pebble.FormatNewest) || version < int(pebble.FormatMinSupported) {
		return &FormatError{Database: version}
	}
	return nil
}

// restoringName is a file in a directory to which Restore is writing. The store there is incomplete.
const restoringName = "RESTORING"

// ErrRestoring is returned for a directory in which Restore was interrupted.
var ErrRestoring = errors.New("`myelin store restore` or `import` did not finish writing it")

// ClusterMark is a file in a directory whose broker has joined a cluster. The store there is outdated.
const ClusterMark = "CLUSTER.txt"

// ErrInCluster is returned for a data directory whose broker has joined a cluster.
var ErrInCluster = errors.New("it belongs to a node of a cluster")

// checkWhole returns an error if the store is outdated or incomplete.
func checkWhole(dir string, in FS) error {
	if exists(in, in.PathJoin(dir, ClusterMark)) {
		return ErrInCluster
	}
	_, err := in.Stat(in.PathJoin(dir, restoringName))
	switch {
	case err == nil:
		return ErrRestoring
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}
