package transport

import (
	"errors"
	"io"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// maxControl is the maximum size of queued pongs. Further pings are not answered.
const maxControl = 4 << 10

// wsConn is the WebSocket layer of a connection.
type wsConn struct {
	// Used by the owner only.
	in        ws.Reader
	err       error // ends the connection after the kept input was fed
	upgrading bool
	forwarded bool    // the peer is in Access.HTTPProxies, so the request must name the client
	upgraded  *Access // what the request was checked against

	// Guarded by the mutex of the connection.
	ctl []byte // upgrade response and pongs, to be sent between two frames
	bye []byte // close frame, to be sent at the end

	// Used by the writer only.
	pre []byte // to be sent first: control frames, or the rest of a frame header
}

// OriginsChanged reports whether Access.Origins has changed since the WebSocket upgrade of c. Only the owner may call
// it.
func (c *Conn) OriginsChanged() bool {
	w := c.ws()
	return w != nil && !slices.Equal(w.upgraded.Origins, c.lis.filter.o.Load().Origins)
}

// wsInput decodes the new WebSocket input in buf[k:]. It returns the data for the Handler, or nil if there is nothing
// new. If it also returns an error, the connection must end after that data is processed.
func (c *Conn) wsInput(t *Turn, buf []byte, k int) ([]byte, error) {
	w := c.x.ws
	if w.upgrading {
		if hasProxyHeader(buf) {
			c.end(t, errStrayProxy)
			return nil, nil
		}
		a := c.lis.filter.o.Load()
		reply, used, err := ws.Upgrade(buf, append([]string{c.lis.path}, a.Paths...), a.Origins)
		if used == 0 {
			c.keep(buf, 0)
			return nil, nil
		}
		if err == nil && w.forwarded {
			if refusal, why := c.enterForwarded(buf[:used]); why != nil {
				reply = refusal
				err = why
			}
		}
		c.dropTail() // it was shorter than tailCopied, so buf does not belong to it
		c.control(t, reply)
		if err != nil {
			c.end(t, err)
			return nil, nil
		}
		w.upgrading = false
		w.upgraded = a
		buf = buf[used:]
		k = 0
	}
	n, err := w.in.Open(buf[k:], &t.ctl)
	if len(t.ctl) > 0 {
		c.control(t, t.ctl)
		t.ctl = t.ctl[:0]
	}
	if n == 0 && err == nil {
		return nil, nil
	}
	return buf[:k+n], err
}

// control queues p to be sent between two frames.
func (c *Conn) control(t *Turn, p []byte) {
	w := c.x.ws
	c.mu.Lock()
	if !c.closed && len(w.ctl) < maxControl {
		w.ctl = append(w.ctl, p...)
		c.touch(t)
	}
	c.mu.Unlock()
}

// close queues the close frame. The caller holds the mutex of the connection.
func (w *wsConn) close(err error) {
	code := uint16(ws.StatusPolicy)
	var bad *ws.Error
	var end *ws.CloseError
	switch {
	case errors.As(err, &bad):
		code = bad.Code
	case errors.As(err, &end):
		code = end.Code // [RFC 6455 5.5.1] typically echoes the status
	case errors.Is(err, io.EOF):
		code = ws.StatusNormal
	case errors.Is(err, ErrServerClosed):
		code = ws.StatusGoingAway
	}
	w.bye = ws.AppendClose(nil, code)
}

func (w *wsConn) pending() bool { return len(w.ctl)+len(w.bye)+len(w.pre) > 0 }

// take hands the queued control frames to the writer. No data frame may be partly sent. last is true if no output is
// queued, in which case the close frame is included.
func (w *wsConn) take(last bool) {
	w.pre = append(w.pre, w.ctl...)
	if w.ctl = w.ctl[:0]; cap(w.ctl) > 64 {
		w.ctl = nil
	}
	if last {
		w.pre = append(w.pre, w.bye...)
		w.bye = nil
	}
}

// dropPrefix removes up to n bytes from the start of w.pre, and returns how many it has removed.
func (w *wsConn) dropPrefix(n int) int {
	n = min(n, len(w.pre))
	w.pre = append(w.pre[:0], w.pre[n:]...)
	if len(w.pre) == 0 && cap(w.pre) > 64 {
		w.pre = nil
	}
	return n
}

// wsWrite sends the chain q, which has n bytes, in frames without TLS. It returns the rest of q and how many of its
// bytes were sent.
func (c *Conn) wsWrite(t *Turn, q *chunk, n int) (rest *chunk, done int, err error) {
	for done < c.lis.maxFlush && (done < n || len(c.x.ws.pre) > 0) {
		m, err := c.writeFrames(t, newCursor(q, n-done))
		if err != nil {
			return q, done, err
		}
		q = sent(t, q, m)
		done += m
	}
	return q, done, nil
}

// writeFrames sends as many frames as fit into one system call, and returns how many payload bytes were sent. It copies
// headers and small pieces together, because the kernel is slow to gather many of them.
func (c *Conn) writeFrames(t *Turn, start cursor) (int, error) {
	w := c.x.ws
	at := start
	segment := c.x.segment
	bufs := t.bufs[:0]
	copied := append(t.scratch[:0], w.pre...)
	listed := 0 // copied[:listed] is in bufs
	listCopied := func() {
		if listed < len(copied) {
			bufs = append(bufs, copied[listed:])
			listed = len(copied)
		}
	}
	payload := 0
	referenced := 0
	for at.unread > 0 && payload < c.lis.maxWrite && len(copied) < maxSegment && len(bufs)+2 <= cap(bufs) {
		if segment.left == 0 {
			segment.begin(t, at)
			copied = ws.AppendHeader(copied, segment.left)
		}
		p := at.read(min(segment.left, c.lis.maxWrite-payload))
		segment.left -= len(p)
		payload += len(p)
		if len(p) < refMin {
			copied = append(copied, p...)
			continue
		}
		listCopied()
		bufs = append(bufs, p)
		referenced += len(p)
	}
	listCopied()
	t.scratch = copied
	written, err := c.lis.drv.write(t, c, bufs)
	clear(bufs)
	if err != nil {
		return 0, err
	}
	t.out += uint64(written)
	prefix := w.dropPrefix(written)
	if written < len(copied)+referenced {
		return c.advanceFrames(t, start, written-prefix), nil
	}
	c.x.segment = segment
	return payload, nil
}

// advanceFrames finds the position after a partial write of n bytes, which may be within a frame or its header. It
// returns how many of these bytes were payload.
func (c *Conn) advanceFrames(t *Turn, at cursor, n int) (payload int) {
	w := c.x.ws
	segment := &c.x.segment
	for n > 0 {
		if segment.left == 0 {
			segment.begin(t, at)
			w.pre = ws.AppendHeader(w.pre, segment.left)
			n -= w.dropPrefix(n)
		}
		m := min(n, segment.left)
		at.skip(m)
		segment.left -= m
		n -= m
		payload += m
	}
	return payload
}
