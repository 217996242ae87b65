package api

import (
	"net"
	"net/http"
	"sync"
)

// connLimiter limits the connections of the HTTP server. A connection above the limit replaces the one that has been
// idle longest; if none is idle, it is closed. Connections of the control socket do not count, so that local
// administrators always get in.
type connLimiter struct {
	max     int
	mu      sync.Mutex
	conns   map[net.Conn]activity
	changes uint64 // number of state changes
}

// activity is the state of a connection.
type activity struct {
	busy  bool   // it is processing a request
	since uint64 // number of the change that led to this state
}

func newConnLimiter(most int) *connLimiter {
	return &connLimiter{max: most, conns: map[net.Conn]activity{}}
}

// follow tracks the state of a connection and enforces the limit. It is the server's ConnState callback.
func (x *connLimiter) follow(c net.Conn, s http.ConnState) {
	if c.LocalAddr().Network() == "unix" {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch s {
	case http.StateClosed, http.StateHijacked:
		delete(x.conns, c)
		return
	case http.StateNew:
		if len(x.conns) >= x.max {
			out := x.idlest(c)
			delete(x.conns, out)
			closeNow(out)
			if out == c {
				return
			}
		}
	default:
		if _, there := x.conns[c]; !there { // it was closed to make room
			return
		}
	}
	x.changes++
	x.conns[c] = activity{s == http.StateActive, x.changes}
}

// idlest returns the connection that has been idle longest, or c if no connection is idle.
func (x *connLimiter) idlest(c net.Conn) net.Conn {
	out := c
	since := x.changes + 1
	for other, s := range x.conns {
		if !s.busy && s.since < since {
			out = other
			since = s.since
		}
	}
	return out
}

// closeNow closes a connection immediately. It skips the TLS shutdown, which could block.
func closeNow(c net.Conn) {
	if t, ok := c.(*optionalTLS); ok {
		c = t.Conn
	}
	_ = c.Close() // nothing uses it any more
}
