package transport

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

const (
	sealSize  = 64 << 10 // amount of plaintext encrypted at a time
	maxRecord = 16 << 10 // the most plaintext in a record [RFC 8446 5.1]
)

// unsent reports whether there is ciphertext to be written.
func (l *tlsConn) unsent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.wire)+len(l.sending) > 0
}

// take schedules a pending close_notify alert for sending, once no other output remains. The parameter last is true if
// the output queue is empty. The caller holds the mutex of the connection.
func (l *tlsConn) take(last bool) {
	if l.owesCloseNotify && last {
		l.owesCloseNotify = false
		l.sendCloseNotify = true
	}
}

// pending reports whether there is output outside of the queue. The caller holds the mutex of the connection.
func (l *tlsConn) pending() bool { return l.owesCloseNotify || l.unsent() }

// tlsWrite encrypts and sends the chain q, which has n bytes, one part at a time. It returns the rest of q and the
// number of bytes consumed.
func (c *Conn) tlsWrite(t *Turn, q *chunk, n int) (rest *chunk, done int, err error) {
	l := c.x.tls
	w := c.ws()
	for {
		if err := l.send(t); err != nil {
			return q, done, err
		}
		if done >= c.lis.maxFlush || l.handshaking() {
			return q, done, nil
		}
		if done == n && (w == nil || len(w.pre) == 0) {
			if !l.sendCloseNotify {
				return q, done, nil
			}
			l.sendCloseNotify = false
			_ = l.tc.CloseWrite() // only writes to memory; after a failed handshake there is nothing to send
			continue
		}
		l.useTurnBuffer(t)
		m, err := c.sealOutput(t, newCursor(q, n-done))
		if err != nil {
			return q, done, fmt.Errorf("tls: %w", err)
		}
		q = sent(t, q, m)
		done += m
	}
}

// sealOutput encrypts the control frames of the WebSocket layer, and about sealSize bytes from the cursor. It returns
// how many bytes it has read. It completes a WebSocket frame, because a pong can only be sent between frames.
func (c *Conn) sealOutput(t *Turn, at cursor) (int, error) {
	l := c.x.tls
	if w := c.x.ws; w != nil && len(w.pre) > 0 {
		if err := l.seal(w.pre); err != nil {
			return 0, err
		}
		w.dropPrefix(len(w.pre))
	}
	queued := at.unread
	for at.unread > 0 && (queued-at.unread < sealSize || c.withinFrame()) {
		if err := l.seal(c.nextRecord(t, &at)); err != nil {
			return 0, err
		}
	}
	return queued - at.unread, nil
}

// withinFrame reports whether the writer has started a WebSocket frame and not completed it.
func (c *Conn) withinFrame() bool { return c.x.ws != nil && c.x.segment.left > 0 }

// nextRecord reads the plaintext of one record. The result is valid until the next call.
func (c *Conn) nextRecord(t *Turn, at *cursor) []byte {
	segment := &c.x.segment
	header := t.scratch[:0]
	if segment.left == 0 {
		segment.begin(t, *at)
		if c.x.ws != nil {
			header = ws.AppendHeader(header, segment.left)
		}
	}
	size := min(segment.left, maxRecord-len(header))
	segment.left -= size
	if len(header) == 0 && size <= len(at.piece) {
		return at.read(size)
	}
	t.scratch = at.appendTo(header, size)
	return t.scratch
}

// seal encrypts plain, in records no larger than the client's limit.
func (l *tlsConn) seal(plain []byte) error {
	for n := int(l.record); n > 0 && len(plain) > n; plain = plain[n:] {
		if _, err := l.tc.Write(plain[:n]); err != nil {
			return err
		}
	}
	_, err := l.tc.Write(plain)
	return err
}

// useTurnBuffer takes over the turn's spare buffer for ciphertext, unless l already has a buffer.
func (l *tlsConn) useTurnBuffer(t *Turn) {
	l.mu.Lock()
	if l.wire == nil {
		l.wire = t.wire
		t.wire = nil
	}
	l.mu.Unlock()
}

// send writes the available ciphertext.
func (l *tlsConn) send(t *Turn) error {
	for {
		l.mu.Lock()
		if len(l.sending) == 0 {
			l.sending = l.wire
			l.wire = nil
		}
		p := l.sending
		if len(p) == 0 {
			l.sending = nil
		}
		l.mu.Unlock()
		if len(p) == 0 {
			if p != nil && t.wire == nil {
				t.wire = p
			}
			return nil
		}
		n, err := l.c.lis.drv.write(t, l.c, append(t.bufs[:0], p))
		clear(t.bufs[:1])
		if err != nil {
			return err
		}
		t.out += uint64(n)
		l.mu.Lock()
		l.sending = p[n:]
		if n == len(p) {
			l.sending = nil
			if t.wire == nil {
				t.wire = p[:0]
			}
		}
		l.mu.Unlock()
	}
}

// lost discards output that will never be sent.
func (l *tlsConn) lost() {
	l.mu.Lock()
	l.wire = nil
	l.sending = nil
	l.mu.Unlock()
}
