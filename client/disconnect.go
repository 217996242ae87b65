package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/packet"
)

// disconnectGrace is the time allowed for sending DISCONNECT after the caller's context has ended. Programs often
// disconnect precisely because that context has ended.
const disconnectGrace = time.Second

var errDisconnectNotSent = errors.New("DISCONNECT was not sent, so the server takes the connection for broken")

// Disconnect waits until all messages are acknowledged or ctx is done, then sends DISCONNECT and closes the client. It
// sends DISCONNECT even if ctx is done; see DisconnectWith.
//
// With Options.SessionExpiry and without Options.Inline, Disconnect first lets the running handler finish, so that the
// server does not redeliver the message. Later QoS 1 and 2 messages stay in the session. The handler has up to
// Options.AckTimeout, but only one more second once ctx is done.
func (c *Client) Disconnect(ctx context.Context) error {
	if c.o.SessionExpiry != 0 {
		c.finishHandler(ctx)
	}
	return errors.Join(c.Flush(ctx), c.DisconnectWith(ctx, &packet.Disconnect{}))
}

// finishHandler keeps further QoS 1 and 2 messages from the handlers, and waits for the running handler.
func (c *Client) finishHandler(ctx context.Context) {
	c.noteCloser()
	limit, cancel := context.WithTimeout(context.Background(), c.o.AckTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(disconnectGrace, cancel) })
	defer stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishing = true
	before := c.progress.handled
	for c.handling && c.progress.handled == before && c.backlog.reliable > 0 && c.conn != nil && !c.closedByHandler {
		if !c.awaitChange(limit.Done()) {
			return
		}
	}
}

// Flush waits until all messages are acknowledged. It returns early if ctx is done or the client closes.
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

// DisconnectWith immediately sends the DISCONNECT packet d and closes the client. Use it, for example, to request the
// will message with packet.DisconnectWithWillMessage, or to change the Session Expiry Interval.
//
// It waits up to Options.AckTimeout for the server to close the connection. Once ctx is done, it waits at most one more
// second. It returns an error if d could not be sent in that time. If the connection breaks before d is sent, that is
// an error only when a will is set. Without a connection, DisconnectWith only closes the client.
func (c *Client) DisconnectWith(ctx context.Context, d *packet.Disconnect) error {
	c.noteCloser()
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

// awaitEnd waits until a disconnecting client has closed. It gives up and returns false after Options.AckTimeout, or
// once ctx has been done for disconnectGrace.
func (c *Client) awaitEnd(ctx context.Context) bool {
	c.beginWait() // the reader may have to read more messages before it sees the end of the connection
	defer c.endWait()
	limit, cancel := hidden.Get(c).WithTimeout(context.Background(), c.o.AckTimeout)
	defer cancel()
	select {
	case <-c.done:
		return true
	case <-limit.Done():
		return false
	case <-ctx.Done():
	}
	select {
	case <-c.done:
		return true
	case <-limit.Done():
	case <-time.After(disconnectGrace):
	}
	return false
}
