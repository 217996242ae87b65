package compare

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Traffic is what devices transferred over their network connections.
type Traffic struct {
	// Sent and Received count bytes of TCP payload, including TLS overhead.
	Sent     int64 `json:"sent_bytes"`
	Received int64 `json:"received_bytes"`
	// Total is the bytes in both directions with the headers of TCP and IP.
	Total int64 `json:"total_bytes"`
	// Packets is the number of TCP segments in both directions, from the first SYN to the last ACK.
	Packets int64 `json:"packets"`
	// Estimated is true if the system does not count segments. Packets and Total then lack most acknowledgements.
	Estimated bool `json:"packets_estimated"`
	// RoundTrips counts how often a device received data after sending data, plus one for each TCP handshake. Closing a
	// connection does not count, because a device need not wait for it.
	RoundTrips  int64 `json:"round_trips"`
	Connections int64 `json:"connections"`
	// Resumed is the number of connections that resumed a TLS session, and so did without a certificate.
	Resumed int64 `json:"resumed_connections"`
	// WakeUps is how often the devices transferred something after a pause.
	WakeUps int64 `json:"wake_ups"`
}

func (t *Traffic) add(o Traffic) {
	t.Sent += o.Sent
	t.Received += o.Received
	t.Total += o.Total
	t.Packets += o.Packets
	t.Estimated = t.Estimated || o.Estimated
	t.Resumed += o.Resumed
	t.RoundTrips += o.RoundTrips
	t.Connections += o.Connections
	t.WakeUps += o.WakeUps
}

// Header sizes in bytes. They are fixed rather than measured, so that all systems give the same result.
const (
	packetHeaders = 20 + 20 + 12 // IPv4, TCP, and its option for timestamps
	synOptions    = 2 * 8        // SYN and its answer also have the segment size and the window scale
)

// breakage is a kind of simulated network failure.
type breakage uint8

const (
	unbroken breakage = iota
	// requestLost loses the next thing that the device sends, and ends its connections.
	requestLost
	// answerLost delivers the device's data, but drops the server's data until link.cut closes the connections.
	answerLost
)

// link is the simulated network of one device. It counts the traffic of the device's connections, and fails on demand.
// mu guards the fields below it, and the state of each linkConn.
type link struct {
	tls          *tls.Config   // of the device, which resumes its TLS sessions; nil without TLS
	longestPause time.Duration // in real time

	mu      sync.Mutex
	traffic Traffic
	open    map[*linkConn]bool
	awake   bool          // something was transferred since the last pause
	elapsed time.Duration // sum of the pauses
	next    breakage      // the failure that starts with the next reading
	now     breakage      // the failure in effect
	curve   tls.CurveID   // the key exchange of the last TLS handshake
}

func newLink(s *security, longestPause time.Duration) *link {
	l := &link{longestPause: longestPause, open: map[*linkConn]bool{}}
	l.tls = s.device(l.negotiated)
	return l
}

// negotiated notes the result of a TLS handshake.
func (l *link) negotiated(s tls.ConnectionState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.curve = s.CurveID
	if s.DidResume {
		l.traffic.Resumed++
	}
}

// dial connects to a server, for net/http and for the MQTT client.
func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	nc, err := (&net.Dialer{KeepAlive: noProbes}).DialContext(ctx, network, address)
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

// wake counts a wake-up of the radio if this is the first transfer after a pause. l.mu must be held.
func (l *link) wake() {
	if !l.awake {
		l.awake = true
		l.traffic.WakeUps++
	}
}

// pause advances the simulated time by an idle period of length d. The actual sleep is capped at l.longestPause.
func (l *link) pause(ctx context.Context, d time.Duration) {
	_ = clock.Sleep(ctx, min(d, l.longestPause)) // the next step notices the end of the context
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

// sending activates the failure that breakNext has scheduled, if any. A connected device calls it just before it sends
// a reading.
func (l *link) sending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now = l.next
	l.next = unbroken
}

// leave is called by a device that is about to close its connections.
func (l *link) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		c.leaving = true
	}
}

// connected reports whether a connection is open, or has not finished closing.
func (l *link) connected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.open) > 0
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

// finish closes all connections. It returns their traffic, the simulated time elapsed, and the TLS key exchange used.
func (l *link) finish() (Traffic, time.Duration, tls.CurveID) {
	l.cut()
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.traffic
	t.Total = t.Sent + t.Received + t.Packets*packetHeaders + t.Connections*synOptions
	return t, l.elapsed, l.curve
}
