//go:build !unix || plainread

package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// This file is for systems on which a goroutine cannot wait for a socket without reading from it. For tests, the build
// tag plainread selects it on any system.

// sock is used for reading: an ordinary Read into its own buffer, from which read copies.
type sock struct {
	buf  [4096]byte
	have []byte
	err  error
}

// wsock is used for writing. It needs no state, because all writes that might block are done by a goroutine.
type wsock struct{}

func fileOf(net.Conn) int { return 0 } // unknown

func (g *gconn) init(*Conn) {}

// wait serves the connection. It returns true when the connection has ended, and false after rouse was called.
func (g *gconn) wait(d *goroutines, c *Conn) (over bool) {
	d.own(c)
	idle, over := c.holds(), c.ended
	d.disown(c)
	if over {
		return true
	}
	if idle {
		<-g.kick
		return d.turn(c)
	}
	if len(g.sock.have) == 0 && g.sock.err == nil {
		n, err := g.nc.Read(g.sock.buf[:])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil
			if n == 0 {
				return d.turn(c)
			}
		}
		g.sock.have, g.sock.err = g.sock.buf[:n], err
	}
	return d.turn(c)
}

// holds reports whether no input may be read now.
func (c *Conn) holds() bool {
	if c.pause != running || c.eof {
		return true
	}
	l := c.tls()
	return l != nil && l.handshaking() && l.isFull()
}

func (g *gconn) read(p []byte) (int, error) {
	if len(g.sock.have) > 0 {
		n := copy(p, g.sock.have)
		g.sock.have = g.sock.have[n:]
		return n, nil
	}
	switch g.sock.err {
	case nil:
		return 0, syscall.EAGAIN
	case io.EOF:
		return 0, nil
	}
	return 0, g.sock.err
}

func (g *gconn) tryWrite(*Turn, [][]byte) (int, error) { return 0, syscall.EAGAIN }

// dead returns false, because a reset is only visible by reading.
func (g *gconn) dead() bool { return false }

const seesReset = false
