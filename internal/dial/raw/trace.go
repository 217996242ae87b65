package raw

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// defaultEvents is the default of Trace.Limit.
	defaultEvents = 60
	// maxEventSize is the maximum size in bytes of a packet that is kept completely.
	maxEventSize = 4 << 10
)

// Trace keeps the first and the last packets of a Client. They are decoded only on request.
type Trace struct {
	Began time.Time // start time, from which times are counted
	Limit int       // maximum number of packets; 0 means 60
	First int       // number of initial packets that are kept even after Limit is reached
	// Discreet omits the bytes of answers that are not MQTT.
	Discreet bool

	mu     sync.Mutex // guards events, which two connections may use concurrently
	events []event
}

// event is a packet or the end of a connection.
type event struct {
	at   time.Time
	conn int
	sent bool
	v    packet.Version
	size int
	b    []byte // nil if the packet was too long
	text string // used instead of b
}

// note records a packet. b must not be changed afterwards.
func (t *Trace) note(c *Conn, sent bool, at time.Time, b []byte) {
	e := event{at: at, conn: c.number, sent: sent, v: c.Version, size: len(b), b: b}
	if len(b) > maxEventSize {
		e.b = nil
		e.text = fmt.Sprintf("%v, %d bytes", packet.FrameType(b), len(b))
	}
	t.add(e)
}

// noteEnd records the end of a connection. ours is true if the client closed it.
func (t *Trace) noteEnd(c *Conn, ours bool) {
	t.add(event{at: time.Now(), conn: c.number, sent: ours, text: "connection closed"})
}

func (t *Trace) add(e event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.events) >= cmp.Or(t.Limit, defaultEvents) {
		t.events = slices.Delete(t.events, t.First, t.First+1)
	}
	t.events = append(t.events, e)
}

// Packet is a packet in a trace, or the end of a connection.
type Packet struct {
	At   time.Duration `json:"at"`   // since the start
	Conn int           `json:"conn"` // number of the connection, from 1
	Sent bool          `json:"sent"` // by the client
	Size int           `json:"size"` // in bytes
	Text string        `json:"text"` // description, without passwords
}

// String returns a line such as ` 1.20 ms 2 <- PUBACK m1 Success (0x00)`.
func (p Packet) String() string {
	arrow := "<-"
	if p.Sent {
		arrow = "->"
	}
	return fmt.Sprintf("%9.2f ms  %d %s %s", p.At.Seconds()*1e3, p.Conn, arrow, p.Text)
}

// Packets returns the decoded trace.
func (t *Trace) Packets() (all []Packet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.events {
		all = append(all, Packet{At: e.at.Sub(t.Began), Conn: e.conn, Sent: e.sent, Size: e.size, Text: e.describe(t.Discreet)})
	}
	return all
}

func (e event) describe(discreet bool) string {
	if e.b == nil {
		return e.text
	}
	p, _, err := packet.Parse(e.b, 0, e.v)
	switch {
	case err != nil && discreet:
		return fmt.Sprintf("%d bytes that are not a valid packet: %v", len(e.b), err)
	case err != nil:
		return fmt.Sprintf("%d bytes that are not a valid packet, %x: %v", len(e.b), e.b[:min(len(e.b), 40)], err)
	case p == nil:
		return fmt.Sprintf("%d bytes of an incomplete packet", len(e.b))
	}
	return p.String()
}
