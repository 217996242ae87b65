package api

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// connLimiter limits the connections of the HTTP server. A connection above the limit replaces the one that has been
// idle longest; if none is idle, it is closed. Connections of the control socket do not count, so that local
// administrators always get in.
type connLimiter struct {
	max int
	// commands counts the running calls that send commands. They may wait for long, so up to maxRequests are on top of
	// max.
	commands atomic.Int32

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

// isFull reports whether a new connection must replace another. The caller holds mu.
func (x *connLimiter) isFull() bool {
	return len(x.conns) >= x.max+min(int(x.commands.Load()), maxRequests)
}

// awaitCommands delays a new connection briefly during a burst of commands, until the earlier connections have been
// read. They would otherwise look idle, and be closed.
func (x *connLimiter) awaitCommands() {
	const longest = 200 // milliseconds
	for range longest {
		x.mu.Lock()
		mustWait := x.isFull() && x.commands.Load() > 0
		x.mu.Unlock()
		if !mustWait {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// follow tracks the state of a connection and enforces the limit. It is the server's ConnState callback.
func (x *connLimiter) follow(c net.Conn, s http.ConnState) {
	if c.LocalAddr().Network() == "unix" {
		return
	}
	if s == http.StateNew {
		x.awaitCommands()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch s {
	case http.StateClosed, http.StateHijacked:
		delete(x.conns, c)
		return
	case http.StateNew:
		if x.isFull() {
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
