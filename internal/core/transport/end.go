package transport

import (
	"cmp"
	"errors"
	"io"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// end ends c. No more input is processed, but queued output is still written before the descriptor is closed. The owner
// calls it.
func (c *Conn) end(t *Turn, err error) {
	if c.ended {
		return
	}
	c.ended = true
	c.pause = running
	t.noteUnconsumed(c.tail)
	c.dropTail()
	if c.connecting {
		c.admitted()
	}
	c.mu.Lock()
	c.closed = true
	if !c.opened && !c.writer.busy() && !c.pending() {
		c.eof = true // the peer has received nothing that lingering could protect
	}
	if w := c.ws(); w != nil && !w.upgrading && !c.failed && !c.eof {
		w.close(err)
	}
	if l := c.tls(); l != nil {
		l.owesCloseNotify = l.safe && !c.failed && !c.eof
		l.abort(err)
	}
	var q *chunk
	if c.failed && !c.writer.busy() {
		q = c.out.take()
		c.out.n = 0
	}
	rest := c.writer.busy() || (!c.failed && c.pending())
	c.watch = 0
	if rest {
		c.watch = wantsDrain
	}
	if rest && c.writer == noWriter && c.dirty == clean {
		c.dirty = dirty
		t.dirty = append(t.dirty, c)
	}
	c.mu.Unlock()
	drop(t, q)
	s := c.l.s
	if _, closed := errors.AsType[*ws.CloseError](err); closed {
		err = io.EOF
	}
	if c.opened {
		s.open.Add(-1)
		s.h.Gone(t, c, err)
	} else {
		s.refuse(c.lis, c.RemoteAddr(), c.explain(err))
	}
	c.lis.drv.ended(t, c)
	if !rest {
		c.lis.drv.drained(t, c)
	}
}

// finished reports whether an ended connection is ready to be closed. done is true if nothing is left to write, so that
// it can be closed once the peer has finished too. failed is true if the socket has failed, so that there is no need to
// wait for the peer.
func (c *Conn) finished() (done, failed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.writer.busy() && (c.failed || !c.pending()), c.failed
}

// abandon records that the owner has released the descriptor. last is true if no writer is using the descriptor either;
// the caller must then drop the unsent output.
func (c *Conn) abandon() (unsent *chunk, last bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = true
	c.closed = true
	if c.writer.busy() {
		return nil, false
	}
	c.out.n = 0
	return c.out.take(), true
}

// checkDeadline ends c if a timeout has expired.
func (c *Conn) checkDeadline(t *Turn) {
	s := c.l.s
	if c.lis.drv.wakeRequested(c) {
		c.post(doWake)
	}
	if c.pause != running {
		c.extendKeepAlive(t)
	}
	if !c.ended && c.hasHello() {
		c.tls().countFromAnswer()
	}
	switch {
	case c.limit == 0:
	case c.mustMakeRoom(t):
		c.endCrowded(t)
	case int32(t.tick-c.due()) < 0:
		c.lis.drv.arm(t, c)
	case c.ended:
		c.lis.drv.lingerExpired(t, c)
	case !c.opened:
		c.end(t, ErrTimeout)
	default:
		c.limit = 0
		err := s.h.Timeout(t, c)
		t.flushEarly()
		c.end(t, cmp.Or(err, ErrTimeout))
	}
}

// extendKeepAlive restarts the keep alive of a paused connection, because the server is not reading its input. The keep
// alive is not restarted if the peer has stopped reading its output, so such a peer still times out.
func (c *Conn) extendKeepAlive(t *Turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.connecting || c.watch&stuck != 0 {
		return
	}
	c.seen = t.tick
	if c.out.n > 0 {
		c.watch |= stuck
	}
}

// unconsumed summarizes the input that was still unprocessed when a connection ended.
type unconsumed struct {
	head [5]byte
	size int
}

func (t *Turn) noteUnconsumed(tail *buffer) {
	t.unconsumed.size = 0
	if tail != nil {
		copy(t.unconsumed.head[:], tail.b)
		t.unconsumed.size = len(tail.b)
	}
}

// Unconsumed returns the first five bytes and the size of the input that was still unprocessed when the connection
// ended. Call it from Handler.Gone.
func (t *Turn) Unconsumed() (head []byte, size int) {
	x := &t.unconsumed
	return x.head[:min(x.size, len(x.head))], x.size
}
