package client

import "context"

// arrival is a received message and its handlers.
type arrival struct {
	m  *Received
	to *route
}

func (a *arrival) call() {
	if a.m.c.o.Encryption != nil && !a.m.decrypt() {
		return
	}
	for _, h := range a.to.handlers {
		h(a.m)
	}
}

// handle calls handlers until no messages are left.
func (c *Client) handle() {
	var batch []arrival
	for {
		c.mu.Lock()
		clear(batch)
		batch, c.inbox = c.inbox, batch[:0]
		if len(batch) == 0 {
			c.handling = false
			c.broadcast()
			c.mu.Unlock()
			return
		}
		ended := c.ended
		c.mu.Unlock()
		for i := range batch {
			if ended && !c.stillWants(batch[i].m) {
				continue
			}
			batch[i].call()
			c.mu.Lock()
			c.handled(batch[i].m)
			ended = c.ended
			if c.unhandled == c.o.Inbox/2 || ended {
				c.broadcast()
			}
			c.unlock()
		}
		if cap(batch) > 1024 {
			batch = nil
		}
	}
}

// stillWants reports whether to pass on a message after the client has ended: only if the connection ended it and
// the server will not send the message again. Otherwise the message is dropped.
func (c *Client) stillWants(m *Received) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lingers && (m.QoS == 0 || c.o.SessionExpiry == 0) {
		return true
	}
	c.stats.Dropped++
	c.unhandled--
	return false
}

// awaitHandlers waits for handlers after the client has ended: for all queued messages if they are still delivered,
// and with a Store for the running handler, so that its message is recorded. It gives up after AckTimeout, because
// the handler may itself be waiting in Close.
func (c *Client) awaitHandlers() {
	inTime := true
	c.mu.Lock()
	for inTime && c.handling && (c.lingers || c.o.Store != nil) {
		ctx, cancel := context.WithTimeout(context.Background(), c.o.AckTimeout)
		inTime = c.awaitChange(ctx.Done())
		cancel()
	}
	c.mu.Unlock()
	if !inTime {
		c.log.Warn("a handler is still running, no longer waiting for it", "after", c.o.AckTimeout)
		c.end(nil)
	}
}

// handled updates the state after a message's handlers have returned; mu is held.
func (c *Client) handled(m *Received) {
	c.unhandled--
	switch {
	case m.QoS == 0:
		c.processed(m)
	case !c.o.ManualAck:
		c.acknowledge(m)
	}
}

// handleInline calls handlers on the reading goroutine.
func (c *Client) handleInline(conn *connection) {
	for i := range conn.inline {
		conn.inline[i].call()
	}
	c.mu.Lock()
	for i := range conn.inline {
		c.handled(conn.inline[i].m)
	}
	c.unlock()
	clear(conn.inline)
	conn.inline = conn.inline[:0]
}

// maxAnswers is the number of unsent acknowledgements at which the client stops reading. A server that reads its
// connection never causes so many.
const maxAnswers = 1 << 17

// awaitRoom blocks the reader while too many messages wait for handlers or too many acknowledgements for the
// connection. While callers wait for acknowledgements, sixteen times as many messages may wait, because a blocked
// caller may be a handler.
func (c *Client) awaitRoom(conn *connection) {
	full := func() bool {
		most := c.o.Inbox
		if c.blocked > 0 {
			most *= 16
		}
		return c.answers >= maxAnswers || !c.o.Inline && c.unhandled >= most
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for full() && !c.ended && conn.cause.Load() == nil {
		c.paused.Store(true)
		c.awaitChange(nil)
	}
	if c.paused.Load() {
		c.lastRead.Store(c.since())
		c.paused.Store(false)
		c.wakeWriter()
	}
}
