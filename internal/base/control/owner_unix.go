//go:build unix

package control

import (
	"os"
	"syscall"
)

// MatchOwner gives the named file or directory the same owner as the second path, if the current user is allowed to.
// Otherwise a command run as root would leave files that the broker cannot use.
func MatchOwner(name, like string) {
	fi, err := os.Stat(like)
	if err != nil {
		return
	}
	if s, ok := fi.Sys().(*syscall.Stat_t); ok {
		_ = os.Lchown(name, int(s.Uid), int(s.Gid)) // only root is allowed to, and only root needs to
	}
}
