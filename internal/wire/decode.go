package wire

import (
	"bytes"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

// packet decodes the packet in b and delivers it. hdr is the size of the fixed header, and size is the full size of the
// packet, which exceeds len(b) if the packet is truncated. unseen is the value for Packet.Unseen.
func (c *Conversation) packet(end int, at time.Time, b []byte, hdr, size, unseen int) {
	if c.hides(end, b) {
		return
	}
	t := packet.FrameType(b)
	c.learnRoles(end, t)
	if t != packet.CONNECT {
		c.learnVersion(t, b, hdr, len(b) < size)
	} else if v := announced(b, hdr); v != 0 && len(b) < size {
		c.Version = v
		c.Guessed = false
	}
	p := &Packet{Time: at, FromClient: end == c.client, Version: c.Version, Bytes: b, Size: size, Unseen: unseen}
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

// parse decodes a packet. It returns nil if the packet is malformed or incomplete, except that it accepts a PUBLISH
// with a truncated payload.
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

// malformed reports bytes whose fixed header is wrong or incomplete.
func (c *Conversation) malformed(end int, at time.Time, b []byte) {
	if c.hides(end, b) {
		return
	}
	c.assumeVersion()
	head := bytes.Clone(b[:min(len(b), maxHeader)])
	_, fault := dissect.Packet(head, math.MaxInt, c.Version)
	if fault == nil {
		c.countUndecoded(noPacket, len(b))
		return
	}
	if c.afterConnect && end == c.client && !c.options.ShowSecrets { // the CONNECT may have left out its password
		copy(head[1:], "****")
	}
	c.countUndecoded(restOfCut, len(b)-len(head))
	c.deliver(&Packet{Time: at, FromClient: end == c.client, Bytes: head, Size: len(b), Fault: fault})
}

func (c *Conversation) deliver(p *Packet) {
	if p.Version == 0 {
		c.assumeVersion()
		p.Version = c.Version
	}
	c.begin(p.Time)
	p.Conversation = c
	c.Last = p.Time
	c.delivered = true
	c.options.Packet(p)
	if p.FromClient {
		c.afterConnect = p.Type() == packet.CONNECT
		c.hiding = c.afterConnect && p.Fault != nil && !c.options.ShowSecrets
	} else if a, ok := p.Decoded.(*packet.Connack); ok && c.hiding && !a.Code.Failed() {
		c.skip(c.client, unknownSize)
		c.hiding = false
	}
}

// hides reports whether b must be kept out of the output, and if so counts b as undecoded. This applies to the client's
// bytes after a malformed CONNECT. If the CONNECT's length field was too small, these bytes may contain the password.
func (c *Conversation) hides(end int, b []byte) bool {
	if c.hiding && end == c.client {
		c.countUndecoded(mayBeSecret, len(b))
		return true
	}
	return false
}

// maxAliasBytes limits the total bytes of topic names in the alias table of one side of a conversation.
const maxAliasBytes = 1 << 20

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
	if f.aliasBytes+len(m.Topic())-old > maxAliasBytes {
		delete(f.aliases, m.Alias)
		f.aliasBytes -= old
		return
	}
	if f.aliases == nil {
		f.aliases = map[uint16]string{}
	}
	f.aliases[m.Alias] = string(m.Topic())
	f.aliasBytes += len(m.Topic()) - old
}
