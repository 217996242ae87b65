package compare

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"
)

// Traffic is what devices transferred over their network connections.
type Traffic struct {
	// Sent and Received are bytes above TCP, including those of TLS.
	Sent     int64 `json:"sent_bytes"`
	Received int64 `json:"received_bytes"`
	// Packets is the number of TCP segments in both directions, without those that close a connection. Where the
	// system does not report them, it is the number of reads and writes.
	Packets int64 `json:"packets"`
	// RoundTrips is how often a device sent something and then received something, and once for each connection, for
	// the handshake of TCP.
	RoundTrips  int64 `json:"round_trips"`
	Connections int64 `json:"connections"`
	// WakeUps is how often the devices transferred something after a pause.
	WakeUps int64 `json:"wake_ups"`
}

func (t *Traffic) add(o Traffic) {
	t.Sent += o.Sent
	t.Received += o.Received
	t.Packets += o.Packets
	t.RoundTrips += o.RoundTrips
	t.Connections += o.Connections
	t.WakeUps += o.WakeUps
}

// breakage is how the network breaks.
type breakage uint8

const (
	unbroken breakage = iota
	// requestLost loses the next thing that the device sends, and ends its connections.
	requestLost
	// answerLost delivers what the device sends, but nothing that the server sends. The connections end with cut.
	answerLost
)

// link carries the connections of a device.
type link struct {
	tls *tls.Config // of the device, which resumes its TLS sessions; nil without TLS

	mu      sync.Mutex
	traffic Traffic
	open    map[*linkConn]bool
	awake   bool          // something was transferred since the last pause
	elapsed time.Duration // sum of the pauses
	next    breakage      // takes effect with sending
	now     breakage
}

func newLink(s *security) *link { return &link{tls: s.device(), open: map[*linkConn]bool{}} }

// dial connects to a server, for net/http and for the MQTT client.
func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, fmt.Errorf("connect a device: %w", err)
	}
	c := &linkConn{Conn: nc, link: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[c] = true
	l.traffic.Connections++
	l.traffic.RoundTrips++
	l.wake()
	return c, nil
}

// wake counts the end of a pause; mu is held.
func (l *link) wake() {
	if !l.awake {
		l.awake = true
		l.traffic.WakeUps++
	}
}

// pause says that the device has nothing to do for the time d, which does not really pass.
func (l *link) pause(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awake = false
	l.elapsed += d
}

// breakNext breaks the network when a device sends its next reading.
func (l *link) breakNext(b breakage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = b
}

// sending is called by a device that is connected and about to send a reading.
func (l *link) sending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now, l.next = l.next, unbroken
}

// cut ends all connections and repairs the network, so that devices can connect again.
func (l *link) cut() {
	l.mu.Lock()
	l.now = unbroken
	var all []*linkConn
	for c := range l.open {
		c.dead = true
		all = append(all, c)
	}
	l.mu.Unlock()
	for _, c := range all {
		_ = c.Close() // its device notices
	}
}

// finish ends all connections, and returns what they transferred in which time.
func (l *link) finish() (Traffic, time.Duration) {
	l.cut()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.traffic, l.elapsed
}

// linkConn is a connection of a device.
type linkConn struct {
	net.Conn
	link      *link
	transfers int64
	awaits    bool // the last transfer was sent, so receiving completes a round trip
	dead      bool // nothing reaches the device any more
}

// Read implements net.Conn.
func (c *linkConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if n == 0 || c.received(n) {
			return n, err
		}
	}
}

// received counts n bytes, and reports whether they reach the device.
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
	if c.awaits {
		c.awaits = false
		l.traffic.RoundTrips++
	}
	return true
}

// Write implements net.Conn.
func (c *linkConn) Write(p []byte) (int, error) {
	l := c.link
	l.mu.Lock()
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
	if t, ok := c.Conn.(*net.TCPConn); ok {
		return t.CloseWrite()
	}
	return c.Close()
}

// Close implements net.Conn.
func (c *linkConn) Close() error {
	l := c.link
	l.mu.Lock()
	if l.open[c] {
		delete(l.open, c)
		n, ok := segments(c.Conn)
		if !ok {
			n = c.transfers
		}
		l.traffic.Packets += n
	}
	l.mu.Unlock()
	return c.Conn.Close()
}
