package store

import (
	"errors"
	"syscall"
)

// IsObstacle reports whether err says that a file cannot be used for a reason other than damage, such as its
// permissions, a full disk or a lack of file descriptors. Replacing the file would not help in that case.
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
