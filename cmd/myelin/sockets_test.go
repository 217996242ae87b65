package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/need"
	ports "github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestSockets checks that the program serves on inherited sockets, finds them by address or name, and does not remove
// them. Systemd's tool opens them if it is installed.
func TestSockets(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("systemd is Linux's")
	}
	for how, start := range map[string]func(t *testing.T, at [3]string, args ...string) *exec.Cmd{
		"by hand": byHand, "systemd-socket-activate": bySystemd,
	} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			at := [3]string{free(t), free(t), filepath.Join(dir, "s")}
			conf := filepath.Join(dir, "myelin.yaml")
			text := fmt.Sprintf("listeners:\n  - {url: 'tcp://:1', systemd: mqtt}\n"+
				"  - {url: 'unix:///nowhere', systemd: local}\n  - tcp://%s\ndurability: memory\nhttp: {listen: off}\n"+
				"allow_unauthenticated: true\n", at[0])
			if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			c := start(t, at, "myelin", "serve", "--config", conf)
			var log bytes.Buffer
			c.Stdout = &log
			c.Stderr = &log
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
			defer cancel()
			for _, url := range []string{"tcp://" + at[0], "tcp://" + at[1], "unix://" + at[2]} {
				x, err := mqtt.Dial(ctx, url, mqtt.Options{RetryConnect: true})
				if err != nil {
					t.Errorf("%s: %v", url, err)
					continue
				}
				_ = x.Close()
			}
			_ = c.Process.Signal(syscall.SIGTERM)
			if err := c.Wait(); err != nil || t.Failed() {
				t.Errorf("%v\n%s", err, &log)
			}
			if _, err := os.Stat(at[2]); err != nil {
				t.Errorf("the socket was not the program's to remove: %v", err)
			}
		})
	}
}

func free(t *testing.T) string {
	t.Helper()
	a, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// socketNames are those of the three sockets; the first is found by its address.
const socketNames = "unknown:mqtt:local"

func byHand(t *testing.T, at [3]string, args ...string) *exec.Cmd {
	c := exec.Command("sh", append([]string{"-c", `LISTEN_PID=$$ exec "$@"`, "sh"}, args...)...)
	c.Env = append(os.Environ(), "LISTEN_FDS=3", "LISTEN_FDNAMES="+socketNames)
	for i, network := range []string{"tcp", "tcp", "unix"} {
		ln, err := net.Listen(network, at[i])
		if err != nil {
			t.Fatal(err)
		}
		if u, ok := ln.(*net.UnixListener); ok {
			u.SetUnlinkOnClose(false)
		}
		f, err := ln.(interface{ File() (*os.File, error) }).File()
		if err != nil {
			t.Fatal(err)
		}
		_ = ln.Close()
		t.Cleanup(func() { _ = f.Close() })
		c.ExtraFiles = append(c.ExtraFiles, f)
	}
	return c
}

func bySystemd(t *testing.T, at [3]string, args ...string) *exec.Cmd {
	tool := need.Program(t, "systemd-socket-activate")
	c := exec.Command(tool, "--fdname="+socketNames)
	for _, a := range at {
		c.Args = append(c.Args, "-l", a)
	}
	for _, e := range os.Environ() {
		name, _, _ := strings.Cut(e, "=")
		c.Args = append(c.Args, "-E", name)
	}
	c.Args = append(c.Args, args...)
	return c
}
