// Package intact detects damage and outside changes to files that have no checksums of their own. Start with Verify for
// small files, and with Bolt for databases.
package intact

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// The errors of Verify and VerifyPresence.
var (
	ErrMissing = errors.New("it is missing")
	ErrChanged = errors.New("it is damaged, an older copy, or was edited")
	// ErrNoNote means that no change was found, but the file's checksum could not be stored. The next call may
	// therefore miss a change or report a false change.
	ErrNoNote = errors.New("its checksum cannot be stored")
)

// Markers that a checksum file can hold in place of a checksum. They record only whether the checked file exists.
const (
	absent  = "absent\n"
	present = "present\n"
)

// noteOf returns the name of the hidden file that stores the checksum of the named file.
func noteOf(name string) string {
	return filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+".sum")
}

// Verify compares a file with the checksum stored by the last Verify or Renew, and then stores the current checksum.
// Each change is therefore reported once, and the first call reports nothing.
func Verify(name string) error { return compare(name, describe(name)) }

// VerifyPresence returns ErrMissing if the file has disappeared since the last call. Use it for files that change too
// often for a checksum.
func VerifyPresence(name string) error {
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return compare(name, absent)
	}
	return compare(name, present)
}

// Renew updates a file's stored checksum, and must be called after each change that the program makes to the file.
// Package atomicfile does so. Renew does nothing for a file that was never verified.
func Renew(name string) {
	if _, err := os.Stat(noteOf(name)); err == nil {
		_ = write(name, describe(name)) // the next Verify reports a note that is out of date
	}
}

func describe(name string) string {
	content, err := readable.File(name, readable.MaxList)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return absent
	case err != nil: // its reader reports that
		return present
	}
	return fmt.Sprintf("%x\n", sha256.Sum256(content))
}

func compare(name, now string) error {
	note, _ := readable.File(noteOf(name), 1<<10) // without one, nothing is known
	before := string(note)
	if before == now {
		return nil
	}
	err := write(name, now)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrNoNote, err)
	}
	switch {
	case before == "" || before == absent:
		return err
	case now == absent:
		return ErrMissing
	case before == present || now == present:
		return err
	}
	return ErrChanged
}

// write updates the checksum file in place, so that it keeps its owner. If that fails, the next Verify may miss a
// change or report a false change.
func write(name, note string) error {
	f, err := os.OpenFile(noteOf(name), os.O_WRONLY|os.O_CREATE, 0o600) // O_TRUNC would free and allocate a block
	if err != nil {
		return err
	}
	_, err = f.WriteString(note)
	return errors.Join(err, f.Truncate(int64(len(note))), f.Sync(), f.Close())
}
