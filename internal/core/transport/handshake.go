package transport

import (
	"cmp"
	"encoding/binary"
	"io"
	"math"
	"sync"
	"time"
)

// This file takes a TLS handshake from its first record, through the queue and its own goroutine, to its result.

const (
	maxInbox = 32 << 10 // reading stops when this much data waits for a running handshake

	// noticeableDelay is the wait for a handshake slot from which a client may give up because of that wait.
	noticeableDelay = time.Second

	alertRecord     = 21 // first byte of a record with an alert
	handshakeRecord = 22 // first byte of a record of the handshake
)

// handshake is the state of a handshake that has not finished.
type handshake struct {
	// Guarded by tlsConn.mu.
	inbox    []byte
	changed  sync.Cond // signals changes of inbox, eof or err
	eof      bool
	err      error // aborts the handshake
	full     bool  // the owner has stopped reading until there is room in inbox
	answered int64 // when the server first waited for the client, by the Server's clock, or 0
	done     bool
	result   error
	sent     recordScanner

	// Used by the owner only.
	ticket   *ticket // nil until the first record is complete
	started  bool
	isSample bool // see sampleEvery
	received recordScanner

	endComputing func() // used by the goroutine of the handshake only
}

// queued reports whether the handshake waits for a slot. The owner calls it.
func (h *handshake) queued() bool { return h.ticket != nil && !h.started }

// readHandshake is Read for the goroutine of the handshake. It blocks until there is input.
func (l *tlsConn) readHandshake(h *handshake, p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(h.inbox) == 0 && h.answered == 0 {
		h.answered = l.c.l.s.clock.Now()
		l.mu.Unlock() // the queue's lock comes first
		h.endComputing()
		l.mu.Lock()
	}
	for len(h.inbox) == 0 && !h.eof && h.err == nil {
		h.changed.Wait()
	}
	switch {
	case h.err != nil:
		return 0, h.err
	case len(h.inbox) == 0:
		return 0, io.EOF
	}
	n := copy(p, h.inbox)
	h.inbox = append(h.inbox[:0], h.inbox[n:]...)
	if h.full && len(h.inbox) < maxInbox {
		h.full = false
		l.c.post(doHandshake)
	}
	return n, nil
}

// handshaking reports whether the handshake is not finished.
func (l *tlsConn) handshaking() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hs != nil
}

// isFull reports whether too much data is waiting for the handshake. If so, the owner is notified when there is room
// again.
func (l *tlsConn) isFull() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hs.full = len(l.hs.inbox) >= maxInbox
	return l.hs.full
}

// feedEOF passes the end of the input to a running handshake, and reports whether there is one. Earlier data is still
// processed, because a client may send the end of its handshake, its messages and the end of the connection at once.
func (l *tlsConn) feedEOF() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hs
	if h == nil || !h.started {
		return false
	}
	h.eof = true
	h.changed.Broadcast()
	return true
}

// feedHandshake passes new data to the handshake. It starts the handshake when the first record is complete.
func (l *tlsConn) feedHandshake(t *Turn, b []byte) {
	l.mu.Lock()
	h := l.hs
	h.inbox = append(h.inbox, b...)
	h.received.scan(b)
	if h.started {
		h.changed.Broadcast()
		l.mu.Unlock()
		return
	}
	whole := recordWhole(h.inbox)
	l.mu.Unlock()
	s := l.c.l.s
	if s.waiting.bytes.Add(int64(len(b))) > s.o.MaxConnectingBytes {
		l.c.endCrowded(t)
	} else if hasProxyHeader(h.inbox) {
		l.c.end(t, errStrayProxy)
	} else if whole {
		l.begin(t)
	}
}

// recordWhole reports whether b holds enough input to start the handshake: a complete first record, or data for which
// waiting is pointless because it is not a handshake record or is too long.
func recordWhole(b []byte) bool {
	const head = 5
	if b[0] != handshakeRecord || len(b) >= maxInbox/2 {
		return true
	}
	return len(b) >= head && len(b) >= head+int(binary.BigEndian.Uint16(b[3:]))
}

// begin starts the handshake, or leaves it in the queue. It turns away a client that can no longer finish.
func (l *tlsConn) begin(t *Turn) {
	c := l.c
	s := c.l.s
	h := l.hs
	if h.ticket == nil {
		h.ticket = &ticket{
			arrived:   time.Now().Add(-c.sinceLastData()), // it may have waited in the system's accept queue
			isSuspect: s.stalled.has(c.Peer().Addr()),
			notify:    func() { c.post(doHandshake) },
		}
	}
	waited := time.Since(h.ticket.arrived)
	l.delayed = waited > min(noticeableDelay, s.o.ConnectTimeout/2)
	if l.delayed && (c.HungUp() || s.waitedTooLong(waited)) {
		c.endCrowded(t)
		return
	}
	hasSlot := s.handshakes.enter(h.ticket)
	if hasSlot {
		l.start(t)
	}
	c.lis.drv.arm(t, c)
}

// start runs a handshake that has a slot.
func (l *tlsConn) start(t *Turn) {
	s := l.c.l.s
	h := l.hs
	l.c.seen = t.tick
	s.waiting.bytes.Add(-int64(len(h.inbox)))
	h.started = true
	h.isSample = s.handshakeLimits.start()
	l.record = recordLimit(h.inbox)
	s.connWG.Go(func() {
		h.endComputing = s.handshakes.compute()
		err := l.tc.Handshake()
		h.endComputing()
		s.handshakes.finish()
		l.mu.Lock()
		h.done = true
		h.result = err
		l.mu.Unlock()
		l.c.post(doHandshake)
	})
}

// clientTime returns the time since the server's first answer, or 0 if it has not answered yet.
func (l *tlsConn) clientTime(h *handshake) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.answered == 0 {
		return 0
	}
	return time.Duration(l.c.l.s.clock.Now() - h.answered)
}

// countFromAnswer makes the connect timeout of a running handshake begin at the server's first answer.
func (l *tlsConn) countFromAnswer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if answered := l.hs.answered; answered != 0 {
		l.c.seen = tickAt(l.c.l.s.start, answered)
	}
}

// handshakeDone handles a notification about the TLS handshake: it has finished, it has room for more input, or it has
// got a slot.
func (c *Conn) handshakeDone(t *Turn) {
	l := c.x.tls
	l.mu.Lock()
	h := l.hs
	if h == nil || !h.done {
		l.mu.Unlock()
		if h != nil && h.queued() {
			l.begin(t)
		}
		if h != nil && !c.ended {
			c.lis.drv.readOn(t, c)
		}
		return
	}
	l.hs = nil
	rest := h.inbox
	eof := h.eof
	l.mu.Unlock()
	if h.result != nil {
		l.noteFailure(h, false)
		c.eof = eof
		c.end(t, h.failure(len(l.tc.ConnectionState().PeerCertificates) > 0))
		return
	}
	s := c.l.s
	took := l.clientTime(h)
	s.handshakeLimits.succeeded(took, h.isSample)
	s.stalled.remove(c.Peer().Addr())
	s.handshakeDone.Add(1)
	c.seen = t.tick
	l.slack = uint16(min(2*took/tickLen, math.MaxUint16))
	l.trim()
	l.eof = eof
	l.safe = true
	c.tlsInput(t, rest)
	if c.writeFailed() && c.endsAtReset() { // the drivers have seen this reset before the pause
		c.fail(t, errReset)
	}
	if !c.ended && c.pause == running && !l.eof {
		c.lis.drv.readOn(t, c)
	}
}

// abort ends a handshake that has not finished, because its connection has ended with err. The Server waits for its
// goroutine.
func (l *tlsConn) abort(err error) {
	l.mu.Lock()
	h := l.hs
	if h != nil {
		h.err = cmp.Or(h.err, err)
		h.changed.Broadcast()
	}
	l.mu.Unlock()
	if h == nil {
		return
	}
	s := l.c.l.s
	if !h.started {
		s.waiting.bytes.Add(-int64(len(h.inbox)))
	}
	if h.queued() {
		s.handshakes.cancel(h.ticket)
	}
	l.noteFailure(h, err == errHandshakeOverload)
}

// noteFailure records a handshake as stalled if its client took longer than the grace period.
func (l *tlsConn) noteFailure(h *handshake, closedEarly bool) {
	s := l.c.l.s
	if l.clientTime(h) >= s.handshakeLimits.gracePeriod() {
		s.handshakeLimits.stalled(closedEarly, h.isSample)
		s.stalled.add(l.c.Peer().Addr())
	}
}
