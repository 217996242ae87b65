package disk

import (
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// engineFS returns the file system of the operating system, changed so that Pebble's logs sync faster. This saves a
// quarter of the time of a small commit.
//
// Pebble preallocates log space in large pieces without changing the file's size, so each sync must also write the new
// size. Here, preallocating extends the size too. The resulting zeros after the last record are harmless: Pebble treats
// them as the end of the log, just like stale data in a reused log.
func engineFS() FS { return sizedLogs{SystemFS()} }

// sizedLogs is a file system in which the size of logs grows piece by piece.
type sizedLogs struct{ vfs.FS }

// Unwrap implements vfs.FS.
func (l sizedLogs) Unwrap() vfs.FS { return l.FS }

// Create implements vfs.FS.
func (l sizedLogs) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return sizedLog{f}, nil
}

// sizedLog is an open log.
type sizedLog struct{ vfs.File }

// Preallocate implements vfs.File. If the file system does not support it, the log simply grows with each write.
func (f sizedLog) Preallocate(offset, length int64) error {
	return syscall.Fallocate(int(f.Fd()), 0, offset, length)
}
