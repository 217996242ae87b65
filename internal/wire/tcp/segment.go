// Package tcp turns captured frames into the two byte streams of each TCP connection. It finds IPv4 and IPv6 behind the
// usual link layers, joins IP fragments, and puts segments in order. It reads no files and no clock, and its memory is
// bounded.
//
// Start with Assembler in assembler.go. Decoder in this file finds the segment in a frame.
package tcp

import (
	"encoding/binary"
	"net/netip"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// Segment is a TCP segment.
type Segment struct {
	From, To           netip.AddrPort
	Seq, Ack           uint32
	SYN, FIN, RST, ACK bool
	Payload            []byte
	Missing            int // bytes of the payload that were not captured, at its end
}

// Decoder finds TCP segments in frames. The zero value is ready to use.
type Decoder struct {
	fragments fragments
}

// EtherType values.
const (
	etherIPv4  = 0x0800
	etherIPv6  = 0x86DD
	etherVLAN  = 0x8100
	etherQinQ  = 0x88A8
	etherPPPoE = 0x8864
)

// Protocol numbers of IP.
const (
	protoHopByHop    = 0
	protoIPv4        = 4
	protoTCP         = 6
	protoIPv6        = 41
	protoRouting     = 43
	protoFragment    = 44
	protoDestination = 60
)

// Decode returns the segment in a frame. ok is false if the frame has none: it is not TCP, it is incomplete, or it is a
// fragment whose other parts are missing. The payload shares memory with the frame, unless it was fragmented.
func (d *Decoder) Decode(r capture.Record) (s Segment, ok bool) {
	kind, b := network(r.Link, r.Data)
	missing := max(r.Size-len(r.Data), 0)
	switch kind {
	case etherIPv4:
		return d.ipv4(b, missing, 0)
	case etherIPv6:
		return d.ipv6(b, missing, 0)
	}
	return s, false
}

// network removes the header of the link layer. kind is an EtherType, or 0 if the frame is not understood.
func network(link capture.LinkType, b []byte) (kind uint16, rest []byte) {
	switch link {
	case capture.Ethernet:
		return ethernet(b, 12)
	case capture.Linux:
		return ethernet(b, 14)
	case capture.Linux2:
		if len(b) >= 20 {
			return binary.BigEndian.Uint16(b), b[20:]
		}
	case capture.Null, capture.Loop:
		return rawIP(b, 4) // after the address family; the first byte of IP says the same
	case capture.Raw, capture.IPv4, capture.IPv6, 12, 14: // 12 and 14 are raw IP on some systems
		return rawIP(b, 0)
	}
	return 0, nil
}

// rawIP returns the IP packet at an offset. Its first byte tells IPv4 and IPv6 apart.
func rawIP(b []byte, at int) (kind uint16, rest []byte) {
	switch {
	case at < len(b) && b[at]>>4 == 4:
		return etherIPv4, b[at:]
	case at < len(b) && b[at]>>4 == 6:
		return etherIPv6, b[at:]
	}
	return 0, nil
}

// ethernet reads the EtherType at an offset, and skips VLAN tags and PPPoE.
func ethernet(b []byte, at int) (kind uint16, rest []byte) {
	for range 4 {
		if len(b) < at+2 {
			return 0, nil
		}
		kind = binary.BigEndian.Uint16(b[at:])
		at += 2
		switch kind {
		case etherVLAN, etherQinQ, 0x9100:
			at += 2
		case etherPPPoE:
			return rawIP(b, at+8)
		default:
			return kind, b[at:]
		}
	}
	return 0, nil
}

// segment reads the TCP header. missing is how many bytes are missing at the end of b.
func segment(from, to netip.Addr, b []byte, missing int) (s Segment, ok bool) {
	if len(b) < 20 {
		return s, false
	}
	header := int(b[12]>>4) * 4
	if header < 20 || header > len(b) {
		return s, false
	}
	flags := b[13]
	return Segment{
		From:    netip.AddrPortFrom(from.Unmap(), binary.BigEndian.Uint16(b)),
		To:      netip.AddrPortFrom(to.Unmap(), binary.BigEndian.Uint16(b[2:])),
		Seq:     binary.BigEndian.Uint32(b[4:]),
		Ack:     binary.BigEndian.Uint32(b[8:]),
		FIN:     flags&1 != 0,
		SYN:     flags&2 != 0,
		RST:     flags&4 != 0,
		ACK:     flags&16 != 0,
		Payload: b[header:],
		Missing: missing,
	}, true
}
