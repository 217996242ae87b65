//go:build unix && !plainread

package transport

import (
	"errors"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// sock is the state for reading a socket. The goroutine waits inside a single RawConn.Read and needs no buffer
// meanwhile.
type sock struct {
	fd    int // valid during a call of ready
	ready func(fd uintptr) bool
}

// wsock carries the arguments and results of a non-blocking write through RawConn.Write.
type wsock struct {
	try  func(fd uintptr) bool
	t    *Turn
	bufs [][]byte
	n    int
	err  error
}

// fileOf returns the number of a connection's file descriptor, or 0 if it has none. The descriptor must not be used for
// I/O.
func fileOf(nc net.Conn) (n int) {
	if rc := socketOf(nc); rc != nil {
		_ = rc.Control(func(fd uintptr) { n = int(fd) }) // fails if nc is closed
	}
	return n
}

func (g *gconn) init(c *Conn) {
	if g.rc == nil {
		g.plain = new(plainReader)
		return
	}
	d := c.l.s.goroutines
	g.sock.ready = func(fd uintptr) bool {
		g.sock.fd = int(fd)
		return d.turn(c)
	}
	g.wr.try = func(fd uintptr) bool {
		g.wr.n, g.wr.err = sysWritev(int(fd), g.wr.bufs, g.wr.t)
		return true
	}
}

// wait serves the connection. It returns true when the connection has ended, and false after rouse was called.
func (g *gconn) wait(d *goroutines, c *Conn) (over bool) {
	if g.plain != nil {
		return g.waitPlain(d, c)
	}
	err := g.rc.Read(g.sock.ready)
	if err == nil {
		return true
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	d.lost(c, err)
	return true
}

func (g *gconn) read(p []byte) (int, error) {
	if g.plain != nil {
		return g.readPlain(p)
	}
	return sysRead(g.sock.fd, p)
}

func (g *gconn) tryWrite(t *Turn, bufs [][]byte) (int, error) {
	if g.plain != nil {
		return 0, syscall.EAGAIN
	}
	g.wr.t = t
	g.wr.bufs = bufs
	if err := g.rc.Write(g.wr.try); err != nil {
		return 0, err
	}
	g.wr.t = nil
	g.wr.bufs = nil
	return g.wr.n, g.wr.err
}

// dead reports whether the peer has reset the connection. A paused connection would not notice it by reading.
func (g *gconn) dead() bool {
	if g.plain != nil {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(g.sock.fd)}}
	n, err := unix.Poll(fds, 0)
	return err == nil && n == 1 && fds[0].Revents&unix.POLLERR != 0
}

const seesReset = true // whether a paused connection notices a reset
