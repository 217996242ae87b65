package transport

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// plainReader is for a connection on which a goroutine cannot wait without reading from it: the system does not allow
// that, or the connection is not a socket. It reads into its own buffer, from which readPlain copies.
type plainReader struct {
	buf  [4096]byte
	have []byte
	err  error
}

// waitPlain is wait with an ordinary Read.
func (g *gconn) waitPlain(d *goroutines, c *Conn) (over bool) {
	d.own(c)
	idle := c.holds()
	over = c.ended
	d.disown(c)
	if over {
		return true
	}
	if idle {
		<-g.kick
		return d.turn(c)
	}
	if len(g.plain.have) == 0 && g.plain.err == nil {
		n, err := g.nc.Read(g.plain.buf[:])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil
			if n == 0 {
				return d.turn(c)
			}
		}
		g.plain.have = g.plain.buf[:n]
		g.plain.err = err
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

func (g *gconn) readPlain(p []byte) (int, error) {
	if len(g.plain.have) > 0 {
		n := copy(p, g.plain.have)
		g.plain.have = g.plain.have[n:]
		return n, nil
	}
	switch g.plain.err {
	case nil:
		return 0, syscall.EAGAIN
	case io.EOF:
		return 0, nil
	}
	return 0, g.plain.err
}
