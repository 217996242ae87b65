package tcp

import (
	"encoding/binary"
	"net/netip"
)

// Protocol numbers of IP.
const (
	protoHopByHop       = 0
	protoICMP           = 1
	protoIPv4           = 4
	protoTCP            = 6
	protoUDP            = 17
	protoIPv6           = 41
	protoRouting        = 43
	protoFragment       = 44
	protoGRE            = 47
	protoESP            = 50
	protoAuthentication = 51
	protoICMPv6         = 58
	protoDestination    = 60
)

// ip reads an IP packet. Its first byte tells IPv4 and IPv6 apart.
func (d *Decoder) ip(l layer) skip {
	switch {
	case len(l.b) < 20:
		return l.short()
	case l.b[0]>>4 == 4:
		return d.ipv4(l)
	case l.b[0]>>4 == 6:
		return d.ipv6(l)
	}
	return skip{reason: malformed}
}

func (d *Decoder) ipv4(l layer) skip {
	id := fragmentID{
		from: netip.AddrFrom4([4]byte(l.b[12:])), to: netip.AddrFrom4([4]byte(l.b[16:])), id: uint32(l.u16(4)), protocol: l.b[9],
	}
	header := int(l.b[0]&15) * 4
	total := int(l.u16(2))
	part := l.u16(6)
	if header < 20 {
		return skip{reason: malformed}
	}
	if total != 0 { // it is 0 if the network card cut the packet into segments after the capture
		l = l.first(total)
	}
	if part&0x3FFF != 0 {
		return d.fragment(id, int(part&0x1FFF)*8, part&0x2000 != 0, l.after(header))
	}
	return d.transport(id.protocol, id.from, id.to, l.after(header))
}

func (d *Decoder) ipv6(l layer) skip {
	if len(l.b) < 40 {
		return l.short()
	}
	if total := int(l.u16(4)); total != 0 {
		l = l.first(40 + total)
	}
	return d.transport(l.b[6], netip.AddrFrom16([16]byte(l.b[8:])), netip.AddrFrom16([16]byte(l.b[24:])), l.after(40))
}

// fragment stores an IP fragment, and decodes the packet if it is now complete. The second and third arguments are the
// fragment's offset and its More Fragments flag.
func (d *Decoder) fragment(id fragmentID, at int, more bool, l layer) skip {
	if l.missing > 0 {
		return l.short()
	}
	var whole bool
	if l.b, whole = d.fragments.add(d.now, id, at, more, l.b); !whole {
		return decoded // d.fragments counts the frame as unused until its packet is complete
	}
	return d.transport(id.protocol, id.from, id.to, l)
}

// transport reads what is inside an IP packet.
func (d *Decoder) transport(protocol byte, from, to netip.Addr, l layer) skip {
	l.depth++
	if l.depth > maxDepth {
		return skip{reason: tooDeep}
	}
	switch protocol {
	case protoTCP:
		return d.segment(from, to, l)
	case protoUDP:
		return d.udp(l)
	case protoGRE:
		return d.gre(l)
	case protoIPv4, protoIPv6:
		return d.ip(l)
	case protoHopByHop, protoRouting, protoDestination, protoAuthentication, protoFragment:
		return d.extension(protocol, from, to, l)
	case protoESP:
		return skip{reason: encryptedTunnel}
	case protoICMP, protoICMPv6:
		return d.icmp(protocol == protoICMPv6, l)
	case 2, 59, 89, 103, 112, 132: // IGMP, none, OSPF, PIM, VRRP and SCTP
		return skip{reason: noTCP}
	}
	return skip{unknownProtocol, uint16(protocol)}
}

// extension reads an extension header.
func (d *Decoder) extension(protocol byte, from, to netip.Addr, l layer) skip {
	if len(l.b) < 8 {
		return l.short()
	}
	next := l.b[0]
	unit := 8
	switch protocol {
	case protoFragment:
		id := fragmentID{from: from, to: to, id: binary.BigEndian.Uint32(l.b[4:]), protocol: next}
		return d.fragment(id, int(l.u16(2)&^7), l.b[3]&1 != 0, l.after(8))
	case protoAuthentication:
		unit = 4
	}
	return d.transport(next, from, to, l.after(8+int(l.b[1])*unit))
}
