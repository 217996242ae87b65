package capture

import "strconv"

// LinkType identifies the link-layer header of a frame. The values are pcap's LINKTYPE_ numbers.
type LinkType uint32

// The link types that package tcp understands.
const (
	Null         LinkType = 0 // loopback of BSD and macOS, address family in the byte order of the machine
	Ethernet     LinkType = 1 // also Wi-Fi without monitor mode, and loopback on Linux
	PPP          LinkType = 9
	PPPSerial    LinkType = 50 // PPP or Cisco's protocol in HDLC framing
	PPPoE        LinkType = 51
	Raw          LinkType = 101 // IPv4 or IPv6 without a header of the link
	CiscoHDLC    LinkType = 104
	WiFi         LinkType = 105 // IEEE 802.11
	Loop         LinkType = 108 // loopback of OpenBSD, address family in network byte order
	Linux        LinkType = 113 // "cooked" capture of Linux, such as of all interfaces
	Prism        LinkType = 119 // 802.11 after a header of the radio
	Radiotap     LinkType = 127 // 802.11 after a header of the radio
	AVS          LinkType = 163 // 802.11 after a header of the radio
	PPI          LinkType = 192 // another link type after a header that names it
	PPPDirection LinkType = 204 // PPP after a byte for the direction
	IPv4         LinkType = 228
	IPv6         LinkType = 229
	NFLOG        LinkType = 239 // packets that the firewall of Linux logs
	Pktap        LinkType = 258 // of macOS: another link type after a header that names it
	Linux2       LinkType = 276 // "cooked" capture, version 2
)

// unreadLinks holds the names of unsupported link types that users are likely to come across.
var unreadLinks = map[LinkType]string{
	6: "Token Ring", 8: "SLIP", 10: "FDDI", 107: "Frame Relay", 117: "pflog", 165: "BACnet MS/TP", 197: "ERF", 227: "CAN",
	187: "Bluetooth HCI", 201: "Bluetooth HCI", 254: "Bluetooth HCI", 251: "Bluetooth LE", 256: "Bluetooth LE", 272: "Bluetooth LE",
	189: "USB", 220: "USB", 249: "USB", 288: "USB",
	195: "IEEE 802.15.4", 215: "IEEE 802.15.4", 230: "IEEE 802.15.4", 283: "IEEE 802.15.4",
	250: "serial line", 252: "PDUs that Wireshark exported", 253: "Netlink", 270: "LoRaTap", 290: "Event Tracing for Windows",
}

// String returns the number of the link type. For a well-known unsupported type it adds the name, as in "220 (USB)".
func (l LinkType) String() string {
	number := strconv.FormatUint(uint64(l), 10)
	name := unreadLinks[l]
	if 147 <= l && l <= 162 {
		name = "for private use"
	}
	if name == "" {
		return number
	}
	return number + " (" + name + ")"
}
