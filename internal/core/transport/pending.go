package transport

import (
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
)

// ErrCrowded ends a connection that is not admitted yet, to make room for new connections. Either it did not send its
// request within a fifth of the connect timeout, or there is no memory for its incomplete message.
var ErrCrowded = newError(cause.Crowded, "too many connections that have not authenticated yet")

// pendingConns counts the connections that are not admitted yet, from accept to Conn.KeepAlive. Their number is
// limited, so that silent connections cannot exhaust the server. Above half of the limit, the server shortens the
// timeout for peers that it is waiting for. At the limit, new connections are not rejected, but stay in the system's
// accept queue until there is room.
type pendingConns struct {
	n     atomic.Int64
	bytes atomic.Int64  // memory for their incomplete messages
	ended atomic.Uint64 // number of connections that were ended with ErrCrowded or errHandshakeOverload
}

// maxConnecting returns the current limit on connections that are not admitted yet. It is MaxConnecting, or less if
// admitted connections use up most of MaxSockets.
func (s *Server) maxConnecting() int64 {
	limit := int64(s.o.MaxConnecting)
	if s.o.MaxSockets > 0 {
		others := s.sockets.Load() - s.waiting.n.Load()
		limit = min(limit, max(int64(s.o.MaxSockets)-others, 1))
	}
	return limit
}

// hasRoom reports whether another connection may be accepted.
func (s *Server) hasRoom() bool {
	return s.waiting.n.Load() < int64(s.o.MaxConnecting) && (s.o.MaxSockets <= 0 || s.sockets.Load() < int64(s.o.MaxSockets))
}

// crowded reports whether connections that are not admitted use more than half of their limits.
func (s *Server) crowded() bool {
	return 2*s.waiting.n.Load() > s.maxConnecting() || 2*s.waiting.bytes.Load() > s.o.MaxConnectingBytes
}

// awaitRoom waits until another connection may be accepted, or the listener is closed.
func (ln *Listener) awaitRoom() {
	for !ln.s.hasRoom() {
		if clock.Sleep(ln.life, 5*time.Millisecond) != nil {
			return
		}
	}
}

// admitted removes c from the counts of pending connections. The owner calls it once, when c is admitted or ends before
// that.
func (c *Conn) admitted() {
	c.l.s.waiting.n.Add(-1)
	if c.tail != nil {
		c.l.s.waiting.bytes.Add(-int64(cap(c.tail.b)))
	}
	if c.admission == counted {
		c.lis.filter.admitted(c.Peer().Addr())
	}
}

// setTail replaces the tail and counts its memory.
func (c *Conn) setTail(i *buffer) {
	if c.connecting {
		n := 0
		if i != nil {
			n = cap(i.b)
		}
		if c.tail != nil {
			n -= cap(c.tail.b)
		}
		c.l.s.waiting.bytes.Add(int64(n))
	}
	c.tail = i
}

// handshakeSlots returns the current limit on running TLS handshakes. They may take seconds each, so they must leave
// some room for other connections. Otherwise all listeners would stop accepting.
func (s *Server) handshakeSlots() int {
	pending := int(s.maxConnecting())
	reserved := max(pending/16, 1)
	return min(s.o.MaxHandshakes, max(pending-reserved, 1))
}

// mustMakeRoom reports whether c should be closed to make room for new connections. This is the case if the server is
// crowded, and has waited longer than makeRoomAfter for the peer to finish connecting. A peer whose TLS handshake was
// slow gets more time, because the WebSocket upgrade and the first message may need a round trip each.
func (c *Conn) mustMakeRoom(t *Turn) bool {
	if !c.connecting || c.ended || c.pause != running {
		return false
	}
	if c.hasHello() {
		return c.tls().mustMakeRoom()
	}
	s := c.l.s
	limit := s.makeRoomAfter
	if l := c.tls(); l != nil {
		limit += uint32(l.slack)
	}
	return int32(t.tick-c.seen) > int32(limit) && s.crowded()
}

// hasHello reports whether c has a TLS handshake that is queued or running. The owner calls it.
func (c *Conn) hasHello() bool {
	l := c.tls()
	return l != nil && l.hs != nil && l.hs.ticket != nil
}

// mustMakeRoom is Conn.mustMakeRoom for a handshake that is queued or running.
func (l *tlsConn) mustMakeRoom() bool {
	s := l.c.l.s
	h := l.hs
	if h.queued() {
		return s.waitedTooLong(time.Since(h.ticket.arrived))
	}
	if h.isSample || l.clientTime(h) <= s.handshakeLimits.gracePeriod() {
		return false
	}
	return s.handshakes.lacksSlots() || l.c.lis.filter.crowded(l.c.Peer().Addr())
}

// waitedTooLong reports whether to turn away a client that has waited this long for its handshake to start. Either it
// can no longer finish, or it is in a flood that keeps newer clients in the system's accept queue.
func (s *Server) waitedTooLong(waited time.Duration) bool {
	if s.handshakeLimits.tooLate(waited) {
		return true
	}
	return s.handshakeLimits.tooLateInFlood(waited) && s.crowded() && s.handshakes.lacksSlots()
}

// checkMemory ends c if there is no memory for its incomplete message.
func (c *Conn) checkMemory(t *Turn) {
	s := c.l.s
	if c.connecting && c.tail != nil && c.pause == running && s.waiting.bytes.Load() > s.o.MaxConnectingBytes {
		c.endCrowded(t)
	}
}

// endCrowded ends c to make room for new connections.
func (c *Conn) endCrowded(t *Turn) {
	switch {
	case c.ended:
	case c.hasHello():
		c.end(t, errHandshakeOverload)
	default:
		c.l.s.waiting.ended.Add(1)
		c.end(t, ErrCrowded)
	}
}

// nextCheck returns the tick at which checkDeadline should next run. That is c's timeout, or an earlier tick if c is
// still connecting and might have to be closed to make room.
func (c *Conn) nextCheck(tick uint32) uint32 {
	due := c.due()
	if !c.connecting || c.ended {
		return due
	}
	soon := tick + c.l.s.makeRoomAfter + 1
	if c.hasHello() { // its limits change with the load
		soon = tick + 1
	}
	if int32(soon-due) < 0 {
		return soon
	}
	return due
}
