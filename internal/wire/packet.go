// Package wire finds MQTT packets in captured TCP streams, including behind PROXY headers and inside TLS and WebSocket.
// It reads neither files nor the clock, and its memory use is bounded.
//
// Start with Decoder in decoder.go, which takes captured frames. A Conversation (conversation.go) is one connection; a
// program that already has the byte streams can feed a Conversation directly. Both pass each Packet to the callbacks in
// Options. layers.go removes the layers below MQTT, framer.go splits the stream into packets, search.go finds the next
// packet after a gap, and problem.go explains why connections fail.
package wire

import (
	"bytes"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

// Packet is a control packet on the wire.
type Packet struct {
	Conversation *Conversation
	Time         time.Time // when its last byte was captured
	FromClient   bool
	Version      packet.Version
	// Bytes is the encoded packet. If len(Bytes) is less than Size, the packet is truncated. Passwords and tokens are
	// overwritten unless Options.ShowSecrets is set.
	Bytes []byte
	Size  int // according to its fixed header
	// Unseen is the number of trailing bytes that the header announces but that may never have been sent, because no
	// TCP sequence number accounts for them.
	Unseen int
	// Decoded is nil if the packet is malformed, or too truncated to decode. For a PUBLISH that uses a topic alias, the
	// topic is filled in if the capture contains the definition of the alias.
	Decoded packet.Packet
	// Fault says why the packet is malformed. It is nil if the packet is well-formed.
	Fault *dissect.Fault
}

// Transferred returns how many bytes of the packet are known to have been sent.
func (p *Packet) Transferred() int { return p.Size - p.Unseen }

// Type returns the type of the packet, even if the packet is malformed.
func (p *Packet) Type() packet.Type { return packet.FrameType(p.Bytes) }

// Fields returns all fields, up to the fault in a malformed packet.
func (p *Packet) Fields() []dissect.Field {
	fields, _ := dissect.Packet(p.Bytes, p.Size, p.Version)
	if p.Fault != nil {
		for i, f := range fields {
			if f.At >= p.Fault.At {
				return fields[:i]
			}
		}
	}
	return fields
}

// Topic returns the topic of a PUBLISH, or "".
func (p *Packet) Topic() string {
	if m, ok := p.Decoded.(*packet.Publish); ok {
		return string(m.Topic())
	}
	return ""
}

// TopicStart returns the captured part of a PUBLISH's topic, even if the packet could not be decoded. whole reports
// whether the topic is complete.
func (p *Packet) TopicStart() (topic string, whole bool) {
	_, hdr := frameSize(p.Bytes)
	if p.Type() != packet.PUBLISH || hdr == 0 || len(p.Bytes) < hdr+2 {
		return "", false
	}
	end := hdr + 2 + int(p.Bytes[hdr])<<8 + int(p.Bytes[hdr+1])
	return string(p.Bytes[hdr+2 : min(end, len(p.Bytes))]), end <= len(p.Bytes)
}

// Keep returns a copy of the packet that stays valid after the Options.Packet callback has returned.
func (p *Packet) Keep() *Packet {
	k := *p
	k.Bytes = bytes.Clone(p.Bytes)
	if m, ok := p.Decoded.(*packet.Publish); ok {
		topic := bytes.Clone(m.Topic())
		again := new(packet.Publish)
		if _, hdr := frameSize(k.Bytes); again.Parse(k.Bytes, hdr, p.Version) == nil {
			if len(topic) > 0 && again.Alias != 0 {
				again.SetTopic(topic)
			}
			k.Decoded = again
		}
	}
	return &k
}

// frameSize returns the total size and the fixed header size of the packet at the start of b. The packet may be
// incomplete. Both sizes are 0 if its length field is incomplete.
func frameSize(b []byte) (size, header int) {
	size = packet.FrameSize(b)
	if size == 0 {
		return 0, 0
	}
	for header = 2; b[header-1] >= 0x80; header++ {
	}
	return size, header
}
