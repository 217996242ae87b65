package inspect

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
)

// Exporter writes packets to a pcapng file that Wireshark can decode without any settings. Connections appear as plain
// TCP to port 1883, without TLS, WebSocket or PROXY headers. Each connection begins with its CONNECT and CONNACK, from
// which Wireshark learns the MQTT version. If these packets were not captured, the Exporter synthesizes them.
type Exporter struct {
	to    *capture.Writer
	conns map[*wire.Conversation]*exported
	used  map[[2]netip.AddrPort]bool
	begun uint32 // connections
}

// exported is the state of one connection in the output file.
type exported struct {
	connect, connack []byte
	begun            bool
	ends             [2]netip.AddrPort // client and server
	next             [2]uint32         // sequence numbers
	unseen           [2]uint32         // Packet.Unseen of the last packet of each side
	aliases          [2]map[uint16]string
}

// mqttPort is where Wireshark expects MQTT.
const mqttPort = 1883

// maxSegment is the maximum TCP payload of an exported frame. A longer packet is split over several frames.
const maxSegment = 60_000

// NewExporter writes the header of the file.
func NewExporter(w io.Writer) (*Exporter, error) {
	to, err := capture.NewWriter(w)
	return &Exporter{to: to, conns: map[*wire.Conversation]*exported{}, used: map[[2]netip.AddrPort]bool{}}, err
}

// Observe records the CONNECT and CONNACK of each connection. Call it for every packet, including packets that are not
// exported.
func (e *Exporter) Observe(x *wire.Packet) {
	switch x.Decoded.(type) {
	case *packet.Connect:
		e.conn(x.Conversation).connect = bytes.Clone(x.Bytes)
	case *packet.Connack:
		e.conn(x.Conversation).connack = bytes.Clone(x.Bytes)
	}
}

// Packet writes a packet.
func (e *Exporter) Packet(x *wire.Packet) error {
	c := e.conn(x.Conversation)
	if !c.begun {
		if err := e.begin(c, x); err != nil {
			return err
		}
	}
	b := x.Bytes
	size := x.Transferred()
	if m, ok := x.Decoded.(*packet.Publish); ok && m.Alias != 0 && len(b) == x.Size {
		b = c.resolve(x, m)
		size = len(b)
	}
	from := wire.SideOf(x.FromClient)
	c.next[from] += c.unseen[from] // this packet shows that the previous one was sent to its end
	c.unseen[from] = uint32(x.Unseen)
	return e.send(c, x.Time, from, b, size)
}

// End writes the end of a connection.
func (e *Exporter) End(x *wire.Conversation) error {
	c := e.conns[x]
	delete(e.conns, x)
	if c == nil || !c.begun {
		return nil
	}
	if c.unseen[0] > 0 && (!x.EndedByClient || !x.Complete()) {
		return nil // a FIN would claim that the client gave up in the middle of its packet
	}
	delete(e.used, c.ends)
	return e.handshake(c, x.Closed, flagFIN|flagACK)
}

// handshake writes the three TCP segments that open or close a connection. flags holds the TCP flags of the first
// segment, which the client sends.
func (e *Exporter) handshake(c *exported, at time.Time, flags byte) error {
	for from, flags := range []byte{flags, flags | flagACK} {
		if err := e.frame(c, at, from, flags, nil, 0); err != nil {
			return err
		}
		c.next[from]++
	}
	return e.frame(c, at, 0, flagACK, nil, 0)
}

func (e *Exporter) conn(x *wire.Conversation) *exported {
	c := e.conns[x]
	if c == nil {
		c = &exported{aliases: [2]map[uint16]string{{}, {}}}
		e.conns[x] = c
	}
	return c
}

// resolve returns the bytes to export for a PUBLISH with a topic alias. The packet that defined the alias may not have
// been exported. In that case the PUBLISH is re-encoded with its topic name.
func (c *exported) resolve(x *wire.Packet, m *packet.Publish) []byte {
	topic := string(m.Topic())
	known := c.aliases[wire.SideOf(x.FromClient)]
	plain := new(packet.Publish)
	_, hdr, err := packet.Frame(x.Bytes, 0)
	if err != nil || plain.Parse(x.Bytes, hdr, x.Version) != nil {
		return x.Bytes
	}
	if len(plain.Topic()) > 0 {
		known[m.Alias] = topic
		return x.Bytes
	}
	if topic == "" || known[m.Alias] == topic {
		return x.Bytes
	}
	return m.Append(nil, x.Version)
}

// begin writes the opening of a connection: the TCP handshake, the CONNECT and the CONNACK. x is the first packet to be
// exported from the connection. If x is itself the CONNECT or the CONNACK, only what precedes x is written.
func (e *Exporter) begin(c *exported, x *wire.Packet) error {
	c.begun = true
	c.ends = [2]netip.AddrPort{x.Conversation.Client, netip.AddrPortFrom(x.Conversation.Server.Addr(), mqttPort)}
	if !c.ends[0].IsValid() || !x.Conversation.Server.IsValid() {
		local := netip.AddrFrom4([4]byte{127, 0, 0, 1})
		c.ends = [2]netip.AddrPort{netip.AddrPortFrom(local, 50_000), netip.AddrPortFrom(local, mqttPort)}
	}
	for e.used[c.ends] {
		c.ends[0] = netip.AddrPortFrom(c.ends[0].Addr(), c.ends[0].Port()+1)
	}
	e.used[c.ends] = true
	// Give each connection its own initial sequence number. Otherwise Wireshark would treat a SYN that reuses the ports
	// of an earlier connection as a retransmission.
	e.begun++
	c.next = [2]uint32{e.begun << 16, e.begun << 16}
	if err := e.handshake(c, x.Time, flagSYN); err != nil || x.Type() == packet.CONNECT {
		return err
	}
	if c.connect == nil {
		made := packet.Connect{Version: x.Version, ClientID: x.Conversation.ID, CleanStart: true, RequestProblemInfo: true}
		c.connect = made.Append(nil, 0)
	}
	if err := e.send(c, x.Time, 0, c.connect, len(c.connect)); err != nil || x.Type() == packet.CONNACK {
		return err
	}
	if c.connack == nil {
		c.connack = (&packet.Connack{}).Append(nil, x.Version)
	}
	return e.send(c, x.Time, 1, c.connack, len(c.connack))
}

// send writes the MQTT packet b, split over as many frames as necessary. size is the packet's length on the wire, which
// exceeds len(b) if the packet was truncated.
func (e *Exporter) send(c *exported, at time.Time, from int, b []byte, size int) error {
	for sent := 0; sent < size; sent += maxSegment {
		n := min(maxSegment, size-sent)
		part := b[min(sent, len(b)):min(sent+n, len(b))]
		if len(part) > 0 || sent == 0 {
			if err := e.frame(c, at, from, flagPSH|flagACK, part, n-len(part)); err != nil {
				return err
			}
		}
		c.next[from] += uint32(n)
	}
	return nil
}

// The flags of TCP.
const (
	flagFIN = 1
	flagSYN = 2
	flagPSH = 8
	flagACK = 16
)

// frame writes an IP packet with a TCP segment. The parameter missing is the number of payload bytes that were sent but
// are not available.
func (e *Exporter) frame(c *exported, at time.Time, from int, flags byte, payload []byte, missing int) error {
	segment := make([]byte, 20, 20+len(payload))
	binary.BigEndian.PutUint16(segment, c.ends[from].Port())
	binary.BigEndian.PutUint16(segment[2:], c.ends[1-from].Port())
	binary.BigEndian.PutUint32(segment[4:], c.next[from])
	if flags&flagACK != 0 {
		binary.BigEndian.PutUint32(segment[8:], c.next[1-from])
	}
	segment[12] = 5 << 4
	segment[13] = flags
	binary.BigEndian.PutUint16(segment[14:], 65_535) // window
	segment = append(segment, payload...)
	source := c.ends[from].Addr().Unmap()
	target := c.ends[1-from].Addr().Unmap()
	length := len(segment) + missing
	var ip, addresses []byte
	if source.Is4() && target.Is4() {
		ip = []byte{0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, 6, 0, 0}
		binary.BigEndian.PutUint16(ip[2:], uint16(20+length))
		addresses = append(source.AsSlice(), target.AsSlice()...)
		ip = append(ip, addresses...)
		binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	} else {
		ip = []byte{0x60, 0, 0, 0, 0, 0, 6, 64}
		binary.BigEndian.PutUint16(ip[4:], uint16(length))
		a := source.As16()
		b := target.As16()
		addresses = append(a[:], b[:]...)
		ip = append(ip, addresses...)
	}
	if missing == 0 {
		pseudo := []byte{0, 6, byte(length >> 8), byte(length)}
		binary.BigEndian.PutUint16(segment[16:], checksum(addresses, pseudo, segment))
	}
	data := append(ip, segment...)
	return e.to.Write(capture.Record{Time: at, Link: capture.Raw, Data: data, Size: len(data) + missing})
}

// checksum returns the checksum of IP and TCP. All parts but the last have an even length.
func checksum(parts ...[]byte) uint16 {
	var sum uint32
	for _, b := range parts {
		for ; len(b) > 1; b = b[2:] {
			sum += uint32(b[0])<<8 | uint32(b[1])
		}
		if len(b) == 1 {
			sum += uint32(b[0]) << 8
		}
	}
	for sum > 0xFFFF {
		sum = sum>>16 + sum&0xFFFF
	}
	return ^uint16(sum)
}
