package wire

import (
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
	"github.com/myelin-mqtt/myelin/packet"
)

// Bytes decodes bytes that were copied from a program or a log. They may be MQTT packets, or a network frame that
// contains packets. The packets get no timestamps, and their sender is inferred from the packet type. The packets of
// all calls to Bytes are treated as a single conversation.
func (d *Decoder) Bytes(b []byte) {
	if d.pasted == nil {
		d.pasted = NewConversation(&d.options, netip.AddrPort{}, netip.AddrPort{})
		d.pasted.decoder = d
	}
	if payload, ok := segmentIn(b); ok {
		b = payload
	}
	c := d.pasted
	for c.hiding = false; len(b) > 0 && !c.hides(c.client, b); {
		end := c.endOf(!onlyFromServer(packet.FrameType(b)))
		size, hdr := frameSize(b)
		if _, _, err := packet.Frame(b, 0); err != nil || size == 0 {
			c.malformed(end, time.Time{}, b)
			return
		}
		n := min(size, len(b))
		c.packet(end, time.Time{}, b[:n:n], hdr, size, size-n)
		b = b[n:]
	}
}

// segmentIn returns the payload of a TCP segment, if b is a whole frame and not an MQTT packet.
func segmentIn(b []byte) (payload []byte, ok bool) {
	if startsWithConnect(b) || plausible(b) {
		return nil, false
	}
	_, payload, ok = linkOf(b)
	return payload, ok
}

// Dumped processes a frame whose link type is unknown, such as a frame from a hex dump. It ignores a frame in which it
// finds no TCP segment.
func (d *Decoder) Dumped(at time.Time, b []byte) {
	if l, _, ok := linkOf(b); ok {
		d.Frame(capture.Record{Time: at, Link: l, Data: b, Size: len(b)})
	}
}

// linkOf guesses the link type of a frame by trying common types until one yields a TCP segment. It returns the link
// type and the segment's payload.
func linkOf(b []byte) (link capture.LinkType, payload []byte, ok bool) {
	for _, l := range []capture.LinkType{capture.Ethernet, capture.Raw, capture.Linux, capture.Linux2, capture.Null} {
		var d tcp.Decoder
		if s := d.Decode(capture.Record{Link: l, Data: b, Size: len(b)}); len(s) > 0 {
			return l, s[0].Payload, true
		}
	}
	return 0, nil, false
}
