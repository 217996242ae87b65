package transport

import (
	"errors"
	"io"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

const (
	maxFrame   = 64 << 10 // maximum payload of a sent frame, because receivers may wait for the whole frame
	maxControl = 4 << 10  // maximum size of queued pongs; further pings are not answered
)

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
	pre  []byte // to be sent first: control frames and the header of the next frame
	left int    // unsent payload bytes of the current frame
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

// take hands the queued control frames to the writer, unless a data frame is partly sent. last is true if no output is
// queued, in which case the close frame is included.
func (w *wsConn) take(last bool) {
	if w.left > 0 {
		return
	}
	w.pre = append(w.pre, w.ctl...)
	if w.ctl = w.ctl[:0]; cap(w.ctl) > 64 {
		w.ctl = nil
	}
	if last {
		w.pre = append(w.pre, w.bye...)
		w.bye = nil
	}
}

// begin appends to bufs the WebSocket framing that must precede the n bytes of queued output. If no data frame is in
// progress, it starts a new one.
func (w *wsConn) begin(bufs [][]byte, n int) [][]byte {
	if w.left == 0 && n > 0 {
		w.left = min(n, maxFrame)
		w.pre = ws.AppendHeader(w.pre, w.left)
	}
	if len(w.pre) > 0 {
		bufs = append(bufs, w.pre)
	}
	return bufs
}

// sent records that n bytes were written, and returns how many of them were payload.
func (w *wsConn) sent(n int) int {
	m := min(n, len(w.pre))
	w.pre = append(w.pre[:0], w.pre[m:]...)
	if len(w.pre) == 0 && cap(w.pre) > 64 {
		w.pre = nil
	}
	w.left -= n - m
	return n - m
}
