//go:build unix

package follow

import (
	"os"
	"syscall"
)

// orphaned reports whether a file has been unlinked, and so is reachable only through a mount.
func orphaned(fi os.FileInfo) bool {
	s, ok := fi.Sys().(*syscall.Stat_t)
	return ok && s.Nlink == 0
}
