package daemon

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

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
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
	env, hear := listenAsSystemd(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log logged
	code := make(chan error, 1)
	go func() {
		code <- run(ctx, &log, append(env, "WATCHDOG_USEC=3000000", fmt.Sprint("WATCHDOG_PID=", os.Getpid())),
			"--listen", "tcp://127.0.0.1:0", "--durability", "memory")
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
		t.Errorf("%v:\n%s", c, &log)
	}
}

// TestIsHealthy checks that the watchdog is not fed while an event loop is blocked.
func TestIsHealthy(t *testing.T) {
	t.Parallel()
	hold := make(chan bool)
	b, err := broker.New(broker.Options{
		Loops: 1, Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}},
		Events: broker.Events{Subscribed: func(*broker.Client, string, packet.QoS) { <-hold }},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() { over <- b.Serve(ctx) }()
	until := func(what string, want bool) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); isHealthy(b, time.Second) != want; <-time.After(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("it never %s", what)
			}
		}
	}
	for len(b.Addresses()) == 0 {
		<-time.After(time.Millisecond)
	}
	c, err := client.Dial(ctx, b.Addresses()[0], client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	until("turns", true)
	go c.Subscribe(ctx, func(*client.Received) {}, client.Filter("a", 0))
	until("starves", false)
	close(hold)
	until("turns again", true)
	c.Close()
	stop()
	if err := <-over; err != nil {
		t.Error(err)
	}
}

// TestSameAddress checks how sockets are matched to listeners.
func TestSameAddress(t *testing.T) {
	tcp := func(s string) net.Addr {
		a, err := net.ResolveTCPAddr("tcp", s)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	for _, x := range []struct {
		url  string
		at   net.Addr
		want bool
	}{
		{"tcp://:1883", tcp("[::]:1883"), true},
		{"tcp://0.0.0.0:1883", tcp("[::]:1883"), true},
		{"ws://127.0.0.1:1883/mqtt", tcp("127.0.0.1:1883"), true},
		{"tcp://:1883", tcp("127.0.0.1:1883"), false},
		{"tcp://:1884", tcp("[::]:1883"), false},
		{"unix:///run/m.sock", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, true},
		{"unix:///run/n.sock", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, false},
		{"tcp://:1883", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, false},
	} {
		if got := sameAddress(x.url, x.at); got != x.want {
			t.Errorf("%s and %s: %v", x.url, x.at, got)
		}
	}
}
