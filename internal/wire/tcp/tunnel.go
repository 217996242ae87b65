package tcp

import (
	"math/bits"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// The UDP ports of tunnels.
const (
	portIPsec      = 4500
	portVXLAN      = 4789
	portGeneve     = 6081
	portLinuxVXLAN = 8472
	portTZSP       = 37008
	portWireGuard  = 51820
)

// udp reads a UDP datagram and decodes the tunnelled traffic in it, if any. A tunnel is recognized by both its port and
// the first bytes of the payload, because other programs may use the same port.
func (d *Decoder) udp(l layer) skip {
	if len(l.b) < 8 {
		return l.short()
	}
	from := l.u16(0)
	to := l.u16(2)
	if l = l.after(8); len(l.b) < 8 {
		tunnelPort := to == portVXLAN || to == portLinuxVXLAN || to == portGeneve || to == portTZSP
		if l.missing > 0 && tunnelPort {
			return l.short()
		}
		return skip{reason: noTCP}
	}
	switch {
	case (to == portVXLAN || to == portLinuxVXLAN) && l.b[0]&8 != 0:
		return d.etherType(etherEthernet, l.after(8))
	case to == portGeneve && l.b[0]>>6 == 0:
		return d.etherType(l.u16(2), l.after(8+int(l.b[0])*4))
	case to == portTZSP && l.b[0] == 1 && l.b[1] <= 1: // version 1, and a frame that was received or is sent
		return d.tzsp(l)
	case from == portIPsec || to == portIPsec, (from == portWireGuard || to == portWireGuard) && l.u16(0) == 0x0400:
		return skip{reason: encryptedTunnel}
	}
	return skip{reason: noTCP}
}

// tzspLinks has the link type for each encapsulation of TZSP.
var tzspLinks = map[uint16]capture.LinkType{
	1: capture.Ethernet, 4: capture.PPP, 7: capture.Raw, 18: capture.WiFi, 119: capture.Prism, 126: capture.Radiotap, 127: capture.AVS,
}

// tzsp reads a TZSP datagram, in which a router forwards a captured frame. It skips the tags before the frame.
func (d *Decoder) tzsp(l layer) skip {
	const padding, end = 0, 1
	link, known := tzspLinks[l.u16(2)]
	if !known {
		return skip{unknownTZSP, l.u16(2)}
	}
	for l = l.after(4); len(l.b) >= 2; {
		switch l.b[0] {
		case end:
			return d.link(link, l.after(1))
		case padding:
			l = l.after(1)
		default:
			l = l.after(2 + int(l.b[1]))
		}
	}
	return l.short()
}

// gre reads a GRE header, and any ERSPAN header that follows. Switches use ERSPAN to mirror their ports.
func (d *Decoder) gre(l layer) skip {
	const (
		checksum, key, sequence, acknowledgement = 0x8000, 0x2000, 0x1000, 0x0080 // each adds four bytes
		erspan, erspan3                          = 0x88BE, 0x22EB
	)
	if len(l.b) < 4 {
		return l.short()
	}
	flags := l.u16(0)
	protocol := l.u16(2)
	l = l.after(4 + 4*bits.OnesCount16(flags&(checksum|key|sequence|acknowledgement)))
	switch {
	case len(l.b) == 0 && l.missing == 0: // a keepalive, or an acknowledgement of PPTP
		return skip{reason: noTCP}
	case protocol == erspan && flags&sequence == 0: // type I
		return d.etherType(etherEthernet, l)
	case protocol == erspan: // type II
		return d.etherType(etherEthernet, l.after(8))
	case protocol == erspan3 && len(l.b) < 12:
		return l.short()
	case protocol == erspan3: // the last bit announces a further header
		return d.etherType(etherEthernet, l.after(12+8*int(l.b[11]&1)))
	}
	return d.etherType(protocol, l)
}
