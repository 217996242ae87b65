package serve

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

// listenAsSystemd returns the environment for a daemon. hear waits for a notification with the first text, and checks
// that it has the others.
func listenAsSystemd(t *testing.T) (env []string, hear func(want ...string)) {
	path := filepath.Join(t.TempDir(), "notify")
	at, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { at.Close() })
	heard := make(chan string, 4096) // a sender blocks if the socket is not read
	go func() {
		b := make([]byte, 4096)
		for n, err := at.Read(b); err == nil; n, err = at.Read(b) {
			heard <- "\n" + string(b[:n])
		}
	}()
	return []string{"NOTIFY_SOCKET=" + path}, func(want ...string) {
		t.Helper()
		for late := time.After(time.Minute); ; {
			var text string
			select {
			case text = <-heard:
			case <-late:
				t.Fatalf("systemd was not told %q", want)
			}
			if !strings.Contains(text, "\n"+want[0]) {
				continue // the watchdog is fed in between
			}
			for _, w := range want {
				if !strings.Contains(text, "\n"+w) {
					t.Errorf("%q has no %s", text, w)
				}
			}
			return
		}
	}
}

// TestServeNotifiesSystemd checks the notifications of a run with a reload and a watchdog.
func TestServeNotifiesSystemd(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("systemd is Linux's")
	}
	t.Parallel() // no other daemon listens to the signal
	env, hear := listenAsSystemd(t)
	env = append(env, "WATCHDOG_USEC=3000000", fmt.Sprint("WATCHDOG_PID=", os.Getpid()))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log logged
	code := make(chan error, 1)
	go func() {
		code <- runAs(ctx, process(&log, env, daemon.HangUps()), "--listen", "tcp://127.0.0.1:0", "--durability", "memory")
	}()
	hear("READY=1", "STATUS=0 clients connected, 1 listeners")
	hear("WATCHDOG=1")
	me, _ := os.FindProcess(os.Getpid())
	if err := me.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	hear("RELOADING=1", "MONOTONIC_USEC=")
	hear("READY=1")
	stop()
	hear("STOPPING=1", "STATUS=Shutting down", "EXTEND_TIMEOUT_USEC=14000000")
	if c := <-code; c != nil {
		t.Errorf("the broker stopped with %v, want no error; log:\n%s", c, &log)
	}
}
