//go:build unix

package follow

import (
	"os"
	"syscall"
)

// orphaned reports whether a file is in no folder any more, so that only a mount leads to it.
func orphaned(fi os.FileInfo) bool {
	s, ok := fi.Sys().(*syscall.Stat_t)
	return ok && s.Nlink == 0
}
