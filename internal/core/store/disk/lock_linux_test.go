package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// A broker that starts during a short `store dump` must not fail.
func TestLockWaitsForAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		other, err := os.Create(filepath.Join(dir, lockName))
		if err != nil {
			t.Fatal(err)
		}
		// A lock of this kind excludes the own process, too.
		if err := unix.FcntlFlock(other.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
			t.Fatal(err)
		}
		_, err = Lock(dir)
		if !errors.As(err, new(*InUseError)) {
			t.Fatalf("got %v, want that the directory is in use", err)
		}
		time.AfterFunc(time.Second, func() { _ = other.Close() })
		l, err := Lock(dir)
		if err != nil {
			t.Fatalf("got %v, want the lock after the other process", err)
		}
		_ = l.Close()
	})
}
