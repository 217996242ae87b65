package client

import (
	"context"
	"runtime"
	"strings"
)

// arrival is a received message and its handlers.
type arrival struct {
	m  *Received
	to *route

	// These describe the message as it arrived, because a handler may change it.
	size     int32 // size of the packet
	reliable bool  // the message has QoS 1 or 2
	aside    bool  // see toAck.aside
}

// dispatch passes a message on to its handlers; mu is held. Only the reader calls it.
func (c *Client) dispatch(conn *connection, a arrival) {
	a.to = c.routeCopy(a.m, a.to)
	switch {
	case a.to == nil:
		c.stats.Duplicates++
		c.acknowledge(a.m)
		return
	case a.to.respond != nil && len(a.to.handlers) == 0:
		conn.responses = append(conn.responses, a)
		return
	case a.to.respond != nil:
		response := *a.m
		// Only the original is acknowledged.
		response.conn = 0
		response.serial = 0
		conn.responses = append(conn.responses, arrival{m: &response, to: a.to})
	}
	switch {
	case len(a.to.handlers) == 0:
		c.discard(a.m)
	case c.o.Inline:
		c.unhandled++
		c.backlog.add(a, 1)
		conn.inline = append(conn.inline, a)
	case a.reliable || !c.sheds(a.m):
		c.queue(a)
	}
}

// discard acknowledges a message that the program does not want; mu is held.
func (c *Client) discard(m *Received) {
	c.stats.Unwanted++
	c.acknowledge(m)
}

// queue adds a message to the inbox; mu is held.
func (c *Client) queue(a arrival) {
	c.unhandled++
	c.backlog.add(a, 1)
	c.inbox = append(c.inbox, a)
	if !c.handling {
		c.handling = true
		go c.handle()
	}
}

// handleResponses passes responses to the waiting calls of Request. Responses bypass the inbox, because the caller of
// Request may be a handler.
func (c *Client) handleResponses(conn *connection) {
	for _, a := range conn.responses {
		if c.o.Encryption != nil && a.m.open() != nil { // a message in the inbox may bring the missing key
			a.to = &route{handlers: []Handler{a.to.respond}}
			c.mu.Lock()
			c.queue(a)
			c.mu.Unlock()
			continue
		}
		c.mu.Lock()
		c.acknowledge(a.m)
		c.unlock()
		a.to.respond(a.m)
	}
	clear(conn.responses)
	conn.responses = conn.responses[:0]
}

func (a *arrival) call() {
	if a.m.c.o.Encryption != nil && !a.decrypt() {
		return
	}
	for _, h := range a.to.handlers {
		h(a.m)
	}
}

// handle calls handlers until no messages are left.
func (c *Client) handle() {
	if c.waitsForHandler() {
		name := goroutineName()
		c.mu.Lock()
		c.handlerGoroutine = name
		c.mu.Unlock()
	}
	var batch []arrival
	for {
		c.mu.Lock()
		clear(batch)
		spare := batch[:0]
		batch = c.inbox
		c.inbox = spare
		if len(batch) == 0 {
			c.handling = false
			c.broadcast()
			c.mu.Unlock()
			return
		}
		ending := c.ended || c.finishing
		c.mu.Unlock()
		for i := range batch {
			if ending && !c.stillWants(batch[i]) {
				continue
			}
			batch[i].call()
			c.mu.Lock()
			c.handled(batch[i])
			batch[i] = arrival{} // the backlog no longer counts its memory
			ending = c.ended || c.finishing
			if c.unhandled == c.o.Inbox/2 || ending {
				c.broadcast()
			}
			c.unlock()
		}
		if cap(batch) > 1024 {
			batch = nil
		}
	}
}

// stillWants reports whether a queued message should still go to its handlers while the client ends. It should if
// the server will never resend the message, unless the program has already closed the client. Any other message is
// counted as dropped.
func (c *Client) stillWants(a arrival) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (c.lingers || !c.ended) && (!a.reliable || c.o.SessionExpiry == 0) {
		return true
	}
	c.stats.Dropped++
	c.unhandled--
	c.backlog.add(a, -1)
	c.broadcast() // the reader may be waiting for room
	return false
}

// awaitHandlers waits for the handlers to finish after the client has ended. If queued messages are still being
// delivered, it waits for all of them. Otherwise it waits only if there is a Store, so that the running handler's
// message gets recorded.
//
// It gives up after AckTimeout without progress, because the handler may wait for a goroutine that is in Close.
func (c *Client) awaitHandlers() {
	inTime := true
	c.mu.Lock()
	for inTime && c.handling && !c.closedByHandler && (c.lingers || c.o.Store != nil) {
		ctx, cancel := context.WithTimeout(context.Background(), c.o.AckTimeout)
		inTime = c.awaitChange(ctx.Done())
		cancel()
	}
	c.mu.Unlock()
	if !inTime {
		c.warn(false, "a handler is still running, no longer waiting for it", "after", c.o.AckTimeout)
		c.end(nil)
	}
}

// waitsForHandler reports whether Close or Disconnect may wait for the running handler.
func (c *Client) waitsForHandler() bool { return c.o.Store != nil || c.o.SessionExpiry != 0 }

// noteCloser records whether a handler is closing the client, so that the handler does not wait for itself.
func (c *Client) noteCloser() {
	if !c.waitsForHandler() {
		return
	}
	name := goroutineName()
	c.mu.Lock()
	defer c.mu.Unlock()
	if name == c.handlerGoroutine {
		c.closedByHandler = true
		c.broadcast()
	}
}

// goroutineName identifies the calling goroutine by the start of its stack trace. Close has no parameter that could
// tell a handler from another caller.
func goroutineName() string {
	var b [32]byte
	name, _, _ := strings.Cut(string(b[:runtime.Stack(b[:], false)]), "[")
	return name
}

// handled updates the state after a message's handlers have returned; mu is held.
func (c *Client) handled(a arrival) {
	c.progress.handled++
	c.unhandled--
	c.backlog.add(a, -1)
	switch {
	case a.m.QoS == 0:
		c.processed(a.m)
	case !c.o.ManualAck:
		c.acknowledge(a.m)
	}
}

// handleInline calls handlers on the reading goroutine.
func (c *Client) handleInline(conn *connection) {
	for i := range conn.inline {
		conn.inline[i].call()
	}
	c.mu.Lock()
	for i := range conn.inline {
		c.handled(conn.inline[i])
	}
	c.unlock()
	clear(conn.inline)
	conn.inline = conn.inline[:0]
}
