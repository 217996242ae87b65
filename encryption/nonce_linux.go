package encryption

import (
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
)

const (
	// reserved is how many message numbers a process takes from a shared series at once. Unused numbers are not
	// returned.
	reserved = 1024
	// tmpfs is the type of a file system in memory.
	tmpfs = 0x01021994
)

// sharedSeriesFile returns the name of the file in which the programs of this user share a series.
func sharedSeriesFile() string { return fmt.Sprint("/dev/shm/myelin-nonces-", os.Geteuid()) }

// reserveShared reserves a range of message numbers from the series in the named file. The file holds the sender (4
// bytes) and the next number (8 bytes). If it is missing or damaged, a new series begins. ok is false if the file
// cannot be used.
func reserveShared(name string) (s series, ok bool) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return s, false
	}
	defer f.Close() //nolint:errcheck // a write to memory has no delayed error
	fd := int(f.Fd())
	if !privateMemory(fd) || syscall.Flock(fd, syscall.LOCK_EX) != nil {
		return s, false
	}
	var b [12]byte
	_, err = f.ReadAt(b[:], 0)
	s = series{sender: binary.BigEndian.Uint32(b[:]), next: binary.BigEndian.Uint64(b[4:])}
	if err != nil || s.next > maxCounter-reserved {
		s = newSeries()
	}
	s.end = s.next + reserved
	binary.BigEndian.PutUint32(b[:], s.sender)
	binary.BigEndian.PutUint64(b[4:], s.end)
	_, err = f.WriteAt(b[:], 0)
	return s, err == nil
}

// privateMemory reports whether the open file fd is held in memory (tmpfs) and is accessible only to the current user.
// Such a file cannot be rolled back to an earlier state, which would repeat nonces.
func privateMemory(fd int) bool {
	var system syscall.Statfs_t
	if syscall.Fstatfs(fd, &system) != nil || system.Type != tmpfs {
		return false
	}
	var file syscall.Stat_t
	if syscall.Fstat(fd, &file) != nil {
		return false
	}
	return file.Mode == syscall.S_IFREG|0o600 && file.Nlink == 1 && file.Uid == uint32(os.Geteuid())
}
