package store

import (
	"errors"
	"syscall"
)

// IsObstacle reports whether the system has refused the use of a file for a reason that is no damage of the file, such
// as its permissions, a full disk or a lack of descriptors. A new copy of the file would not help then.
func IsObstacle(err error) bool {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	switch errno {
	case syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE,
		syscall.ENOMEM, syscall.EAGAIN:
		return true
	}
	return false
}
