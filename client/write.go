package client

import (
	"fmt"
	"math"
	"runtime"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/packet"
)

// wakeWriter wakes the writer.
func (c *Client) wakeWriter() { background.Wake(c.wake) }

// outgoing returns the write buffer, for the caller to append a packet. If the buffer is empty, it also wakes the
// writer. mu is held.
func (c *Client) outgoing() []byte {
	if len(c.out) == 0 {
		c.wakeWriter()
	}
	return c.out
}

// sendPacket encodes a packet for the writer; mu is held and there is a connection.
func (c *Client) sendPacket(p packet.Packet) {
	c.out = p.Append(c.outgoing(), c.conn.version)
	c.stats.PacketsOut++
}

// record queues r for the Store, if the client has one; mu is held. Any packet encoded after this call is sent only
// once r has been committed.
func (c *Client) record(r Record) {
	if c.o.Store == nil {
		return
	}
	if len(c.records) == 0 {
		c.recordBatch++
		c.wakeWriter()
	}
	c.records = append(c.records, r)
}

// write commits records and sends packets until the client ends.
func (c *Client) write() {
	t := time.NewTimer(math.MaxInt64)
	defer t.Stop()
	var b batch
	var conn *connection // connection for which the timer is set, nil if the timer must be set
	var set int64        // when the timer was set
	for {
		slim := false
		select {
		case <-c.wake:
		case <-t.C:
			conn = nil
			if slim = b.link == nil || b.link.sentAt <= set; slim {
				b = batch{}
				c.releaseBuffers()
			}
		case <-c.ctx.Done():
			return
		}
		for c.flush(&b) {
		}
		if conn != nil && conn == b.link {
			continue // the timer may fire early, and is then set again
		}
		next := c.checkKeepAlive()
		conn = b.link
		set = c.since()
		if slim {
			conn = nil
		} else {
			next = min(next, releaseAfter)
		}
		t.Reset(next)
	}
}

// batch is the data of one write, and its connection.
type batch struct {
	link      *connection
	out       []byte
	onWritten []func(Receipt, error)
}

// spareBytes is the largest write buffer that is kept while there is little traffic.
const spareBytes = 4 << 10

// releaseAfter is the idle time after which buffers are released.
const releaseAfter = 10 * time.Second

// releaseBuffers frees memory that is kept only for reuse.
func (c *Client) releaseBuffers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.out) == 0 {
		c.out = nil
		c.onWritten = nil
	}
	if len(c.inbox) == 0 {
		c.inbox = nil
	}
	if len(c.finished) == 0 {
		c.finished = nil
	}
	c.spareFinished = nil
	c.spareRecords = nil
	c.sparePublishes = nil
	c.routes = routes{}
	c.pending.release()
	c.queuedQoS0.release()
	c.toAck.release()
}

// flush commits and sends what is queued. It reports whether more messages may be waiting for room.
func (c *Client) flush(b *batch) bool {
	c.mu.Lock()
	if c.backlog.callers > 1 { // several callers publish synchronously: let them add their messages to this write
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	conn := c.conn
	b.link = conn
	disconnected := conn != nil && conn.disconnectEncoded
	if conn != nil && !disconnected {
		c.pump()
		if conn.disconnect != nil {
			c.sendPacket(conn.disconnect)
			conn.disconnectEncoded = true
		}
	}
	// Take the filled buffers, and leave the emptied buffers of the previous batch in their place.
	b.out, c.out = c.out, b.out
	c.out = c.out[:0]
	c.answers = 0
	failed := conn != nil && conn.failure != nil
	if !failed {
		c.writtenSeq = c.encodedSeq
	}
	b.onWritten, c.onWritten = c.onWritten, b.onWritten
	c.onWritten = c.onWritten[:0]
	n := c.recordBatch
	rest := len(c.records)
	c.unlock()
	if len(b.out)+rest == 0 {
		return false
	}
	if err := c.commit(n); err != nil {
		c.wrote(b, err)
		return false
	}
	var err error
	switch {
	case disconnected: // nothing may follow a DISCONNECT [MQTT-3.14.4-1]
		err = errNewWill
	case failed:
		err = conn.failure
	case conn != nil && len(b.out) > 0:
		err = c.writeOut(conn, b.out)
		if err == nil && conn.disconnectEncoded {
			conn.disconnectWritten.Store(true)
			conn.closeWrite()
		}
	}
	c.wrote(b, err)
	more := len(b.out) >= outFull
	if cap(b.out) > spareBytes && len(b.out) < cap(b.out)/4 {
		b.out = nil
		b.onWritten = nil
	}
	return more
}

// watchUplink prepares a connection for the writer. The write timeout detects a server that has stopped reading. The
// keep-alive check cannot detect that, because its PINGREQ would be stuck behind the blocked write.
func (c *Client) watchUplink(conn *connection) {
	conn.uplink = uplink.Watch(conn.Conn)
	if conn.keepAlive > 0 {
		conn.uplink.WriteTimeout = conn.keepAlive + c.o.AckTimeout
	}
	hidden.Get(c).Use(conn.uplink)
}

// writeOut writes b to the connection, and closes the connection on error.
func (c *Client) writeOut(conn *connection, b []byte) error {
	c.traceOut(b, conn.version)
	if _, err := conn.uplink.Write(b); err != nil {
		conn.fail(fmt.Errorf("write: %w", err))
		return err
	}
	conn.sentAt = c.since()
	return nil
}

// pingDeadline returns when the open PINGREQ counts as unanswered, in nanoseconds since Client.start.
func (c *Client) pingDeadline(conn *connection) int64 {
	usual := c.start.Add(time.Duration(conn.pingAt) + c.o.AckTimeout)
	return int64(conn.uplink.Extend(usual, conn.keepAlive+c.o.AckTimeout).Sub(c.start))
}

// wrote runs the callbacks of a completed write and wakes callers that wait for room.
func (c *Client) wrote(b *batch, err error) {
	c.mu.Lock()
	c.stats.BytesOut += uint64(len(b.out))
	if err != nil {
		c.stats.Dropped += uint64(len(b.onWritten))
		err = fmt.Errorf("publish at QoS 0: %w", err)
	}
	c.broadcast()
	c.mu.Unlock()
	for _, done := range b.onWritten {
		done(Receipt{}, err)
	}
	clear(b.onWritten)
}

// closeWrite closes only the sending side if possible, so that a DISCONNECT is not lost when the server is still
// sending.
func (conn *connection) closeWrite() {
	if w, ok := conn.Conn.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		return
	}
	conn.Close()
}

// commit blocks until the Store holds all batches of records up to and including batch n. If no commit is in progress,
// the caller itself commits all queued records. A publisher therefore does not depend on the writer goroutine, which
// may be blocked on the network.
func (c *Client) commit(n uint64) error {
	c.mu.Lock()
	for c.committedBatch < n && c.committing {
		c.awaitChange(nil)
	}
	switch {
	case c.committedBatch >= n:
		c.mu.Unlock()
		return nil
	case c.storeErr != nil:
		defer c.mu.Unlock()
		return c.storeErr
	}
	records := c.records
	upTo := c.recordBatch
	c.records = c.spareRecords[:0]
	c.committing = true
	c.mu.Unlock()
	err := c.o.Store.Commit(records)
	c.mu.Lock()
	clear(records)
	c.spareRecords = records
	c.committing = false
	if cap(records) > 1024 {
		c.spareRecords = nil
	}
	if err == nil {
		c.committedBatch = upTo
	} else {
		c.storeErr = fmt.Errorf("store the session: %w", err)
	}
	err = c.storeErr
	c.broadcast()
	c.mu.Unlock()
	if err != nil {
		c.end(err)
	}
	return err
}

// checkKeepAlive sends a PINGREQ if one is due and closes the connection if the last one was not answered. It
// returns the time until the next check.
func (c *Client) checkKeepAlive() time.Duration {
	c.mu.Lock()
	conn := c.conn
	leaving := c.leaving
	c.mu.Unlock()
	if conn == nil || conn.keepAlive == 0 || leaving {
		return math.MaxInt64
	}
	// Ping 10 % early, but at most 5 s. [MQTT-3.1.2-20]
	every := int64(conn.keepAlive - min(conn.keepAlive/10, 5*time.Second))
	now := c.since()
	heard := c.lastRead.Load()
	if (conn.pingAt != 0 && heard >= conn.pingAt) || c.paused.Load() {
		conn.pingAt = 0
	}
	if conn.pingAt != 0 && now >= c.pingDeadline(conn) {
		conn.fail(ErrKeepAlive)
		return math.MaxInt64
	}
	quiet := now-conn.sentAt >= every
	if quiet || (conn.pingAt == 0 && now-heard >= every && !c.paused.Load()) {
		b := (&packet.Pingreq{}).Append(nil, conn.version)
		if c.writeOut(conn, b) != nil {
			return math.MaxInt64
		}
		if conn.pingAt == 0 {
			conn.pingAt = now // set after the write would be too late: the answer may have been read already
		}
		c.mu.Lock()
		c.stats.PacketsOut++
		c.stats.BytesOut += uint64(len(b))
		c.mu.Unlock()
		now = conn.sentAt
	}
	next := conn.sentAt + every
	if conn.pingAt != 0 {
		next = min(next, c.pingDeadline(conn))
	} else if !c.paused.Load() {
		next = min(next, heard+every)
	}
	return max(time.Duration(next-now), time.Millisecond)
}

// traceOut passes the packets in b to Trace.Packet.
func (c *Client) traceOut(b []byte, v packet.Version) {
	if c.o.Trace.Packet == nil {
		return
	}
	at := time.Now()
	for len(b) > 0 {
		n, _, err := packet.Frame(b, 0)
		if err != nil || n == 0 {
			return
		}
		c.o.Trace.Packet(PacketEvent{Sent: true, At: at, Bytes: b[:n], Version: v})
		b = b[n:]
	}
}

// aliases assigns topic aliases for sent messages on one connection.
type aliases struct {
	max    int
	byName map[string]uint16
	names  []string // indexed by alias - 1
	used   []bool   // since the last replacement check
	hand   int
	misses int
}

// replaceAfter limits how often topic aliases are reassigned once all are taken. After this many lookups have found no
// alias, the client makes one attempt to reassign an alias that has not been used recently.
const replaceAfter = 8

// lookup returns the alias for a topic, or 0 if it has none. known reports that the server already has the alias.
func (a *aliases) lookup(name []byte) (alias uint16, known bool) {
	if a.max == 0 || len(name) < 3 { // the alias property itself takes three bytes
		return 0, false
	}
	if n, ok := a.byName[string(name)]; ok {
		a.used[n-1] = true
		return n, true
	}
	if len(a.names) < a.max {
		if a.byName == nil {
			a.byName = make(map[string]uint16)
		}
		a.names = append(a.names, string(name))
		a.used = append(a.used, false)
		a.byName[string(name)] = uint16(len(a.names))
		return uint16(len(a.names)), false
	}
	a.misses++
	if a.misses < replaceAfter {
		return 0, false
	}
	a.misses = 0
	i := a.hand
	a.hand = (a.hand + 1) % len(a.names)
	if a.used[i] {
		a.used[i] = false
		return 0, false
	}
	delete(a.byName, a.names[i])
	a.names[i] = string(name)
	a.byName[a.names[i]] = uint16(i + 1)
	return uint16(i + 1), false
}
