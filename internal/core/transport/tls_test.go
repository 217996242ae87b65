package transport

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestTLSEnds checks that close_notify is sent last, and that the peer's close_notify ends the connection.
func TestTLSEnds(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		gone := make(chan error, 1)
		h := &echo{gone: func(_ *Conn, err error) { gone <- err }}
		h.feed = func(tt *Turn, c *Conn, b []byte) (int, error) {
			c.Append(tt, bytes.Repeat(b, 100_000))
			return len(b), errors.New("that was all")
		}
		_, ln := serve(t, h, "tls", Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, []byte("ab"))
		got, err := io.ReadAll(nc) // io.EOF requires close_notify
		if err != nil || len(got) != 200_000 {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		if err := wait.Receive(t, "end", gone); err == nil || err.Error() != "that was all" {
			t.Errorf("gone with %v", err)
		}
		_, ln = serve(t, &echo{gone: func(_ *Conn, err error) { gone <- err }}, "tls", Options{Driver: driver})
		nc = dial(t, ln)
		send(t, nc, frame(1, 50))
		expect(t, nc, frame(1, 50))
		if err := nc.(*tls.Conn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if err := wait.Receive(t, "end", gone); err != io.EOF {
			t.Errorf("gone with %v", err)
		}
		if _, err := nc.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read: %v", err)
		}
	})
}

// TestTLSAtOnce checks that data sent directly after the handshake is not lost, even if there is much of it and the
// peer has closed the connection.
func TestTLSAtOnce(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for _, n := range []int{10, 8 << 20} {
			got := make(chan int, 1)
			gone := make(chan error, 1)
			h := &echo{gone: func(_ *Conn, err error) { gone <- err }}
			h.feed = func(_ *Turn, _ *Conn, b []byte) (int, error) {
				if m := message(b); m > 0 {
					got <- m
					return m, nil
				}
				return 0, nil
			}
			_, ln := serve(t, h, "tls", Options{Driver: driver})
			raw, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			held := &holding{Conn: raw}
			nc := clientTLS(held)
			if err := nc.Handshake(); err != nil { // its last flight is held back
				t.Fatal(err)
			}
			send(t, nc, frame(1, n))
			_ = nc.CloseWrite()
			if _, err := raw.Write(held.last); err != nil {
				t.Fatal(err)
			}
			_ = raw.(*net.TCPConn).CloseWrite()
			if m := wait.Receive(t, "message", got); m != n {
				t.Errorf("%d bytes, want %d", m, n)
			}
			if err := wait.Receive(t, "end", gone); err != io.EOF {
				t.Errorf("gone with %v", err)
			}
			_ = raw.Close()
		}
	})
}

// SetWriteDeadline does nothing, because a closed tls.Conn would prevent writes to its socket.
func (h *holding) SetWriteDeadline(time.Time) error { return nil }

// holding holds back everything written after the first flight.
type holding struct {
	net.Conn
	n    int
	last []byte
}

func (h *holding) Write(p []byte) (int, error) {
	h.n++
	if h.n == 1 {
		return h.Conn.Write(p)
	}
	h.last = append(h.last, p...)
	return len(p), nil
}

// TestTLSOnlyRSA checks that the error says what clients need that support only cipher suites for RSA.
func TestTLSOnlyRSA(t *testing.T) {
	refused := make(chan error, 10)
	_, ln := serve(t, &echo{refused: func(why error) { refused <- why }}, "tls", Options{})
	for suite, want := range map[uint16]string{
		tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256:   "use an RSA certificate",
		tls.TLS_RSA_WITH_AES_128_CBC_SHA:            "use an RSA certificate and set tls.rsa_key_exchange",
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: "allows those of old devices",
	} {
		old := clientConfig().Clone()
		old.MaxVersion = tls.VersionTLS12
		old.CipherSuites = []uint16{suite}
		if c, err := tls.Dial("tcp", ln.Addr().String(), old); err == nil {
			_ = c.Close()
			t.Fatal("it was let in")
		}
		if err := wait.Receive(t, "refusal", refused); !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %q, want it to end with %q", tls.CipherSuiteName(suite), err, want)
		}
	}
}

// TestTLSRefused checks that a failed or blocked handshake is reported with its reason and does not affect others.
func TestTLSRefused(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		wait.InTime(t, 600*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
			refused := make(chan error, 10)
			s, ln := serve(t, &echo{refused: func(why error) { refused <- why }}, "tls", Options{Driver: driver,
				ConnectTimeout: limit, MaxHandshakes: 2})
			plain := func(b string) net.Conn {
				nc, err := net.Dial("tcp", ln.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = nc.Close() })
				send(t, nc, []byte(b))
				return nc
			}
			t.Begin()
			plain("\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00") // MQTT without TLS
			if err := wait.Receive(t, "refusal", refused); !strings.HasPrefix(err.Error(), "tls handshake: ") {
				t.Fatalf("got %v, want an error of the handshake", err)
			}
			t.End()
			wait.Until(t, "the end of the handshakes", func() bool { return s.handshaking() == 0 })
			plain("\x16\x03\x01")
			plain("\x16")
			for range 2 {
				if err := wait.Receive(t, "refusal", refused); cause.KindOf(err) != cause.SlowHandshake {
					t.Errorf("got %v, want a slow handshake", err)
				}
			}
			t.Begin()
			plain("\x16\x03\x01").Close()
			if err := wait.Receive(t, "refusal", refused); cause.KindOf(err) != cause.LeftInHandshake {
				t.Fatalf("got %v, want the error of a closed connection", err)
			}
			t.End()
			wait.Until(t, "the end of the handshakes", func() bool { return s.handshaking() == 0 })
			t.Begin()
			nc := dial(t, ln)
			send(t, nc, frame(1, 50))
			expect(t, nc, frame(1, 50))
			t.End()
			if st := s.Stats(); st.RefusedTLS != 2 || st.RefusedTimeout != 2 {
				t.Errorf("got %+v, want RefusedTLS 2 and RefusedTimeout 2", st)
			}
		})
	})
}

// TestTLSState checks that the handler can read version and names in Open.
func TestTLSState(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		states := make(chan *tls.ConnectionState, 1)
		_, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { states <- c.TLS() }}, "tls", Options{Driver: driver})
		send(t, dial(t, ln), frame(1, 50))
		if s := wait.Receive(t, "connection", states); s == nil || !s.HandshakeComplete || s.ServerName != "localhost" ||
			s.Version != tls.VersionTLS13 {
			t.Errorf("got %+v, want a complete TLS 1.3 handshake for localhost", s)
		}
		_, ln = serve(t, &echo{open: func(_ *Turn, c *Conn) { states <- c.TLS() }}, "tcp", Options{Driver: driver})
		send(t, dial(t, ln), frame(1, 50))
		if s := wait.Receive(t, "connection", states); s != nil {
			t.Errorf("got TLS state %+v for plain TCP, want nil", s)
		}
	})
}

// TestTLSPaused pauses the input while ciphertext is left. The handler must get everything after it resumes.
func TestTLSPaused(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := &echo{}
		n := 0
		h.feed = func(tt *Turn, c *Conn, b []byte) (used int, err error) {
			for {
				m := message(b[used:])
				if m == 0 {
					return used, nil
				}
				n++
				if n%3 != 0 {
					c.Wake()
					return used, ErrPaused
				}
				c.Append(tt, b[used:used+m])
				used += m
			}
		}
		h.woken = func(tt *Turn, c *Conn) error { c.Resume(tt); return nil }
		_, ln := serve(t, h, "tls", Options{Driver: driver})
		nc := dial(t, ln)
		var all []byte
		for i := range 300 {
			all = append(all, frame(i, 4+i*13%9000)...)
		}
		go nc.Write(all)
		expect(t, nc, all)
	})
}

// TestTLSMemory limits the memory of an idle TLS connection, also after a record of 16 KB in each direction.
func TestTLSMemory(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	conns := max(50, need.Sample(200))
	s, ln := serve(t, &echo{}, "tls", Options{Driver: bestDriver})
	heap := func() uint64 {
		awaitTrims(t, s) // after a large message, a connection may keep its buffers for trimDelay
		var m runtime.MemStats
		for range 3 {
			runtime.GC()
		}
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	var sockets []net.Conn
	open := func() {
		for range conns {
			raw, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = raw.Close() })
			nc := clientTLS(raw) // only the socket is kept
			send(t, nc, frame(1, 16<<10))
			expect(t, nc, frame(1, 16<<10))
			sockets = append(sockets, raw)
		}
	}
	open()
	before := heap()
	open()
	each := int(heap()-before) / conns
	t.Logf("%d bytes of heap for a connection, with the client's socket", each)
	if each > 6500 {
		t.Errorf("%d bytes for a connection, want at most 6500", each)
	}
	runtime.KeepAlive(sockets)
}
