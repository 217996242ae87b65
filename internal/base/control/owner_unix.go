//go:build unix

package control

import (
	"os"
	"syscall"
)

// MatchOwner gives a file or directory the owner of another one, if this user may do that. A broker could not use files
// that belong to root.
func MatchOwner(name, like string) {
	fi, err := os.Stat(like)
	if err != nil {
		return
	}
	if s, ok := fi.Sys().(*syscall.Stat_t); ok {
		_ = os.Lchown(name, int(s.Uid), int(s.Gid)) // only root is allowed to, and only root needs to
	}
}
