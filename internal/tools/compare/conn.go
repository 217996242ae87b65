package compare

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// closeTimeout is how long a device waits until the server has closed its side of a connection.
	closeTimeout = time.Minute
	// openAndClose is the usual number of segments that open and close a connection.
	openAndClose = 3 + 4
)

// linkConn wraps a simulated device's TCP connection, to count its traffic and to inject network failures.
type linkConn struct {
	net.Conn
	link    *link
	closing sync.Once
	reading sync.Mutex // held until the bytes of a read are counted

	// link.mu guards the rest.
	transfers int64
	awaits    bool // the last transfer was sent, so receiving completes a round trip
	leaving   bool // the device waits for no answer any more
	closed    bool // what arrives is counted, but the device does not read it
	dead      bool // the network broke, so nothing passes any more
}

// Read implements net.Conn.
func (c *linkConn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	for {
		n, err := c.Conn.Read(p)
		if n == 0 || c.received(n) {
			return n, err
		}
	}
}

// received accounts for n bytes read from the socket, and reports whether to pass them on to the device. It returns
// false if a simulated failure loses the bytes, or if the device has closed the connection.
func (c *linkConn) received(n int) bool {
	l := c.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.now == answerLost || c.dead {
		return false
	}
	l.wake()
	c.transfers++
	l.traffic.Received += int64(n)
	if c.awaits && !c.leaving {
		c.awaits = false
		l.traffic.RoundTrips++
	}
	return !c.closed
}

// Write implements net.Conn.
func (c *linkConn) Write(p []byte) (int, error) {
	l := c.link
	l.mu.Lock()
	if c.dead || c.closed {
		l.mu.Unlock()
		return 0, net.ErrClosed
	}
	l.wake()
	c.transfers++
	l.traffic.Sent += int64(len(p))
	c.awaits = true
	lost := l.now == requestLost
	l.mu.Unlock()
	if lost {
		l.cut()
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// CloseWrite closes the sending side. The MQTT client uses it after its DISCONNECT.
func (c *linkConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close implements net.Conn. It keeps the socket until both sides have shut down, because the kernel's segment counts
// can only be read from an open socket.
func (c *linkConn) Close() error {
	c.closing.Do(func() {
		l := c.link
		l.mu.Lock()
		c.leaving = true
		c.closed = true
		dead := c.dead
		l.mu.Unlock()
		if !dead {
			c.shutDown(time.Now().Add(closeTimeout))
		}
		n, _ := segments(c.Conn)
		l.mu.Lock()
		defer l.mu.Unlock()
		if n == 0 {
			n = c.transfers + openAndClose
			l.traffic.Estimated = true
		}
		l.traffic.Packets += n
		delete(l.open, c)
	})
	return c.Conn.Close()
}

// shutDown sends FIN, counts what the server still sends, and waits for the last ACK.
func (c *linkConn) shutDown(deadline time.Time) {
	_ = c.CloseWrite() // if the server has reset the connection, the read ends at once
	for buf := make([]byte, 512); time.Now().Before(deadline); {
		_ = c.SetReadDeadline(deadline) // the device's program can set an earlier one at any time
		if _, err := c.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	for time.Now().Before(deadline) {
		if _, open := segments(c.Conn); !open {
			return
		}
		time.Sleep(rest)
	}
}
