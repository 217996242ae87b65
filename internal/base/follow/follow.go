// Package follow detects changes of a file by polling. It reports a change only after the file has stayed the same
// between two calls, so that a writer can finish. It starts no goroutine; callers poll File.Changed every few
// seconds.
package follow

import (
	"log/slog"
	"os"
	"slices"
)

// File is a watched file. It must not be used concurrently.
type File struct {
	Name string
	seen os.FileInfo // state when it was last read, nil if it did not exist
	next os.FileInfo // changed state at the last poll
	gone bool        // missing at the last poll
}

// Read records the current state. Call it before reading the file.
func (f *File) Read() {
	f.seen = stat(f.Name)
	f.next = nil
	f.gone = false
}

// Changed polls the file and reports whether to read it again. It also returns true if the file was missing at two
// consecutive polls, so that the caller notices the error.
func (f *File) Changed() bool {
	is := stat(f.Name)
	before := f.gone
	f.gone = is == nil
	switch {
	case same(is, f.seen):
		f.next = nil
		return false
	case is == nil:
		f.next = nil
		return before
	case !same(is, f.next):
		f.next = is
		return false
	}
	return true
}

// Differs reports whether the file has changed since it was last read, even if it is still being written.
func (f *File) Differs() bool { return !same(stat(f.Name), f.seen) }

// Open reports whether the mode of the file, when last read, allowed every user to read or write it.
func (f *File) Open() bool {
	return f.seen != nil && f.seen.Mode().Perm()&0o007 != 0 && f.seen.Mode().IsRegular()
}

// Loose reports whether the mode of the file, when last read, allowed every user to write it.
func (f *File) Loose() bool {
	return f.seen != nil && f.seen.Mode().Perm()&0o002 != 0 && f.seen.Mode().IsRegular()
}

// WarnIfStale logs a warning if the file is bind-mounted and had been replaced on the host when it was last read. Such
// a mount keeps showing the old content.
func (f *File) WarnIfStale(log *slog.Logger) {
	if f.seen != nil && orphaned(f.seen) {
		log.Warn("a mounted file was replaced outside of the container, and its old content stays in effect", "file", f.Name,
			"hint", "restart the container, and mount the folder instead of the file")
	}
}

// Files are watched files that are read together.
type Files []*File

// Add adds a file and records its current state. Call it before reading the file.
func (fs *Files) Add(name string) *File {
	f := &File{Name: name, seen: stat(name)}
	*fs = append(*fs, f)
	return f
}

// Changed polls every file, and reports whether to read them again.
func (fs Files) Changed() (changed bool) {
	for _, f := range fs {
		changed = f.Changed() || changed
	}
	return changed
}

// Differs reports whether any file has changed since it was last read.
func (fs Files) Differs() bool { return slices.ContainsFunc(fs, (*File).Differs) }

func stat(file string) os.FileInfo {
	fi, err := os.Stat(file)
	if err != nil {
		return nil
	}
	return fi
}

func same(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	if !os.SameFile(a, b) {
		return false
	}
	return a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && a.Mode() == b.Mode() && orphaned(a) == orphaned(b)
}
