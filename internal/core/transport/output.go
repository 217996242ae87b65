package transport

import (
	"errors"
	"io"
	"syscall"

	"github.com/myelin-mqtt/myelin/internal/base/neterror"
)

// writeError is the reason why a write has failed.
type writeError struct{ err error }

func (e writeError) Error() string { return "write: " + e.err.Error() }
func (e writeError) Unwrap() error { return e.err }

// isPeerGone reports whether a write has failed because the peer has closed the connection.
func isPeerGone(err error) bool {
	if _, ok := errors.AsType[writeError](err); !ok {
		return false
	}
	return neterror.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe)
}

// pending reports whether there is output to be written. The caller holds mu.
func (c *Conn) pending() bool {
	if c.out.n > 0 {
		return true
	}
	if l := c.tls(); l != nil && l.pending() {
		return true
	}
	w := c.ws()
	return w != nil && w.pending()
}

// flush writes the queue until it is empty, the socket is full or the limit for this turn is reached. If another
// goroutine is already writing c, flush returns at once and leaves the new output to that goroutine.
func (c *Conn) flush(t *Turn) {
	c.mu.Lock()
	c.dirty = clean
	if c.writer != noWriter || c.gone || c.failed || !c.pending() {
		c.mu.Unlock()
		return
	}
	c.writer = writing
	c.push(t)
}

// push writes queued output until the queue is empty, the socket is full or flushSize is reached. The caller must hold
// mu and be the writer. push releases mu during each write, so that other goroutines can keep appending, and returns
// with mu unlocked.
func (c *Conn) push(t *Turn) {
	total := 0
	for {
		q, n := c.takeOut()
		c.mu.Unlock()
		q, n, err := c.write(t, q, n)
		t.copyUnsent(q)
		total += n
		c.mu.Lock()
		c.out.n -= n
		c.out.putBack(q)
		if n > 0 {
			c.watch &^= stuck
		}
		switch {
		case c.gone:
		case err == syscall.EAGAIN:
			if c.writer == becameWritable {
				c.writer = writing
				continue
			}
			if c.lis.drv.writeBlocked(c) { // a goroutine of the driver is the writer from now on
				c.mu.Unlock()
				return
			}
			c.writer = waiting
		case err != nil:
			c.failed = true
			c.closed = true
			c.watch &^= stuck
			c.wrote(t, writeError{err})
			return
		case c.pending():
			if total < flushSize {
				continue
			}
			c.dirty = dirty
			c.wrote(t, nil)
			c.post(doFlush)
			return
		}
		c.wrote(t, nil)
		return
	}
}

// wrote gives up the role of writer, and tells the owner of a write error or a drained queue. It must be called with mu
// locked, and unlocks mu.
func (c *Conn) wrote(t *Turn, err error) {
	if c.writer != waiting {
		c.writer = noWriter
	}
	var q *chunk
	if c.gone || c.failed {
		q = c.out.take()
		c.out.n = 0
		if l := c.tls(); l != nil {
			l.lost()
		}
	}
	free := c.gone
	drained := c.watch&wantsDrain != 0 && (c.failed || !c.pending())
	if drained {
		c.watch &^= wantsDrain
	}
	c.mu.Unlock()
	drop(t, q)
	if free { // the owner has left closing the descriptor to the writer
		c.lis.drv.free(c)
		return
	}
	if err != nil {
		c.l.mail.put(post{c: c, err: err})
	}
	if drained {
		c.post(doDrain)
	}
}

// takeOut detaches the queued chunks for writing, and returns them with their size in bytes. The caller holds mu and is
// the writer.
func (c *Conn) takeOut() (q *chunk, n int) {
	if w := c.ws(); w != nil && c.x.segment.left == 0 {
		w.take(c.out.n == 0)
	}
	if l := c.tls(); l != nil {
		l.take(c.out.n == 0)
	}
	return c.out.take(), c.out.n
}

// write sends the chain q, which has n bytes, together with the data of the WebSocket layer. It returns the rest of q
// and how many of its bytes were sent.
func (c *Conn) write(t *Turn, q *chunk, n int) (rest *chunk, done int, err error) {
	if c.tls() != nil {
		return c.tlsWrite(t, q, n)
	}
	if c.ws() != nil {
		return c.wsWrite(t, q, n)
	}
	for done < c.lis.maxFlush {
		bufs := gather(t.bufs[:0], q, c.lis.maxWrite)
		if len(bufs) == 0 {
			break
		}
		m, err := c.lis.drv.write(t, c, bufs)
		clear(bufs)
		if err != nil {
			return q, done, err
		}
		t.out += uint64(m)
		q = sent(t, q, m)
		done += m
	}
	return q, done, nil
}
