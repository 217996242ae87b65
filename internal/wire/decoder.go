package wire

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options holds the settings and the callbacks for decoding.
type Options struct {
	// Ports lists the server ports that are known to carry MQTT. A connection to another port is decoded if it begins
	// with a CONNECT, or with an upgrade to MQTT over WebSocket.
	Ports []uint16
	// Version is the version of connections whose CONNECT was not captured. 0 means to guess it.
	Version packet.Version
	// Keys decrypt TLS connections. It may be nil.
	Keys *decrypt.Keys
	// ShowSecrets leaves passwords and tokens in the packets.
	ShowSecrets bool

	// Packet is called with each packet. The packet is valid only during the call; see Packet.Keep.
	Packet func(*Packet)
	// Note is called with remarks about a conversation, such as a gap in the capture. It may be nil.
	Note func(c *Conversation, at time.Time, text string)
	// End is called when a conversation ends, if it carried MQTT or used a port in Ports. It may be nil.
	End func(*Conversation)
}

// DefaultPorts are the ports of MQTT and of MQTT over TLS.
func DefaultPorts() []uint16 { return []uint16{1883, 8883} }

// Decoder finds the packets in captured frames.
type Decoder struct {
	options  Options
	segments tcp.Decoder
	streams  *tcp.Assembler
	last     time.Time
	count    int // conversations
	memory   memory
	oneWay   bool          // a connection was established, of which the capture has only one direction
	pasted   *Conversation // of Bytes
	ports    map[uint16]otherPort

	// Frames counts all frames, and Segments counts the frames that contain a TCP segment.
	Frames, Segments int
	// OtherTLS is the first TLS connection that has a problem and whose port is not in Options.Ports, or nil.
	OtherTLS *Conversation
	// Cut counts the frames whose payload was truncated by the capture. Snap is the captured length of the longest such
	// frame.
	Cut, Snap int
}

// NewDecoder returns a Decoder.
func NewDecoder(o Options) *Decoder {
	d := &Decoder{options: o, ports: map[uint16]otherPort{}}
	d.streams = tcp.NewAssembler(d)
	return d
}

// Frame processes the next frame. It may change the bytes of the frame.
func (d *Decoder) Frame(r capture.Record) {
	d.Frames++
	if r.Time.After(d.last) {
		d.last = r.Time
	}
	segments := d.segments.Decode(r)
	d.Segments += min(len(segments), 1)
	for _, s := range segments {
		if s.Missing > 0 && len(s.Payload) > 0 {
			d.Cut++
			d.Snap = max(d.Snap, len(r.Data))
		}
		if c := d.streams.Add(s, r.Time); c != nil && c.Attempts == 2 && d.onPort(c) {
			d.conversation(c).note(r.Time, "the client repeats its SYN to %v", c.Ends[1])
		}
	}
}

// Skipped returns the frames that were not decoded so far, by their reason.
func (d *Decoder) Skipped() []tcp.Skipped { return d.segments.Skipped() }

// Close ends all conversations. Call it at the end of the capture.
func (d *Decoder) Close() {
	d.streams.Close(d.last)
	if d.pasted != nil {
		d.pasted.Close(time.Time{})
	}
}

// Data implements tcp.Handler.
func (d *Decoder) Data(c *tcp.Conn, from int, at time.Time, b []byte) {
	m := d.conversation(c)
	m.midway = m.midway || !c.Seen[0] // the client's first bytes will not come
	d.oneWay = d.oneWay || (!c.Midway && c.Seen[0] != c.Seen[1])
	m.Closing = c.Closing
	m.EndedByClient = c.By == m.client
	m.since = cmp.Or(m.since, at)
	m.data(from, at, b)
}

// Gap implements tcp.Handler.
func (d *Decoder) Gap(c *tcp.Conn, from int, at time.Time, n int) {
	d.conversation(c).gap(from, at, n)
}

// Closed implements tcp.Handler.
func (d *Decoder) Closed(c *tcp.Conn, at time.Time, end tcp.End) {
	if c.User == nil && !d.onPort(c) {
		d.countPort(c.Ends[1].Port(), false)
		return
	}
	m := d.conversation(c)
	m.settle(at) // it may show who is the client
	m.Opened = c.Opened
	m.Ready = c.Ready
	m.ClientResent = c.Resent[m.client]
	m.ServerResent = c.Resent[1-m.client]
	m.ClientLost = c.Lost[m.client]
	m.ServerLost = c.Lost[1-m.client]
	m.Ended = end
	m.EndedByClient = c.By == m.client
	m.Closing = c.Closing
	m.Attempts = c.Attempts
	if c.By >= 0 && end != tcp.Reset {
		m.Ended = ByClose // also if the other side has not followed
	}
	switch {
	case c.Stranger != nil:
		m.Stranger = c.Stranger
		m.EndedByClient = false
		m.Unopened = !c.Established
		m.report(at, foreignReset(c.By == m.client))
	case !c.Established && c.Seen[0] && !m.decided:
		m.Unopened = true
		m.report(at, unestablished(c, end, d.oneWay))
	}
	if !m.Unopened && c.Seen[0] != c.Seen[1] {
		m.Only = Side(c.Seen[m.client])
	}
	m.Close(at)
	d.countPort(m.Server.Port(), m.relevant())
}

func (d *Decoder) onPort(c *tcp.Conn) bool {
	return slices.Contains(d.options.Ports, c.Ends[1].Port()) || (c.Midway && slices.Contains(d.options.Ports, c.Ends[0].Port()))
}

// conversation returns the conversation of a connection, and creates it if necessary.
func (d *Decoder) conversation(c *tcp.Conn) *Conversation {
	if m, ok := c.User.(*Conversation); ok {
		return m
	}
	m := &Conversation{options: &d.options, memory: &d.memory, decoder: d, since: c.Opened, midway: c.Midway, sure: !c.Midway}
	m.Client = c.Ends[0]
	m.Server = c.Ends[1]
	known := func(i int) bool { return slices.Contains(d.options.Ports, c.Ends[i].Port()) }
	m.onPort = d.onPort(c)
	// Without the handshake, guess that the server is the end with a known port, or else with the lower port.
	firstIsServer := known(0)
	if known(0) == known(1) {
		firstIsServer = c.Ends[0].Port() < c.Ends[1].Port()
	}
	if c.Midway && firstIsServer {
		m.setRole(1, true)
	}
	c.User = m
	return m
}
