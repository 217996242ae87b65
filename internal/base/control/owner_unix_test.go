//go:build unix

package control

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestGive checks that files that root creates in a broker's directory belong to the broker's user.
func TestGive(t *testing.T) {
	if os.Geteuid() != 0 {
		need.Lack(t, "only root gives files away")
	}
	dir := t.TempDir()
	if err := os.Chown(dir, 12345, 23456); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	MatchOwner(file, filepath.Join(dir, "not there"))
	MatchOwner(file, dir)
	fi, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if s := fi.Sys().(*syscall.Stat_t); s.Uid != 12345 || s.Gid != 23456 {
		t.Errorf("got owner %d:%d, want 12345:23456", s.Uid, s.Gid)
	}
}
