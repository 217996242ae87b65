package interop

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/myelin-mqtt/myelin/test/need"
)

// inSandbox runs f in a network namespace of its own, which has a loopback interface and nothing else. So each broker
// has the ports that its configuration names, and a listener on all addresses is reachable by the test only.
//
// Programs that f starts are in the namespace, and so are the connections that f makes in its own goroutine. f must not
// call t.FailNow.
func inSandbox(t *testing.T, f func() error) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // and no unlock: the thread, which has left the others' network, ends with the goroutine
		err := unshareNetwork()
		if err == nil {
			err = f()
		}
		done <- err
	}()
	err := <-done
	if errors.Is(err, errSandbox) {
		need.Lack(t, "a network namespace wants root: run the test as root, or with `unshare -r`")
	}
	if err != nil {
		t.Fatal(err)
	}
}

var errSandbox = errors.New("make a network namespace")

// unshareNetwork gives the calling thread a network of its own, with its loopback interface up.
func unshareNetwork() error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("%w: %w", errSandbox, err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing was written
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP)
	return os.NewSyscallError("ioctl", unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo))
}
