package client

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// maxAnswers is the number of unsent acknowledgements at which the client stops reading. A server that reads its
	// connection never causes so many.
	maxAnswers = 1 << 17
	// placeBytes is the memory that a backlog may take for each place of Options.Inbox.
	placeBytes = 256 << 10
	// messageOverhead is about the memory of a waiting message beside its packet.
	messageOverhead = 384
	// stallTime is the time without a finished handler after which handlers count as waiting for the server.
	stallTime = time.Second
)

// backlog accounts for the received messages that no handler has finished, and for the callers that wait for the
// server. The answers for those callers are behind further messages, so the reader must go on although the inbox is
// full. Options.Inbox describes the limits.
type backlog struct {
	callers       int   // that wait for the server
	qos0Bytes     int64 // memory of the messages with QoS 0
	promised      int   // messages with QoS 1 or 2
	promisedBytes int64 // their memory

	// These states begin with a stall at a limit, and last until the inbox has room.
	shedding bool          // QoS 0 messages beyond the limit are dropped
	warned   bool          // the log has said so
	jammed   bool          // no caller can wait for the server
	jam      chan struct{} // closed while jammed
}

// add counts a message that comes (n is 1) or leaves (n is -1).
func (b *backlog) add(a arrival, n int) {
	bytes := int64(n) * (int64(a.size) + messageOverhead)
	if a.promised {
		b.promised += n
		b.promisedBytes += bytes
	} else {
		b.qos0Bytes += bytes
	}
}

// qos0AtLimit reports whether the QoS 0 messages have used up their memory; mu is held.
func (c *Client) qos0AtLimit() bool {
	return c.unhandled >= c.o.Inbox && c.backlog.qos0Bytes >= int64(c.o.Inbox)*placeBytes
}

// promisedAtLimit reports the same for QoS 1 and 2. A server that keeps to the Receive Maximum never causes that.
func (c *Client) promisedAtLimit() bool {
	return c.backlog.promised > int(c.o.ReceiveMaximum) && c.backlog.promisedBytes >= int64(c.o.Inbox)*placeBytes
}

// sheds reports whether a QoS 0 message is dropped, and counts it if so; mu is held.
func (c *Client) sheds(m *Received) bool {
	b := &c.backlog
	if !b.shedding || b.callers == 0 || !c.qos0AtLimit() {
		return false
	}
	c.stats.Dropped++
	if !b.warned {
		b.warned = true
		c.alarm.Warn("the MQTT client drops QoS 0 messages, because its inbox is full while a call waits for the server",
			"client", c.session.ClientID, "topic", m.Topic, "waiting", c.unhandled, "hint", "subscribe with QoS 1, or raise Options.Inbox")
	}
	return true
}

// beginWait registers a caller that waits for the server, until endWait. The caller must give up with ErrInboxFull when
// the returned channel is closed.
func (c *Client) beginWait() (jam <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addCaller()
	return c.backlog.jam
}

func (c *Client) endWait() {
	c.mu.Lock()
	c.backlog.callers--
	c.mu.Unlock()
}

// awaitServer is awaitChange for a change that needs a packet of the server, or room in the connection; mu is held.
func (c *Client) awaitServer(ctx context.Context) error {
	if c.backlog.jammed {
		return ErrInboxFull
	}
	c.addCaller()
	changed := c.awaitChange(ctx.Done())
	c.backlog.callers--
	if !changed {
		return context.Cause(ctx)
	}
	return nil
}

// addCaller wakes the reader only for the first caller. Otherwise two of them would wake each other without end.
func (c *Client) addCaller() {
	c.backlog.callers++
	if c.backlog.callers == 1 && c.paused.Load() {
		c.broadcast()
	}
}

// awaitRoom blocks the reader while too many messages wait for handlers, or too many acknowledgements for the
// connection.
func (c *Client) awaitRoom(conn *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &c.backlog
	var since time.Time // since when callers have waited without any progress of the handlers
	for unhandled := 0; c.mustPause() && !c.ended && conn.cause.Load() == nil; {
		c.paused.Store(true)
		if b.callers == 0 || b.jammed || c.answers >= maxAnswers {
			since = time.Time{}
			c.awaitChange(nil)
			continue
		}
		if since.IsZero() || c.unhandled != unhandled {
			since = time.Now()
			unhandled = c.unhandled
		}
		if time.Since(since) >= stallTime {
			c.endStall()
			continue
		}
		ctx, cancel := context.WithDeadline(context.Background(), since.Add(stallTime))
		c.awaitChange(ctx.Done())
		cancel()
	}
	if c.unhandled < c.o.Inbox {
		b.shedding = false
		b.warned = false
	}
	if b.jammed {
		b.jammed = false
		b.jam = make(chan struct{})
	}
	if c.paused.Load() {
		c.lastRead.Store(c.since())
		c.paused.Store(false)
		c.wakeWriter()
	}
}

// mustPause reports whether the reader has to wait; mu is held.
func (c *Client) mustPause() bool {
	b := &c.backlog
	switch {
	case c.answers >= maxAnswers:
		return true
	case c.promisedAtLimit():
		return !c.unclaimed.review // the reader itself passes unclaimed messages on
	case c.o.Inline || c.unhandled < c.o.Inbox:
		return false
	case b.callers == 0 || b.jammed:
		return true
	}
	return c.qos0AtLimit() && !b.shedding
}

// endStall lets handlers go on that wait for the server while the reader waits for them; mu is held.
func (c *Client) endStall() {
	b := &c.backlog
	if !c.promisedAtLimit() {
		b.shedding = true
		return
	}
	b.jammed = true
	close(b.jam)
	c.broadcast()
}

// windowWatch follows the server's window for a response that needs a place in it.
type windowWatch struct {
	ticks      <-chan time.Time // nil if the response passes a full window, or no handler can be the caller
	firstToAck uint32
	since      time.Time // of the last acknowledgement
}

// watchWindow begins to watch if a handler runs, and another subscription raises the QoS of a response [MQTT-3.3.4-2].
func (c *Client) watchWindow(responseTopic string) windowWatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.handling {
		return windowWatch{}
	}
	for _, all := range c.tree.Matching(responseTopic) {
		if slices.ContainsFunc(all, func(f *subscribed) bool { return f.s.QoS > 0 && !f.group.responses }) {
			return windowWatch{time.Tick(stallTime), c.firstToAck, time.Now()}
		}
	}
	return windowWatch{}
}

// windowIsStuck reports whether the window counts as full of messages that wait for a handler. The client knows only
// an upper limit of its size, and none before MQTT 5.0.
func (c *Client) windowIsStuck(w *windowWatch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil || !c.handling || c.firstToAck != w.firstToAck {
		w.firstToAck = c.firstToAck
		w.since = time.Now()
		return false
	}
	full := c.conn.version >= packet.V5 && c.toAck.n >= int(c.o.ReceiveMaximum)
	return full || (c.toAck.n > 1 && time.Since(w.since) >= c.o.AckTimeout)
}
