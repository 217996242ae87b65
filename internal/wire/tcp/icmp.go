package tcp

import (
	"encoding/binary"
	"net/netip"
	"time"
)

// Refusal is what an ICMP message says about a segment that did not reach its destination.
type Refusal string

// The refusals. [RFC 792] [RFC 1812 5.2.7.1] [RFC 4443 3.1]
const (
	NoHost     Refusal = "host or network unreachable"
	NoPort     Refusal = "port unreachable"
	Prohibited Refusal = "administratively prohibited"
)

// icmp reads an ICMP or ICMPv6 message. A "destination unreachable" message quotes the beginning of the TCP segment
// that could not be delivered. icmp records that segment with its Refused field set.
func (d *Decoder) icmp(v6 bool, l layer) skip {
	const fragmentationNeeded = 4
	s := Segment{Refused: NoHost}
	b := l.after(8).b
	header := 40
	var from, to netip.Addr
	unreachable4 := !v6 && len(b) >= 20 && l.b[0] == 3 && l.b[1] != fragmentationNeeded
	switch {
	case v6 && len(b) >= 40 && l.b[0] == 1 && b[6] == protoTCP:
		from = netip.AddrFrom16([16]byte(b[8:])).Unmap()
		to = netip.AddrFrom16([16]byte(b[24:])).Unmap()
	case unreachable4 && b[9] == protoTCP:
		from = netip.AddrFrom4([4]byte(b[12:]))
		to = netip.AddrFrom4([4]byte(b[16:]))
		header = int(b[0]&15) * 4
	}
	if !from.IsValid() || len(b) < header+8 {
		return skip{reason: noTCP}
	}
	switch code := l.b[1]; {
	case v6 && code == 4, !v6 && code == 3:
		s.Refused = NoPort
	case v6 && (code == 1 || code >= 5), !v6 && (code == 9 || code == 10 || code == 13):
		s.Refused = Prohibited
	}
	b = b[header:]
	s.From = netip.AddrPortFrom(from, binary.BigEndian.Uint16(b))
	s.To = netip.AddrPortFrom(to, binary.BigEndian.Uint16(b[2:]))
	s.Seq = binary.BigEndian.Uint32(b[4:])
	d.found = append(d.found, s)
	return decoded
}

// refuse handles a SYN that an ICMP message has reported as undeliverable. It closes the SYN's connection, unless the
// connection is already established.
func (a *Assembler) refuse(s Segment, at time.Time) {
	if c := a.conns[[2]netip.AddrPort{s.From, s.To}]; c != nil && !c.Established && c.Accepted.IsZero() && c.halves[0].first == s.Seq {
		c.Refused = s.Refused
		a.close(c, at, CaptureEnded)
	}
}
