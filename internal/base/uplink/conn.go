// Package uplink tells a slow upload from a dead peer. A peer cannot answer before it has the question, so a time limit
// for an answer must not end while the bytes ahead of it still move. Start with Conn.Extend.
package uplink

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	// SlowestRate is the speed of the narrowest line that must work, in bytes a second.
	SlowestRate = 2000
	// minBacklog is how many bytes must have waited before their departure is a sign of life. The machine of a frozen
	// server still acknowledges pings and small messages.
	minBacklog = 2 << 10
	// sampleEvery is how often a Conn looks at its backlog during an upload.
	sampleEvery = 250 * time.Millisecond
	// writeStep is the size of a write if the system does not show the send queue. Each finished step is progress.
	writeStep = 16 << 10
	// maxHidden limits the time that bytes are assumed to spend in buffers that a Conn cannot see.
	maxHidden = 2 * time.Minute
)

// Conn is a connection that watches its written bytes leave. Only one goroutine at a time may write.
type Conn struct {
	net.Conn
	// WriteTimeout makes a Write fail if no byte leaves for so long; 0: never. Set it before the first Write.
	WriteTimeout time.Duration

	socket socket // zero if the send queue is unknown

	mu               sync.Mutex // guards the fields below
	offered, written int64      // bytes that were passed to Write, and that the connection has taken
	last             sample
	sampler          *time.Timer // nil unless an upload is watched
	stopped          bool
	writeBy          time.Time // the write deadline
	movedAt          time.Time // when bytes of a backlog last left
	arriveBy         time.Time // when the bytes that have left would be through the narrowest line
}

// sample is the state of an upload, in bytes.
type sample struct{ offered, left, waiting int64 }

// Watch returns a Conn that writes to c. It costs nothing while little is written.
func Watch(c net.Conn) *Conn { return &Conn{Conn: c, socket: socketOf(c)} }

// DialFunc is the type of net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that watches each connection of dial.
func Dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return Watch(c), nil
	}
}

// find returns c or the first connection below it that is a T.
func find[T any](c net.Conn) (found T, ok bool) {
	for {
		found, ok = c.(T)
		wrapper, wraps := c.(interface{ NetConn() net.Conn })
		if ok || !wraps {
			return found, ok
		}
		c = wrapper.NetConn()
	}
}

// Extend returns when to give up on an answer that is usually due at the deadline. The peer gets the time patience
// after the last bytes of an upload have moved. It gets up to that time again if the upload may still be in the buffer
// of a proxy, or in a send queue that the system does not show. c may be nil.
func (c *Conn) Extend(deadline time.Time, patience time.Duration) time.Time {
	return c.extend(deadline, patience, patience)
}

// extend is like Extend, and allows up to the time hidden for buffers that it cannot see.
func (c *Conn) extend(deadline time.Time, patience, hidden time.Duration) time.Time {
	if c == nil {
		return deadline
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	deadline = clock.Later(deadline, c.movedAt.Add(patience))
	if c.last.waiting >= minBacklog { // the bytes are stuck here, and not hidden
		return deadline
	}
	return deadline.Add(min(max(c.arriveBy.Sub(deadline), 0), hidden))
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (written int, _ error) {
	step := len(b)
	if !c.socket.isKnown() {
		step = writeStep
	}
	c.count(len(b), 0)
	for written < len(b) {
		n, err := c.Conn.Write(b[written:min(written+step, len(b))])
		written += n
		c.count(0, n)
		isSlow := c.WriteTimeout > 0 && n > 0 && errors.Is(err, os.ErrDeadlineExceeded) && !c.socket.isKnown()
		if err != nil && !isSlow {
			c.Stop()
			return written, err
		}
	}
	return written, nil
}

// count records the beginning or the progress of a Write.
func (c *Conn) count(offered, written int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offered += int64(offered)
	c.written += int64(written)
	if c.stopped || c.written == c.offered {
		return
	}
	c.extendWrite()
	if c.sampler == nil && c.offered-c.last.offered >= minBacklog {
		c.sampler = time.AfterFunc(sampleEvery, c.takeSample)
	}
}

// extendWrite gives a Write the whole WriteTimeout again. The caller holds mu.
func (c *Conn) extendWrite() {
	if c.WriteTimeout > 0 && time.Until(c.writeBy) < c.WriteTimeout {
		c.writeBy = time.Now().Add(c.WriteTimeout * 5 / 4) // extra time, so that not every Write sets a deadline
		_ = c.SetWriteDeadline(c.writeBy)                  // Write reports a closed connection
	}
}

func (c *Conn) takeSample() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return
	}
	s := sample{offered: c.offered, left: c.written, waiting: c.offered - c.written}
	if c.socket.isKnown() {
		acknowledged, queued := c.socket.progress()
		s.left = max(acknowledged, c.last.left) // a closed socket reports nothing
		s.waiting += queued
	}
	now := time.Now()
	moved := min(s.left-c.last.left, SlowestRate*int64(maxHidden/time.Second))
	if moved > 0 && c.last.waiting >= minBacklog {
		c.movedAt = now
		c.extendWrite()
	}
	hidden := max(c.arriveBy.Sub(now), 0) + time.Duration(moved)*time.Second/SlowestRate
	c.arriveBy = now.Add(min(hidden, maxHidden))
	c.last = s
	if s.waiting >= minBacklog {
		c.sampler.Reset(sampleEvery)
	} else {
		c.sampler = nil
	}
}

// Stop ends the watch. Afterwards the Conn leaves the write deadline alone.
func (c *Conn) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	if c.sampler != nil {
		c.sampler.Stop()
	}
}
