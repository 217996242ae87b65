package tcp

import (
	"encoding/binary"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// EtherType values.
const (
	etherMin      = 0x0600 // smaller values are lengths, or stand for protocols without IP
	etherIPv4     = 0x0800
	etherIPv6     = 0x86DD
	etherVLAN     = 0x8100
	etherQinQ     = 0x88A8
	etherOldQinQ  = 0x9100
	etherPPPoE    = 0x8864
	etherPPP      = 0x880B
	etherMPLS     = 0x8847
	etherEthernet = 0x6558 // in a tunnel
	etherMACsec   = 0x88E5
)

// link reads the header of a link layer.
func (d *Decoder) link(t capture.LinkType, l layer) skip {
	l.depth++
	if l.depth > maxDepth {
		return skip{reason: tooDeep}
	}
	switch t {
	case capture.Ethernet:
		d.senderAt(6, l.b)
		return d.typeAt(12, l)
	case capture.Linux:
		return d.cooked(2, 6, 14, 16, l)
	case capture.Linux2:
		return d.cooked(8, 12, 0, 20, l)
	case capture.Null, capture.Loop:
		return d.ip(l.after(4)) // after the address family; the first byte of IP says the same
	case capture.Raw, capture.IPv4, capture.IPv6, 12, 14: // 12 and 14 are raw IP on some systems
		return d.ip(l)
	case capture.PPP, capture.PPPSerial, capture.CiscoHDLC:
		return d.hdlc(l)
	case capture.PPPDirection:
		return d.hdlc(l.after(1))
	case capture.PPPoE:
		return d.etherType(etherPPPoE, l)
	case capture.NFLOG:
		return d.nflog(l)
	case capture.WiFi:
		return d.wifi(0, l)
	case capture.Radiotap:
		return d.radiotap(l)
	case capture.Prism, capture.AVS:
		return d.prism(l)
	case capture.PPI, capture.Pktap:
		if len(l.b) < 12 {
			return l.short()
		}
		size := uint32(binary.LittleEndian.Uint16(l.b[2:]))
		inner := l.b[4:]
		if t == capture.Pktap {
			size = binary.LittleEndian.Uint32(l.b)
			inner = l.b[8:]
		}
		return d.link(capture.LinkType(binary.LittleEndian.Uint16(inner)), l.after(int(size)))
	}
	return skip{unknownLink, uint16(t)}
}

// cooked reads a Linux "cooked" capture header. The first three arguments are offsets in the header: of the hardware
// type, the sender's address and the protocol. size is the header's length in bytes.
func (d *Decoder) cooked(hardware, sender, protocol, size int, l layer) skip {
	if len(l.b) < size {
		return l.short()
	}
	switch l.u16(hardware) {
	case 1: // Ethernet
		d.senderAt(sender, l.b)
	case 801: // an interface in monitor mode keeps its headers
		return d.wifi(0, l.after(size))
	case 802:
		return d.prism(l.after(size))
	case 803:
		return d.radiotap(l.after(size))
	}
	return d.etherType(l.u16(protocol), l.after(size))
}

// typeAt reads the EtherType at the given offset in l, and decodes the payload that follows it.
func (d *Decoder) typeAt(at int, l layer) skip {
	if len(l.b) < at+2 {
		return l.short()
	}
	return d.etherType(l.u16(at), l.after(at+2))
}

// etherType reads a payload whose protocol is the EtherType t.
func (d *Decoder) etherType(t uint16, l layer) skip {
	l.depth++
	if l.depth > maxDepth {
		return skip{reason: tooDeep}
	}
	switch t {
	case etherIPv4, etherIPv6:
		return d.ip(l)
	case etherVLAN, etherQinQ, etherOldQinQ:
		return d.typeAt(2, l)
	case etherEthernet:
		d.senderAt(6, l.b)
		return d.typeAt(12, l)
	case etherPPP:
		return d.hdlc(l)
	case etherPPPoE:
		return d.ppp(l.after(6))
	case etherMPLS:
		for len(l.b) >= 4 && l.b[2]&1 == 0 { // up to the last label
			l = l.after(4)
		}
		return d.ip(l.after(4))
	case etherMACsec:
		return skip{reason: encryptedTunnel}
	case 0x0806, 0x8035, 0x0842, 0x8808, 0x8809, 0x8863, 0x888E, 0x8892, 0x88CC, 0x88E1, 0x88F7, 0x8912, 0x893A, 0x9000:
		// ARP, RARP, Wake-on-LAN, flow control, LACP, PPPoE discovery, EAPOL, PROFINET, LLDP, HomePlug, PTP, HomePlug,
		// IEEE 1905 and loop detection
		return skip{reason: noTCP}
	}
	if t < etherMin {
		return d.llc(l)
	}
	return skip{unknownEtherType, t}
}

// llc reads an IEEE 802.2 LLC header. Only the SNAP variant has an EtherType and is decoded further.
func (d *Decoder) llc(l layer) skip {
	switch {
	case isSNAP(l.b):
		return d.typeAt(6, l)
	case len(l.b) < 6 && l.missing > 0:
		return l.short()
	}
	return skip{reason: noTCP}
}

func isSNAP(b []byte) bool {
	return len(b) >= 6 && string(b[:5]) == "\xAA\xAA\x03\x00\x00" && (b[5] == 0 || b[5] == 0xF8)
}

// hdlc skips the HDLC address and control fields, and decodes the PPP frame after them. The two fields may be absent,
// because the peers can agree to omit them.
func (d *Decoder) hdlc(l layer) skip {
	switch {
	case len(l.b) < 2:
		return l.short()
	case l.u16(0) == 0xFF03:
		return d.ppp(l.after(2))
	case l.u16(0) == 0x0F00 || l.u16(0) == 0x8F00: // Cisco's addresses
		return d.typeAt(2, l)
	}
	return d.ppp(l)
}

// ppp reads the PPP protocol field, which is one byte long if its first byte is odd, and otherwise two.
func (d *Decoder) ppp(l layer) skip {
	if len(l.b) < 2 {
		return l.short()
	}
	protocol := l.u16(0)
	size := 2
	if l.b[0]&1 != 0 {
		protocol = uint16(l.b[0])
		size = 1
	}
	switch {
	case protocol == 0x21 || protocol == 0x57:
		return d.ip(l.after(size))
	case protocol == 0x2D || protocol == 0x2F || protocol == 0xFD: // Van Jacobson header compression, or a compressed datagram
		return skip{reason: compressedPPP}
	case protocol >= 0x8000: // control of the link
		return skip{reason: noTCP}
	}
	return skip{unknownPPP, protocol}
}

// nflog finds the packet among the attributes of an NFLOG entry. The attributes use the unknown byte order of the
// capturing machine. Attribute types are small numbers, so nflog picks the byte order in which the first type is small.
func (d *Decoder) nflog(l layer) skip {
	const inet, bridge, inet6, payload = 2, 7, 10, 9
	if len(l.b) < 8 {
		return l.short()
	}
	family := l.b[0]
	order := binary.ByteOrder(binary.LittleEndian)
	if l.b[6] == 0 {
		order = binary.BigEndian
	}
	for l = l.after(4); len(l.b) >= 4; {
		size := int(order.Uint16(l.b))
		if size < 4 {
			return skip{reason: malformed}
		}
		if order.Uint16(l.b[2:]) != payload {
			l = l.after((size + 3) &^ 3)
			continue
		}
		l = l.first(size).after(4)
		isARP := len(l.b) > 0 && l.b[0] == 0
		if family == inet || family == inet6 || (family == bridge && !isARP) {
			return d.ip(l)
		}
		return skip{reason: noTCP}
	}
	return skip{reason: cut} // by the capture, or by the rule of the firewall
}
