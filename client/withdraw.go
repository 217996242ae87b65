package client

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// ticket identifies a message that the client has accepted, so that Request can withdraw it. It is zero for a QoS 0
// message that went straight to the connection.
type ticket struct {
	seq  uint64          // of a QoS 1 or 2 message
	qos0 *packet.Publish // a QoS 0 message in Client.queuedQoS0
}

// lastTicket returns the ticket of the message that enqueue has just accepted; mu is held.
func (c *Client) lastTicket(q packet.QoS) ticket {
	switch {
	case q > 0:
		return ticket{seq: c.seq - 1}
	case c.conn == nil:
		return ticket{qos0: c.queuedQoS0.at(c.queuedQoS0.n - 1).m}
	}
	return ticket{}
}

// withdraw keeps a message from being sent, as far as MQTT allows. It returns true if the server has never got the
// message and never will.
func (c *Client) withdraw(t ticket) (isUnsent bool) {
	c.mu.Lock()
	if t.seq == 0 {
		defer c.mu.Unlock()
		return c.withdrawQoS0(t.qos0)
	}
	if c.ended && c.o.Store != nil { // the message stays in the Store
		c.mu.Unlock()
		return false
	}
	isUnsent = t.seq > c.encodedSeq
	if p := c.pendingOf(t.seq); p != nil {
		p.isWithdrawn = true
		isDropped := false
		c.snd.DropFunc(func(x *qos.Slot) bool {
			drops := x.LSN == t.seq && (isUnsent || !x.WasSent()) // it may have been sent only in an earlier session
			isDropped = isDropped || drops
			return drops
		})
		if isDropped {
			c.stats.Dropped++
			c.complete(t.seq, Receipt{}, errWithdrawn)
		}
	}
	batch := c.recordBatch
	c.unlock()
	return isUnsent && c.commit(batch) == nil // or a restart would send it
}

// withdrawQoS0 removes p from the queue, and reports whether it was there; mu is held.
func (c *Client) withdrawQoS0(p *packet.Publish) (found bool) {
	for range c.queuedQoS0.n {
		w := c.queuedQoS0.pop()
		if w.m != p {
			c.queuedQoS0.push(w)
			continue
		}
		found = true
		c.queuedQoS0Bytes -= size(p)
		c.stats.Dropped++
		c.broadcast()
	}
	return found
}
