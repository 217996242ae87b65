package transport

import (
	"fmt"
	"io"
	"syscall"

	"github.com/myelin-mqtt/myelin/internal/base/neterror"
)

// readResult says what to do after a read.
type readResult int

const (
	drained readResult = iota // wait until there is more input
	more                      // there may be more input: read again after the other connections
	stopped                   // the connection is paused or has ended
)

// readable reads up to about size bytes in one call, and processes them. The owner calls it.
func (c *Conn) readable(t *Turn, size int) readResult {
	c.flow &^= bulk
	if c.ended {
		return c.discard(t)
	}
	switch c.pause {
	case running:
	case yielding:
		c.resume(t)
		return stopped
	default:
		return stopped
	}
	if c.px() != nil {
		return c.proxyReadable(t)
	}
	if c.tls() != nil {
		return c.tlsReadable(t)
	}
	buf, k := c.readBuffer(t, size)
	room := buf[k:min(k+size+size/16, len(buf))] // a little more, for the headers of payloads with round sizes
	n, err := c.lis.drv.read(c, room)
	if n == 0 || err != nil {
		return c.noInput(t, err)
	}
	t.in += uint64(n)
	c.input(t, buf[:k+n], k)
	c.checkMemory(t)
	if c.pause != running {
		return stopped
	}
	usedShare := k+n >= readSize && n >= tailCopied
	// A WebSocket gets no larger reads, because each ping in them takes memory for its answer.
	if usedShare && !c.connecting && c.ws() == nil {
		c.flow |= bulk
	}
	if n == len(room) || c.hup || (c.x != nil && c.x.g != nil) {
		return more // the goroutine driver does not set hup, so it must read to the end
	}
	return drained
}

// noInput handles a read that has returned no data. A nil error means the end of the input.
func (c *Conn) noInput(t *Turn, err error) readResult {
	switch {
	case c.hup && c.writeFailed() && (err == nil || !c.readsPlain()): // a plainReader reports EAGAIN between its reads
		c.fail(t, errReset)
	case err == syscall.EAGAIN:
		return drained
	case err != nil:
		c.fail(t, fmt.Errorf("read: %w", err))
	default:
		c.eof = true
		if l := c.tls(); l == nil || !l.feedEOF() {
			c.end(t, io.EOF)
		}
	}
	return stopped
}

// endsAtReset reports whether a reset ends c at once, because c waits to be admitted and has sent nothing more. Any
// other connection first handles its remaining input. The owner calls it after it has seen the reset.
func (c *Conn) endsAtReset() bool {
	if !c.awaitsAdmission() || c.tail != nil {
		return false
	}
	if l := c.tls(); l != nil && len(l.rest) > 0 {
		return false
	}
	return c.socketBacklog() == 0
}

func (c *Conn) awaitsAdmission() bool { return c.connecting && c.pause != running }

func (c *Conn) writeFailed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failed
}

func (c *Conn) readsPlain() bool { return c.x != nil && c.x.g != nil && c.x.g.plain != nil }

// Unread reports whether input may be waiting for the Handler. known is false if the system cannot tell that without a
// read. Only the owner may call it.
func (c *Conn) Unread() (unread, known bool) {
	switch {
	case c.pause != running:
		return true, true
	case c.readsPlain():
		return false, false
	}
	return c.socketHasInput()
}

// readBuffer returns a buffer that starts with the k unconsumed bytes of c and has room for a read after them. If the
// unconsumed tail is short compared to size, it is copied to the turn's buffer. Otherwise the tail's own buffer is
// returned.
func (c *Conn) readBuffer(t *Turn, size int) (buf []byte, k int) {
	if c.tail == nil {
		return t.buffer(), 0
	}
	k = len(c.tail.b)
	if k <= size/4 {
		buf = t.buffer()
		copy(buf, c.tail.b)
		return buf, k
	}
	if cap(c.tail.b)-k < tailCopied {
		c.reserve(2 * cap(c.tail.b))
	}
	return c.tail.b[:cap(c.tail.b)], k
}

// reserve makes room for n bytes in the tail.
func (c *Conn) reserve(n int) {
	i := c.l.s.pools.buffer(n)
	old := c.tail
	if old != nil {
		i.b = append(i.b, old.b...)
	}
	c.setTail(i)
	if old != nil {
		c.l.s.pools.put(old)
	}
}

// minActivity is how many bytes of an incomplete message a read must return to count as activity. A large message may
// arrive slowly, but single bytes do not keep a connection alive.
const minActivity = 512

// input passes buf through the layers to the Handler and keeps the unconsumed rest. The first k bytes of buf are old,
// the rest was just read.
func (c *Conn) input(t *Turn, buf []byte, k int) {
	var last error
	if c.ws() != nil {
		if buf, last = c.wsInput(t, buf, k); buf == nil {
			return
		}
	}
	used, err := c.feed(t, buf)
	if !c.connecting && (used > 0 || len(buf)-k >= minActivity) {
		c.seen = t.tick
	}
	c.keep(buf[used:], t.expected)
	spoil(t.buf[:min(len(buf), len(t.buf))])
	c.handleFeedError(t, err, last)
}

// handleFeedError pauses or ends c according to err, the result of Feed. The parameter last is an error that the
// WebSocket layer found after the data that was fed, or nil. Such an error ends c only once the preceding data has been
// processed.
func (c *Conn) handleFeedError(t *Turn, err, last error) {
	switch {
	case err == ErrPaused, err == ErrYield:
		c.pause = paused
		if err == ErrYield {
			c.pause = yielding
			c.lis.drv.readOn(t, c)
		} else {
			c.extendKeepAlive(t)
		}
		if last != nil {
			c.ws().err = last
		}
	case err != nil:
		c.end(t, err)
	case last != nil:
		c.end(t, last)
	case c.tail != nil && len(c.tail.b) > c.l.s.o.MaxInput:
		c.end(t, ErrInputTooLarge)
	}
}

// feed passes b to the Handler.
func (c *Conn) feed(t *Turn, b []byte) (used int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	if !c.opened {
		if hasProxyHeader(b) {
			return 0, errStrayProxy
		}
		c.opened = true
		c.takeFlaw() // the client has accepted the certificate
		c.l.s.open.Add(1)
		c.l.s.h.Open(t, c)
	}
	t.input = b
	t.expected = 0
	used, err = c.l.s.h.Feed(t, c, b)
	t.WriteEarly()
	t.input = nil
	return used, err
}

// maxPreallocFactor limits preallocation for an incomplete message to this multiple of the bytes received so far, so
// that a header alone cannot claim much memory.
const maxPreallocFactor = 16

// keep stores rest as the unconsumed tail of c. rest may overlap the current tail. expected is the full size of the
// incomplete message, or 0 if unknown.
func (c *Conn) keep(rest []byte, expected int) {
	if len(rest) == 0 {
		c.dropTail()
		return
	}
	old := c.tail
	need := len(rest)
	if need < expected && expected/maxPreallocFactor <= need {
		need = expected
	}
	switch {
	case old == nil || cap(old.b) < need || cap(old.b) > max(tailLarge, 4*need):
		c.setTail(c.newTail(need))
		c.tail.b = append(c.tail.b, rest...)
		if old != nil {
			c.l.s.pools.put(old)
		}
	case &rest[0] == &old.b[0]: // readBuffer has returned this buffer
		old.b = old.b[:len(rest)]
	default:
		old.b = append(old.b[:0], rest...)
	}
}

// newTail returns a buffer for n bytes of unconsumed input. If n is large, the buffer also has room for the next read.
func (c *Conn) newTail(n int) *buffer {
	switch {
	case c.connecting && 2*n < tailSmall: // incomplete first messages are usually small
		return &buffer{b: make([]byte, 0, 2*n)}
	case n <= tailCopied:
		return c.l.s.pools.buffer(max(n, tailSmall))
	}
	return c.l.s.pools.buffer(max(n+tailCopied, tailLarge))
}

func (c *Conn) dropTail() {
	if old := c.tail; old != nil {
		c.setTail(nil)
		c.l.s.pools.put(old)
	}
}

// resume passes the tail to the Handler again and continues reading.
func (c *Conn) resume(t *Turn) {
	c.pause = running
	if !c.connecting {
		c.seen = t.tick
	}
	if c.tail != nil {
		b := c.tail.b
		used, err := c.feed(t, b)
		if used == len(b) {
			c.dropTail()
		} else if used > 0 {
			c.tail.b = b[:copy(b, b[used:])]
		}
		c.handleFeedError(t, err, nil)
	}
	if c.pause != running || c.ended {
		return
	}
	if w := c.ws(); w != nil && w.err != nil {
		c.end(t, w.err)
		return
	}
	if l := c.tls(); l != nil {
		c.tlsInput(t, l.rest)
		if c.pause != running || c.ended {
			return
		}
	}
	c.lis.drv.readOn(t, c)
}

// maxDiscard is the maximum number of bytes that are read and discarded after a connection has ended. Anything more
// stays unread until the linger time has expired.
const maxDiscard = 1 << 20

// discard reads and drops the input of an ended connection, because closing a socket with unread input could destroy
// the last output.
func (c *Conn) discard(t *Turn) readResult {
	if c.lis.drv.discarded(c, 0) >= maxDiscard {
		return stopped
	}
	buf := t.buffer()
	n, err := c.lis.drv.read(c, buf)
	if err == syscall.EAGAIN {
		return drained
	}
	if n > 0 && err == nil {
		t.in += uint64(n)
		if n < len(buf) && !c.hup {
			return drained
		}
		c.lis.drv.discarded(c, n)
		return more
	}
	c.eof = true
	c.lis.drv.drained(t, c)
	return stopped
}

// fail ends c because its socket is unusable. If the peer reset the connection during a TLS handshake, ending it is
// left to handshakeDone. The handshake first processes the data already received, which may hold an alert or the
// client's last message.
func (c *Conn) fail(t *Turn, err error) {
	if neterror.Is(err, syscall.ECONNRESET) {
		err = errReset
	}
	c.mu.Lock()
	c.failed = true
	c.closed = true
	c.mu.Unlock()
	if l := c.tls(); l != nil && err == errReset && l.feedEOF() {
		c.eof = true
		return
	}
	c.end(t, err)
}

var errReset = fmt.Errorf("read: %w", syscall.ECONNRESET)
