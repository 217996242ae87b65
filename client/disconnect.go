package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// disconnectGrace is the time allowed for sending DISCONNECT after the caller's context has ended. Programs often
// disconnect precisely because that context has ended.
const disconnectGrace = time.Second

var errDisconnectNotSent = errors.New("DISCONNECT was not sent, so the server takes the connection for broken")

// Disconnect waits until all messages are acknowledged or ctx ends, then sends DISCONNECT and closes the client. It
// sends DISCONNECT even if ctx has ended; see DisconnectWith.
func (c *Client) Disconnect(ctx context.Context) error {
	return errors.Join(c.Flush(ctx), c.DisconnectWith(ctx, &packet.Disconnect{}))
}

// Flush waits until all messages are acknowledged. It returns early when ctx or the client ends.
func (c *Client) Flush(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.ended && c.snd.Live()+c.snd.Queued()+c.queuedQoS0.n > 0 {
		if err := c.awaitServer(ctx); err != nil {
			return fmt.Errorf("wait for acknowledgements: %w", err)
		}
	}
	return nil
}

// DisconnectWith immediately sends d and closes the client. Use it for example to request the will message with
// packet.DisconnectWithWillMessage, or to change the Session Expiry Interval.
//
// It waits for the server to close the connection: up to Options.AckTimeout, and no longer than a second after ctx has
// ended. It returns an error if it could not send d in that time, or if the connection broke first and has a will.
// Without a connection it only closes the client.
func (c *Client) DisconnectWith(ctx context.Context, d *packet.Disconnect) error {
	c.mu.Lock()
	conn := c.conn
	ended := c.ended
	waits := !ended && (conn != nil || c.leaving) // another call may be disconnecting
	if waits && conn != nil {
		c.leaving = true
		conn.queueDisconnect(d)
		c.wakeWriter()
		c.broadcast()
	}
	c.mu.Unlock()
	if !waits {
		return c.Close()
	}
	inTime := c.awaitEnd(ctx)
	err := c.Close()
	if conn != nil && !conn.disconnectWritten.Load() && (!inTime || conn.will != nil) {
		return errDisconnectNotSent
	}
	return err
}

// queueDisconnect sets d as the DISCONNECT that ends the connection, unless a DISCONNECT is already set; mu is held.
func (conn *connection) queueDisconnect(d *packet.Disconnect) {
	if conn.disconnect == nil {
		conn.disconnect = d
	}
}

// awaitEnd waits for the end of a client that is disconnecting, and reports whether it came in time.
func (c *Client) awaitEnd(ctx context.Context) bool {
	c.beginWait() // the reader may have to read more messages before it sees the end of the connection
	defer c.endWait()
	timeout := time.After(c.o.AckTimeout)
	select {
	case <-c.done:
		return true
	case <-timeout:
		return false
	case <-ctx.Done():
	}
	select {
	case <-c.done:
		return true
	case <-timeout:
	case <-time.After(disconnectGrace):
	}
	return false
}
