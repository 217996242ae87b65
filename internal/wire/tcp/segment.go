// Package tcp turns captured frames into the two byte streams of each TCP connection. It finds IPv4 and IPv6 behind the
// usual link layers and tunnels, joins IP fragments, and puts segments in order. It reads no files and no clock, and
// its memory is bounded.
//
// Start with Assembler in assembler.go. Decoder in this file finds the segments in a frame: link.go,
// wifi.go, ip.go and tunnel.go read the headers, and skipped.go explains why a frame has none.
package tcp

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// Segment is a TCP segment.
type Segment struct {
	From, To           netip.AddrPort
	Sender             MAC
	Seq, Ack           uint32
	SYN, FIN, RST, ACK bool
	Payload            []byte
	Missing            int // bytes of the payload that were not captured, at its end
	// Refused is set if the segment was quoted in an ICMP error. Only From, To and Seq are then valid.
	Refused Refusal
}

// Decoder finds TCP segments in frames, and counts the frames that it skips. The zero value is ready to use.
type Decoder struct {
	now       time.Time // of the frame
	sender    MAC       // of the frame
	found     []Segment // in the frame
	skipped   map[skip]int
	fragments fragments
	radio     radio
}

// maxDepth limits the headers that can repeat in a frame, such as tags and tunnels.
const maxDepth = 16

// layer is the unread rest of a frame, starting at the next header. Each Decoder method that takes a layer reads that
// header and everything after it. The method returns the reason for skipping the frame, or the zero skip (named
// decoded) on success.
type layer struct {
	b       []byte
	missing int // bytes that were not captured, at the end
	depth   int // headers before it that count for maxDepth
}

// after returns l without its first n bytes, which hold a header. If l is shorter than that, the result is empty. The
// code that reads the next header then reports the frame as too short.
func (l layer) after(n int) layer {
	if n < 0 || n > len(l.b) {
		n = len(l.b)
	}
	l.b = l.b[n:]
	return l
}

// first returns l limited to its first n bytes. If some of these bytes were not captured, layer.missing in the result
// says how many.
func (l layer) first(n int) layer {
	l.missing = max(n-len(l.b), 0)
	l.b = l.b[:min(n, len(l.b))]
	return l
}

// short returns the reason for skipping a frame that ends in the middle of a header.
func (l layer) short() skip {
	if l.missing > 0 {
		return skip{reason: cut}
	}
	return skip{reason: malformed}
}

func (l layer) u16(at int) uint16 { return binary.BigEndian.Uint16(l.b[at:]) }

// Decode returns the TCP segments in a frame. Only an aggregated Wi-Fi frame has more than one. The segments are valid
// until the next call. Their payloads share memory with the frame, unless they were reassembled from IP fragments.
func (d *Decoder) Decode(r capture.Record) []Segment {
	d.now = r.Time
	d.found = d.found[:0]
	d.sender = MAC{}
	if why := d.link(r.Link, layer{b: r.Data, missing: max(r.Size-len(r.Data), 0)}); why != decoded {
		d.count(why)
	}
	return d.found
}

// segment reads the TCP header.
func (d *Decoder) segment(from, to netip.Addr, l layer) skip {
	if len(l.b) < 20 {
		return l.short()
	}
	header := int(l.b[12]>>4) * 4
	flags := l.b[13]
	if header < 20 || header > len(l.b)+l.missing {
		return skip{reason: malformed}
	}
	s := Segment{
		From:    netip.AddrPortFrom(from.Unmap(), l.u16(0)),
		To:      netip.AddrPortFrom(to.Unmap(), l.u16(2)),
		Sender:  d.sender,
		Seq:     binary.BigEndian.Uint32(l.b[4:]),
		Ack:     binary.BigEndian.Uint32(l.b[8:]),
		FIN:     flags&1 != 0,
		SYN:     flags&2 != 0,
		RST:     flags&4 != 0,
		ACK:     flags&16 != 0,
		Payload: l.after(header).b,
		Missing: l.missing - max(header-len(l.b), 0), // the capture may end inside the options
	}
	d.found = append(d.found, s)
	if len(s.Payload) == 0 && s.Missing > 0 {
		return skip{reason: cut}
	}
	return decoded
}
