package transport

import (
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// lines counts log lines.
type lines struct{ n atomic.Int64 }

func (l *lines) Write(p []byte) (int, error) {
	l.n.Add(1)
	return len(p), nil
}

// dialWithLastDescriptor makes a connection that the listener cannot accept until restore is called.
func dialWithLastDescriptor(t *testing.T, ln *Listener) (nc net.Conn, restore func()) {
	t.Helper()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	restore = func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) }
	t.Cleanup(restore)
	d := net.Dialer{Control: func(string, string, syscall.RawConn) error { // the client has its descriptor now
		return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: old.Max})
	}}
	nc, err := d.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return nc, restore
}

// TestNoDescriptors makes accept fail because no descriptors are left. The listener must neither use the whole CPU nor
// give up nor flood the log.
func TestNoDescriptors(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		log := new(lines)
		s, ln := serve(t, &echo{}, "tcp", Options{Driver: driver, Logger: slog.New(slog.NewTextHandler(log, nil))})
		warm := dial(t, ln) // opens everything that is opened only once
		send(t, warm, frame(1, 4))
		expect(t, warm, frame(1, 4))
		nc, restore := dialWithLastDescriptor(t, ln)
		wait.Until(t, "errors of accept", func() bool { return s.Stats().AcceptErrors > 2 })
		if n := log.n.Load(); n != 1 {
			t.Errorf("the log has %d lines", n)
		}
		<-time.After(200 * time.Millisecond)
		if n := s.Stats().AcceptErrors; n > 10 {
			t.Errorf("%d attempts in 200 ms", n)
		}
		send(t, warm, frame(1, 4)) // the others continue
		expect(t, warm, frame(1, 4))
		restore()
		send(t, nc, frame(2, 4))
		_ = nc.SetDeadline(time.Now().Add(wait.Patience))
		expect(t, nc, frame(2, 4))
	})
}

// TestBackOffStartsAgain checks that a second shortage of descriptors begins with the shortest delay.
func TestBackOffStartsAgain(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		var so atomic.Pointer[socket]
		var shortest atomic.Int64
		count := func(_ []string, a slog.Attr) slog.Attr { // runs in the accept loop
			if a.Key == "retry" {
				so.Load().logged = time.Time{} // log the next failure, too
				if a.Value.Duration() == 10*time.Millisecond {
					shortest.Add(1)
				}
			}
			return a
		}
		log := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: count}))
		s, ln := serve(t, &echo{}, "tcp", Options{Driver: driver, Logger: log})
		so.Store(ln.bound[0])
		for round := range int64(2) {
			failed := s.Stats().AcceptErrors
			nc, restore := dialWithLastDescriptor(t, ln)
			wait.Until(t, "errors of accept", func() bool { return s.Stats().AcceptErrors > failed })
			restore()
			_ = nc.SetDeadline(time.Now().Add(wait.Patience))
			send(t, nc, frame(1, 4))
			expect(t, nc, frame(1, 4))
			if shortest.Load() <= round {
				t.Fatalf("shortage %d began with a longer delay", round+1)
			}
		}
	})
}
