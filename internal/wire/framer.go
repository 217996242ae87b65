package wire

import (
	"bytes"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// maxKept is how much is kept of a packet. Of a longer one, the end is missing.
	maxKept = 16 << 20
	// maxMemory limits the incomplete packets of all conversations together. Above it, only shortKept is kept of each.
	maxMemory = 256 << 20
	shortKept = 4 << 10

	unknownSize = math.MaxInt
)

// memory counts the bytes of incomplete packets.
type memory struct{ used int }

// framer cuts the stream of one side into packets.
type framer struct {
	buf     []byte // the beginning of an incomplete packet
	size    int    // of that packet, if its end is not kept; otherwise 0
	rest    int    // bytes that are to come and not kept
	lost    bool   // the position in the stream is unknown
	counted int    // bytes in memory.used
	aliases map[uint16]string
	named   int // bytes of the topics in aliases
}

func (f *framer) release(m *memory) {
	m.used -= f.counted
	*f = framer{aliases: f.aliases, named: f.named}
}

// packets processes the next bytes of MQTT.
func (c *Conversation) packets(end int, at time.Time, b []byte) {
	f := &c.streams[end]
	if f.lost {
		if !plausible(b) {
			return
		}
		f.lost = false
	}
	if f.rest > 0 {
		n := min(f.rest, len(b))
		f.rest -= n
		b = b[n:]
		if f.rest > 0 {
			return
		}
		c.cutPacket(end, at)
	}
	held := len(f.buf) > 0
	if held {
		f.buf = append(f.buf, b...)
		b, f.buf = f.buf, nil
	}
	used := 0
	for used < len(b) && !f.lost {
		n := c.next(end, at, b[used:])
		if n == 0 {
			break
		}
		used += n
	}
	if f.lost {
		used = len(b)
	}
	if held && used == 0 {
		f.buf = b // it is long, and was copied already
	} else {
		f.buf = append([]byte(nil), b[used:]...)
	}
	f.limit(c.memory)
}

// limit counts the memory for the beginning of an incomplete packet. If that is too long, the rest is not kept.
func (f *framer) limit(m *memory) {
	most := maxKept
	if m.used > maxMemory {
		most = shortKept
	}
	if size, _ := frameSize(f.buf); len(f.buf) >= most && size > len(f.buf) {
		f.size, f.rest = size, size-len(f.buf)
	}
	m.used += len(f.buf) - f.counted
	f.counted = len(f.buf)
}

// next processes the packet at the start of b. It returns how many bytes it has used, or 0 if the packet is incomplete.
func (c *Conversation) next(end int, at time.Time, b []byte) int {
	skip := 0
	n, hdr, err := packet.Frame(b, 0)
	if err != nil && c.Version < packet.V5 {
		skip, n, hdr, err = packet.FrameLenient(b, 0)
	}
	if err != nil {
		c.lose(end, at, b)
		return len(b)
	}
	if n == 0 {
		return 0
	}
	c.packet(end, at, b[skip:skip+n:skip+n], hdr, n)
	return skip + n
}

// lose reports bytes that are not a packet. What follows them is ignored until a packet begins again.
func (c *Conversation) lose(end int, at time.Time, b []byte) {
	c.streams[end].lost = true
	head := bytes.Clone(b[:min(len(b), 5)])
	_, fault := dissect.Packet(head, math.MaxInt, c.Version)
	if fault == nil {
		return
	}
	c.deliver(&Packet{Time: at, FromClient: end == c.client, Bytes: head, Size: len(b), Fault: fault})
}

// skip reports n bytes of a stream that are missing.
func (c *Conversation) skip(end int, at time.Time, n int) {
	f := &c.streams[end]
	if f.lost {
		return
	}
	if f.rest == 0 {
		if size, _ := frameSize(f.buf); size > 0 {
			f.size, f.rest = size, size-len(f.buf)
		}
	}
	if f.rest == 0 || n == unknownSize {
		f.release(c.memory)
		f.lost = true
		return
	}
	over := n - f.rest
	f.rest = max(f.rest-n, 0)
	if f.rest == 0 {
		c.cutPacket(end, at)
		f.lost = over > 0
	}
}

// cutPacket delivers a packet whose end is missing.
func (c *Conversation) cutPacket(end int, at time.Time) {
	f := &c.streams[end]
	b, size := f.buf, f.size
	f.buf, f.size = nil, 0
	c.memory.used -= f.counted
	f.counted = 0
	_, hdr := frameSize(b)
	c.packet(end, at, b, hdr, size)
}

// packet decodes a packet. hdr is the size of its fixed header, and size that of the whole packet on the wire.
func (c *Conversation) packet(end int, at time.Time, b []byte, hdr, size int) {
	t := packet.FrameType(b)
	c.learnRoles(end, t)
	if t != packet.CONNECT {
		c.learnVersion(t, b, hdr, len(b) < size)
	}
	p := &Packet{Time: at, FromClient: end == c.client, Version: c.Version, Bytes: b, Size: size}
	if t == packet.CONNACK && size == hdr+2 {
		p.Version = min(p.Version, packet.V311) // a server that does not support 5.0 may answer like this
	}
	var err error
	p.Decoded, err = parse(b, hdr, p.Version)
	if err != nil && len(b) == size {
		if _, p.Fault = dissect.Packet(b, size, p.Version); p.Fault == nil {
			p.Fault = &dissect.Fault{Text: err.Error(), Statement: "section 4.13", Version: p.Version}
		}
	}
	if m, ok := p.Decoded.(*packet.Publish); ok {
		c.streams[end].resolve(m)
	}
	if !c.options.ShowSecrets && dissect.MayHoldSecrets(t) {
		p.Bytes = bytes.Clone(b)
		dissect.Redact(p.Bytes, p.Version)
		if err == nil {
			p.Decoded, _ = parse(p.Bytes, hdr, p.Version) // it was valid before
		}
	}
	c.learnClient(p)
	c.deliver(p)
}

// parse decodes a packet. It returns nil if that is malformed or incomplete, but a PUBLISH may lack its end.
func parse(b []byte, hdr int, v packet.Version) (packet.Packet, error) {
	if packet.FrameType(b) == packet.PUBLISH {
		m := new(packet.Publish)
		if err := m.Parse(b, hdr, v); err != nil {
			return nil, err
		}
		return m, nil
	}
	p, n, err := packet.Parse(b, 0, v)
	if err != nil || n == 0 {
		return nil, err
	}
	return p, nil
}

func (c *Conversation) deliver(p *Packet) {
	if p.Version == 0 {
		p.Version = max(c.Version, packet.V311)
	}
	c.begin(p.Time)
	p.Conversation, c.Last = c, p.Time
	c.options.Packet(p)
}

// maxNamed limits the topics that aliases stand for, in bytes for each side of a conversation.
const maxNamed = 1 << 20

// resolve sets the topic of a message that has only an alias.
func (f *framer) resolve(m *packet.Publish) {
	if m.Alias == 0 {
		return
	}
	if len(m.Topic()) == 0 {
		if name := f.aliases[m.Alias]; name != "" {
			m.SetTopic([]byte(name))
		}
		return
	}
	old := len(f.aliases[m.Alias])
	if f.named+len(m.Topic())-old > maxNamed {
		delete(f.aliases, m.Alias)
		f.named -= old
		return
	}
	if f.aliases == nil {
		f.aliases = map[uint16]string{}
	}
	f.aliases[m.Alias] = string(m.Topic())
	f.named += len(m.Topic()) - old
}
