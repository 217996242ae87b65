// Package statefile loads, extends and replaces the files in which a service keeps its state across restarts.
//
// # Format
//
// A state file is text with one JSON value on each line. It has no header and no checksums; its owner defines the
// values. Empty lines mean nothing. A missing file is like an empty one.
//
// An owner saves a change by appending lines, which supersede the earlier lines on the same subject. When too many
// lines are outdated, it compacts the file by replacing it. Some owners never append, and replace the file each time.
//
// # Crashes and full disks
//
// A replacement is written to a temporary copy, ".NAME.NUMBER", which is synced and then renamed. So the file is either
// old or new. A crash may leave the copy behind, and Load removes it.
//
// An append is synced too, but may be cut off anywhere, and leave a torn last line. There are two ways to deal with it:
//
//   - If each line stands alone, each appended batch starts with a line feed, which ends a torn line. Decode skips that
//     line, and reads on. See File.Append and EncodeBatch.
//   - If lines form sections, such as a head and its entries, the owner decodes them itself, and stops at the first
//     damage. It replaces the file after a start and after a failed append, so nothing follows a torn section. See
//     File.AppendSection.
package statefile

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
)

// File is a state file, which is open only during a call. Call Load before the first write. No two calls on one file
// may overlap.
type File struct {
	Name string // if it is "", Load finds nothing, and the owner must not write

	// Only Report needs these.
	Holds string // completes "cannot store", as in "the alarms"
	Log   *slog.Logger

	failed bool
}

// Load removes the temporary copies that a crash has left. It then calls read with the content, if the file exists.
func (f *File) Load(read func(io.Reader) error) error {
	if f.Name == "" {
		return nil
	}
	atomicfile.RemoveLeftovers(f.Name)
	return f.Read(read)
}

// Read is like Load, but leaves the copies. Load lists the folder, which is too slow for each of thousands of files.
func (f *File) Read(read func(io.Reader) error) error {
	from, err := os.Open(f.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // it was only read
	return read(from)
}

// Replace atomically gives the file the content that write produces. After an error, the old content stays.
func (f *File) Replace(write func(*os.File) error) error { return atomicfile.Replace(f.Name, write) }

// Append adds what write produces to the file, and creates the file if necessary.
func (f *File) Append(write func(*os.File) error) error { return f.extend(os.O_CREATE, write) }

// AppendSection is like Append, but fails if the file is missing, because a section needs those before it.
func (f *File) AppendSection(write func(*os.File) error) error { return f.extend(0, write) }

func (f *File) extend(flag int, write func(*os.File) error) error {
	to, err := os.OpenFile(f.Name, os.O_WRONLY|os.O_APPEND|flag, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(write(to), to.Sync(), to.Close())
}

// Report takes the result of a write that the owner will repeat if it has failed. It logs the first failure in a row.
func (f *File) Report(err error) {
	if err != nil && !f.failed {
		f.Log.Warn("cannot store "+f.Holds+"; trying again later", "file", f.Name, "err", err)
	}
	f.failed = err != nil
}

// Failed reports whether the last result that Report has taken was an error.
func (f *File) Failed() bool { return f.failed }
