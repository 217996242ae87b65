package transport

import (
	"bytes"
	"net"
	"testing"
	"unsafe"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestTrim checks that the input buffers of a tls.Conn are found.
func TestTrim(t *testing.T) {
	if n := len(inputBuffers()); n != 2 {
		t.Errorf("%d of 2 buffers found in a tls.Conn: idle connections are twice as large", n)
	}
}

// awaitTrims waits until each loop reports that none of its connections keeps its input buffers.
func awaitTrims(t *testing.T, s *Server) {
	t.Helper()
	for _, l := range s.loops {
		wait.Until(t, "the loop has room for all connections again", func() bool { return l.untrimmed.Load() == 0 })
	}
}

// trimmedServer is a TLS server with one loop and one client.
type trimmedServer struct {
	t      *testing.T
	loop   *loop
	client net.Conn
	conn   *Conn
	sizes  chan int
}

func newTrimmedServer(t *testing.T, driver string) *trimmedServer {
	opened := make(chan *Conn, 1)
	x := &trimmedServer{t: t, sizes: make(chan int, 1)}
	h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }}
	h.woken = func(_ *Turn, c *Conn) error {
		size := 0
		for _, at := range inputBuffers() {
			size += (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(c.tls().tc), at)).Cap()
		}
		x.sizes <- size
		return nil
	}
	s, ln := serve(t, h, "tls", Options{Driver: driver, Loops: 1})
	x.loop = s.loops[0]
	x.client = dial(t, ln)
	x.exchange(100) // a larger message has several records, whose reads can make the connection busy
	x.conn = wait.Receive(t, "the connection", opened)
	return x
}

func (x *trimmedServer) exchange(size int) {
	send(x.t, x.client, frame(1, size))
	expect(x.t, x.client, frame(1, size))
}

// keepsBuffers asks the owner whether the connection has input buffers.
func (x *trimmedServer) keepsBuffers() bool {
	x.conn.Wake()
	return wait.Receive(x.t, "the size of the buffers", x.sizes) > 0
}

func (x *trimmedServer) makeBusy() {
	wait.Until(x.t, "a busy connection keeps its buffers", func() bool {
		for range busyReads {
			x.exchange(5000)
		}
		return x.keepsBuffers()
	})
}

func TestOnlyBusyConnectionsKeepTheirBuffers(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		x := newTrimmedServer(t, driver)
		if x.keepsBuffers() {
			t.Error("a connection keeps its buffers after its first message")
		}
		x.makeBusy()
		wait.Until(t, "an idle connection frees its buffers", func() bool { return !x.keepsBuffers() })
		awaitTrims(t, x.loop.s)
	})
}

func TestEndedConnectionLeavesRoomForBuffers(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		x := newTrimmedServer(t, driver)
		x.makeBusy()
		_ = x.client.Close()
		awaitTrims(t, x.loop.s)
	})
}

func TestLoopLimitsTheKeptBuffers(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		x := newTrimmedServer(t, driver)
		x.loop.untrimmed.Store(maxUntrimmed)
		for range 10 * busyReads {
			x.exchange(5000)
			if x.keepsBuffers() {
				t.Fatal("a connection keeps its buffers although the loop has no room")
			}
		}
		x.loop.untrimmed.Store(maxUntrimmed - 1)
		x.makeBusy()
	})
}
