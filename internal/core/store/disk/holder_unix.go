//go:build unix && !aix

package disk

import (
	"io"
	"os"
	"syscall"
)

// holder returns the process that has locked a file, or 0 if there is none or it is unknown. It must not be called for
// a file that this process has locked, as that would release the lock.
func holder(file string) int {
	f, err := os.Open(file)
	if err != nil {
		return 0
	}
	defer f.Close() //nolint:errcheck // it was only read
	l := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &l); err != nil || l.Type == syscall.F_UNLCK {
		return 0
	}
	return int(l.Pid)
}

// shareLock locks an open file for reading.
func shareLock(file uintptr) error {
	return syscall.FcntlFlock(file, syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_RDLCK, Whence: io.SeekStart})
}
