package transport

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// handshaking returns the number of running TLS handshakes.
func (s *Server) handshaking() int {
	s.handshakes.mu.Lock()
	defer s.handshakes.mu.Unlock()
	return s.handshakes.running
}

// hello returns the first data of a TLS client that sends nothing afterwards.
func hello(t *testing.T) []byte {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go clientTLS(theirs).Handshake() //nolint:errcheck // must not succeed
	b := make([]byte, 16<<10)
	n, err := ours.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	for n < 5 || n < 5+int(b[3])<<8+int(b[4]) {
		m, err := ours.Read(b[n:])
		if err != nil {
			t.Fatal(err)
		}
		n += m
	}
	return b[:n]
}

// crowd opens n connections that send only the given data.
func crowd(t *testing.T, ln *Listener, n int, what []byte) {
	for range n {
		nc, err := net.Dial(ln.Addr().Network(), ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		if len(what) > 0 {
			send(t, nc, what)
		}
	}
}

// admittingEcho admits connections that have sent a complete message.
func admittingEcho() *echo {
	return &echo{keep: -1, feed: func(t *Turn, c *Conn, b []byte) (int, error) {
		if message(b) > 0 {
			c.KeepAlive(t, 0)
		}
		return echoAll(t, c, b)
	}}
}

// TestCrowd opens many connections that send nothing, half a message or half a handshake. They must make room for
// others long before the connect timeout, and admitted connections must not be affected.
func TestCrowd(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, scheme string
		what         func(t *testing.T) []byte
		o            Options
	}{
		{"silent", "tcp", func(*testing.T) []byte { return nil }, Options{MaxConnecting: 8}},
		{"slow", "tcp", func(*testing.T) []byte { return frame(1, 100)[:50] }, Options{MaxConnecting: 8}},
		{"large", "tcp", func(*testing.T) []byte { return frame(1, 100_000)[:60_000] }, Options{MaxConnectingBytes: 200_000}},
		{"no upgrade", "ws", func(*testing.T) []byte { return []byte("GET /mqtt HTTP/1.1\r\n") }, Options{MaxConnecting: 8}},
		{"half a hello", "tls", func(t *testing.T) []byte { return hello(t)[:40] }, Options{MaxConnecting: 8}},
		{"hello", "tls", hello, Options{MaxHandshakes: 4}},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			eachDriver(t, func(t *testing.T, driver string) {
				t.Parallel()
				o := x.o
				o.Driver = driver
				o.ConnectTimeout = 3 * time.Second
				o.Linger = 10 * time.Millisecond
				s, ln := serve(t, admittingEcho(), x.scheme, o)
				before := dial(t, ln)
				send(t, before, frame(1, 40))
				expect(t, before, frame(1, 40))
				crowd(t, ln, 12, x.what(t))
				wait.Until(t, "the limit of handshakes", func() bool {
					c := s.ConnectLoad()
					return x.name != "hello" || (c.Handshakes >= c.MaxHandshakes && c.Connecting >= c.Handshakes && c.MaxConnecting > 0)
				})
				for i := range 3 {
					nc := dial(t, ln)
					send(t, nc, frame(i, 50))
					expect(t, nc, frame(i, 50))
				}
				send(t, before, frame(2, 40))
				expect(t, before, frame(2, 40))
				wait.Until(t, "a crowded listener", func() bool { return s.Stats().Crowded > 0 })
			})
		})
	}
}

// TestMaxSockets checks that new connections wait at the limit until another one ends. A silent one must end early
// then.
func TestMaxSockets(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		s, ln := serve(t, admittingEcho(), "tcp", Options{Driver: driver, MaxSockets: 3, ConnectTimeout: 5 * time.Second,
			Linger: 10 * time.Millisecond})
		var in []net.Conn
		enter := func() {
			nc := dial(t, ln)
			send(t, nc, frame(1, 40))
			expect(t, nc, frame(1, 40))
			in = append(in, nc)
		}
		enter()
		enter()
		dial(t, ln) // sends nothing
		wait.Until(t, "three sockets", func() bool { return s.Stats().Sockets == 3 })
		enter()
		if st := s.Stats(); st.Crowded != 1 || st.Sockets != 3 {
			t.Errorf("%d connections were ended early, %d are open", st.Crowded, st.Sockets)
		}
		next := dial(t, ln)
		send(t, next, frame(2, 40))
		_ = in[0].Close()
		expect(t, next, frame(2, 40))
		if st := s.Stats(); st.Sockets != 3 || st.RefusedLimit != 0 {
			t.Errorf("%d connections are open, %d were refused", st.Sockets, st.RefusedLimit)
		}
	})
}

// TestScarce checks that the descriptor of a new connection shows how many the process has in use.
func TestScarce(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		s, ln := serve(t, &echo{}, "tcp", Options{Driver: driver, ScarceFrom: UsedFiles() + 30})
		said := func() bool {
			nc := dial(t, ln)
			defer nc.Close()
			send(t, nc, frame(1, 4))
			expect(t, nc, frame(1, 4))
			return s.Scarce()
		}
		if said() {
			t.Error("it says that there are few descriptors left")
		}
		var files []*os.File
		for !said() { // other tests may have closed some meanwhile
			f, err := os.Open(os.DevNull)
			if err != nil || len(files) > 1000 {
				t.Fatalf("%d files are open, and it does not say that there are few descriptors left: %v", len(files), err)
			}
			files = append(files, f)
		}
		for _, f := range files {
			_ = f.Close()
		}
		if said() {
			t.Error("it still says that there are few descriptors left")
		}
	})
}

// TestPendingCounters checks that the counters return to zero, however connections end.
func TestPendingCounters(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, driver, scheme string) {
		s, ln := serve(t, admittingEcho(), scheme, Options{Driver: driver, Linger: 10 * time.Millisecond})
		nc := dial(t, ln)
		b := frame(1, 30_000)
		send(t, nc, b[:10_000])
		wait.Until(t, "the bytes are read", func() bool { return s.Stats().BytesIn >= 10_000 })
		send(t, nc, b[10_000:])
		expect(t, nc, b)
		crowd(t, ln, 2, nil)
		crowd(t, ln, 2, []byte{0x16, 3, 1, 8}) // the start of a ClientHello, or of a long message
		wait.Until(t, "five connections", func() bool { return s.Stats().Accepted == 5 })
		_ = s.Close(t.Context())
		if n, b := s.waiting.n.Load(), s.waiting.bytes.Load(); n != 0 || b != 0 {
			t.Errorf("%d connections, %d bytes are left", n, b)
		}
	})
}

// TestFilterConnecting checks the limit for connections of one address that are not admitted, and that admitted ones do
// not count.
func TestFilterConnecting(t *testing.T) {
	g := filterOf(Access{MaxConnectingPerAddr: 2})
	a := source(netip.MustParseAddr("192.0.2.1"))
	now := int64(time.Hour)
	for i, want := range []error{nil, nil, ErrTooManyOfAddress} {
		if err := g.try(a, now); err != want {
			t.Errorf("%d: %v, want %v", i, err, want)
		}
	}
	if err := g.try(netip.MustParseAddr("192.0.2.2"), now); err != nil {
		t.Error(err)
	}
	g.admitted(a)
	if err := g.try(a, now); err != nil {
		t.Error(err)
	}
	for range 2 {
		g.admitted(a)
	}
	for range 3 {
		g.leave(a)
	}
	if len(g.addrs) != 1 {
		t.Errorf("%d addresses are left, want that of the one that stays", len(g.addrs))
	}
}
