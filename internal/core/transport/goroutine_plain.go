package transport

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// plainReader reads a connection with blocking calls of Read. It is used where a goroutine cannot wait for input
// without reading it, either because of the operating system or because the connection is not a socket. readPlain
// copies from its buffer.
type plainReader struct {
	buf  [4096]byte
	have []byte
	err  error
}

// waitPlain waits for input with a blocking Read and processes it. It reports whether the connection has ended.
func (g *gconn) waitPlain(d *goroutines, c *Conn) (over bool) {
	d.own(c)
	idle := c.inputSuspended()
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

// inputSuspended reports whether reading from c is suspended: c is paused or at EOF, or its TLS handshake has enough
// input waiting.
func (c *Conn) inputSuspended() bool {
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
