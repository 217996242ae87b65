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
	// bytesPerSlot is the memory that the backlog may use per slot of Options.Inbox.
	bytesPerSlot = 256 << 10
	// messageOverhead is the approximate memory that a waiting message uses in addition to its packet.
	messageOverhead = 384
	// stallTime is how long the handlers may make no progress before the client assumes that they are blocked in a call
	// that waits for the server.
	stallTime = time.Second
)

// backlog holds the counts that decide whether the reader pauses: the received messages that handlers have not
// finished, and the callers that are waiting for the server. Client.mu guards it.
//
// The reader normally pauses when the inbox is full. That can deadlock: a handler may be waiting for an answer from the
// server, while that answer is stuck behind unread messages. So the reader keeps reading while any caller waits, up to
// the limits that Options.Inbox describes.
type backlog struct {
	callers       int   // calls that wait for the server
	qos0Bytes     int64 // memory used by QoS 0 messages
	reliable      int   // number of QoS 1 and 2 messages
	reliableBytes int64 // memory used by QoS 1 and 2 messages

	// These flags are set when the handlers stall while the backlog is at a limit. They are cleared when the inbox has
	// room again.
	shedding bool          // QoS 0 messages beyond the limit are dropped
	warned   bool          // the dropping has been logged
	jammed   bool          // calls that would wait for the server fail with ErrInboxFull
	jam      chan struct{} // closed while jammed
}

// add updates the counts for a message that enters the backlog (n is 1) or leaves it (n is -1).
func (b *backlog) add(a arrival, n int) {
	bytes := int64(n) * (int64(a.size) + messageOverhead)
	if a.reliable {
		b.reliable += n
		b.reliableBytes += bytes
	} else {
		b.qos0Bytes += bytes
	}
}

// qos0AtLimit reports whether the inbox is full and its QoS 0 messages have reached their memory limit; mu is held.
func (c *Client) qos0AtLimit() bool {
	return c.unhandled >= c.o.Inbox && c.backlog.qos0Bytes >= int64(c.o.Inbox)*bytesPerSlot
}

// reliableAtLimit reports whether the QoS 1 and 2 messages in the backlog have reached their memory limit, and also
// outnumber the client's Receive Maximum. This never happens with a server that respects the Receive Maximum. mu is
// held.
func (c *Client) reliableAtLimit() bool {
	return c.backlog.reliable > int(c.o.ReceiveMaximum) && c.backlog.reliableBytes >= int64(c.o.Inbox)*bytesPerSlot
}

// sheds reports whether the QoS 0 message m must be dropped to keep the reader going; see endStall. If so, it counts m
// as dropped. mu is held.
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

// awaitServer waits for the next broadcast. Use it instead of awaitChange when progress depends on the server, as when
// waiting for a packet or for room to write. It registers the caller in the backlog, so that the reader keeps reading.
// mu is held, and is released during the wait.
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

// addCaller records that one more caller is waiting for the server; mu is held.
//
// If the reader is paused, the first caller wakes it with a broadcast. Later callers must not broadcast: a broadcast
// also wakes the waiting callers, so two of them would wake each other forever.
func (c *Client) addCaller() {
	c.backlog.callers++
	if c.backlog.callers == 1 && c.paused.Load() {
		c.broadcast()
	}
}

// awaitRoom blocks the reader while too many messages are waiting for handlers, or too many acknowledgements are
// waiting to be written.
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
	case c.reliableAtLimit():
		return !c.unclaimed.review // the reader itself passes unclaimed messages on
	case c.o.Inline || c.unhandled < c.o.Inbox:
		return false
	case b.callers == 0 || b.jammed:
		return true
	}
	return c.qos0AtLimit() && !b.shedding
}

// endStall breaks a deadlock in which a handler waits for the server while the reader waits for that handler. Normally
// it lets the reader continue by dropping new QoS 0 messages. If the backlog of QoS 1 and 2 messages is at its limit,
// it instead fails the waiting calls with ErrInboxFull. mu is held.
func (c *Client) endStall() {
	b := &c.backlog
	if !c.reliableAtLimit() {
		b.shedding = true
		return
	}
	b.jammed = true
	close(b.jam)
	c.broadcast()
}

// windowWatch detects that the server cannot send the response to a request, because its window of unacknowledged
// messages is full.
type windowWatch struct {
	ticks      <-chan time.Time // when to check; nil if the response has QoS 0, or the caller cannot be a handler
	firstToAck uint32           // Client.firstToAck at the last check
	since      time.Time        // when a check last saw progress
}

// watchWindow returns the windowWatch for a request. The watch is inactive unless the response could get stuck, which
// requires two things. A handler must be running. And another subscription with QoS 1 or 2 must match responseTopic,
// which may raise the QoS of the response above 0 [MQTT-3.3.4-2].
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

// windowIsStuck reports whether the server seems unable to send, because a blocked handler has left too many messages
// unacknowledged. That is certain once their count reaches the client's Receive Maximum. But the server may use a lower
// limit, and there is no Receive Maximum before MQTT 5.0. So the window also counts as stuck if several messages are
// waiting and none has been acknowledged for Options.AckTimeout.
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
