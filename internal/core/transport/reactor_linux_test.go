package transport

import (
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestInherited checks that accepted connections have the options set on the listening socket.
func TestInherited(t *testing.T) {
	opened := make(chan *Conn, 1)
	_, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, "tcp", Options{Driver: "reactor", SndBuf: 100_000})
	send(t, dial(t, ln), frame(1, 4))
	fd := int(wait.Receive(t, "Open", opened).fd)
	for _, x := range []struct {
		name          string
		level, option int
		want          int
	}{
		{"TCP_NODELAY", unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
		{"SO_SNDBUF", unix.SOL_SOCKET, unix.SO_SNDBUF, 200_000}, // Linux doubles the value
	} {
		if v, err := unix.GetsockoptInt(fd, x.level, x.option); v != x.want || err != nil {
			t.Errorf("%s is %d, %v, want %d", x.name, v, err, x.want)
		}
	}
	fl, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	if err != nil || fl&unix.O_NONBLOCK == 0 {
		t.Errorf("flags %x, %v", fl, err)
	}
}

// TestEarlyClient checks the options of a client that connected before the server got its socket, as with socket
// activation. It inherits nothing.
func TestEarlyClient(t *testing.T) {
	t.Parallel()
	early, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nc, err := net.Dial("tcp", early.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	opened := make(chan *Conn, 1)
	s, _ := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, "tcp", Options{Driver: "reactor"})
	if _, err := s.Listen("tcp://"+early.Addr().String(), ListenOptions{Open: early}); err != nil {
		t.Fatal(err)
	}
	send(t, nc, frame(1, 4))
	fd := int(wait.Receive(t, "Open", opened).fd)
	if v, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY); v != 1 || err != nil {
		t.Errorf("TCP_NODELAY is %d, %v", v, err)
	}
}

// TCP finds a dead peer that has no keep alive. It leaves the others alone, because they may sleep for theirs.
func TestProbes(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for keep, want := range map[time.Duration]time.Duration{0: 5 * time.Minute, time.Hour: 0} {
			opened := make(chan *Conn, 1)
			_, ln := serve(t, &echo{keep: keep, open: func(_ *Turn, c *Conn) { opened <- c }}, "tcp", Options{Driver: driver})
			send(t, dial(t, ln), frame(1, 4))
			c := wait.Receive(t, "Open", opened)
			fd := int(c.fd)
			if c.x != nil && c.x.g != nil {
				fd = fileOf(c.x.g.nc)
			}
			get := func(option int) int {
				v, _ := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, option)
				return v
			}
			on, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE)
			got := time.Duration(on*(get(unix.TCP_KEEPIDLE)+get(unix.TCP_KEEPINTVL)*get(unix.TCP_KEEPCNT))) * time.Second
			if got != want || err != nil {
				t.Errorf("with the keep alive %v, TCP gives up after %v (%v), want %v", keep, got, err, want)
			}
		}
	})
}

// hooked is a reactor that calls a function before each write.
type hooked struct {
	*reactor
	before func(t *Turn, c *Conn) error // an error becomes the result of the write
}

func (d *hooked) write(t *Turn, c *Conn, bufs [][]byte) (int, error) {
	if err := d.before(t, c); err != nil {
		return 0, err
	}
	return d.reactor.write(t, c, bufs)
}

// interfere returns an option that sets before.
func interfere(before func(t *Turn, c *Conn) error) func(driver) driver {
	return func(d driver) driver { return &hooked{d.(*reactor), before} }
}

// TestRoomWhileWriting makes the socket writable after a write was refused, but before the writer has recorded that.
// The event arrives only once.
func TestRoomWhileWriting(t *testing.T) {
	var refusals atomic.Int64
	o := Options{Driver: "reactor", Loops: 1}
	o.wrap = interfere(func(t *Turn, c *Conn) error {
		if refusals.Add(1)%2 == 0 {
			return nil
		}
		c.onWritable(t)
		return syscall.EAGAIN
	})
	_, ln := serve(t, &echo{}, "tcp", o)
	nc := dial(t, ln)
	for i := range 50 {
		send(t, nc, frame(i, 100))
		expect(t, nc, frame(i, 100))
	}
}

// TestLastOneOutCloses lets the owner release a connection while another goroutine is inside of a write. The descriptor
// must stay open until that returns.
func TestLastOneOutCloses(t *testing.T) {
	opened := make(chan *Conn, 1)
	inside := make(chan int, 1)
	var blocked atomic.Bool
	var s *Server
	o := Options{Driver: "reactor", Loops: 1, Linger: time.Millisecond}
	o.wrap = interfere(func(turn *Turn, c *Conn) error {
		if turn.l != nil || !blocked.CompareAndSwap(false, true) {
			return nil
		}
		c.Close(nil)
		wait.Until(t, "the connection is gone", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.gone
		})
		// Whoever takes the lowest free descriptor now must not get this one.
		fd, err := syscall.Dup(0)
		if err != nil {
			t.Error(err)
		}
		_ = syscall.Close(fd)
		inside <- fd
		return nil
	})
	s, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, "tcp", o)
	send(t, dial(t, ln), []byte{1})
	c := wait.Receive(t, "Open", opened)
	turn := s.Borrow()
	c.Append(turn, []byte("x"))
	s.Return(turn)
	if fd := wait.Receive(t, "write", inside); fd == int(c.fd) {
		t.Error("the descriptor was closed under a write")
	}
	wait.Until(t, "no socket is left", func() bool { return s.Stats().Sockets == 0 })
}

// TestStaleEvent checks that an event for an earlier connection in the same slot is ignored.
func TestStaleEvent(t *testing.T) {
	h := &echo{}
	h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
		s := t.l.ep.slots[c.slot]
		if s.c != c {
			h.fault("not in its slot")
		}
		if len(b) == 1 {
			return 1, nil
		}
		t.s.drv.(*reactor).handle(t, t.l.ep, &unix.EpollEvent{Events: unix.EPOLLRDHUP, Fd: int32(c.slot), Pad: int32(s.gen - 1)})
		if c.hup {
			h.fault("took another's event")
		}
		t.s.drv.(*reactor).handle(t, t.l.ep, &unix.EpollEvent{Events: unix.EPOLLRDHUP, Fd: int32(c.slot + 1)})
		c.Append(t, b)
		if s.gen != 1 {
			h.fault("a slot that was used again has its old generation")
		}
		return len(b), nil
	}
	s, ln := serve(t, h, "tcp", Options{Driver: "reactor", Loops: 1})
	a := dial(t, ln)
	b := dial(t, ln)
	send(t, a, []byte("1"))
	send(t, b, []byte("1"))
	wait.Until(t, "two connections", func() bool { return s.Stats().Open == 2 })
	_ = a.Close()
	wait.Until(t, "one socket", func() bool { return s.Stats().Sockets == 1 })
	a = dial(t, ln)
	send(t, a, []byte("22"))
	expect(t, a, []byte("22"))
}
