package client

import "time"

// blockedAfter is how long received messages may wait without any progress before the client logs the cause.
const blockedAfter = time.Minute

// progress notices that the program holds up received messages. Client.mu guards it.
type progress struct {
	timer   *time.Timer // nil while no check is due
	handled uint64      // messages whose handlers have returned
	logged  bool        // the last check has found the client blocked
}

// watchProgress schedules a check if messages wait for a handler or for their acknowledgement; mu is held.
func (c *Client) watchProgress() {
	if c.progress.timer != nil || c.ended || c.unhandled+c.toAck.n == 0 {
		return
	}
	handled := c.progress.handled
	hadUnhandled := c.unhandled > 0
	firstToAck := c.firstToAck
	hadUnacknowledged := c.toAck.n > 0
	c.progress.timer = time.AfterFunc(blockedAfter, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		cause := ""
		switch {
		case hadUnhandled && c.progress.handled == handled:
			cause = "a handler has not returned"
		case hadUnacknowledged && c.firstToAck == firstToAck && c.o.ManualAck && c.conn != nil:
			cause = "the oldest message waits for Received.Ack"
		}
		if cause != "" && !c.progress.logged && !c.ended {
			c.warn(false, "the MQTT client is blocked: "+cause, "client", c.session.ClientID, "for", blockedAfter,
				"unhandled", c.unhandled, "unacknowledged", c.toAck.n)
		}
		c.progress.logged = cause != ""
		c.progress.timer = nil
		c.watchProgress()
	})
}
