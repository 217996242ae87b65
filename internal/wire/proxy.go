package wire

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
)

const (
	proxyText   = "PROXY "
	proxyBinary = "\r\n\r\n\x00\r\nQUIT\n"
	maxProxy    = 107 // bytes of a header of version 1
)

// proxyHeader parses a PROXY protocol header, version 1 or 2. A load balancer sends this header to pass on the client's
// address. proxyHeader returns that address and the header's size, which is 0 if b has no such header. The last result
// is true if more bytes are needed.
func proxyHeader(b []byte) (client netip.AddrPort, skip int, more bool) {
	begins := func(s string) bool { return string(b[:min(len(b), len(s))]) == s[:min(len(b), len(s))] }
	switch {
	case begins(proxyText):
		end := bytes.Index(b, []byte("\r\n"))
		if end < 0 {
			return client, 0, len(b) < maxProxy
		}
		// PROXY TCP4 client server client-port server-port
		words := strings.Fields(string(b[:end]))
		if len(words) == 6 {
			address, _ := netip.ParseAddr(words[2])
			port, _ := strconv.ParseUint(words[4], 10, 16)
			client = netip.AddrPortFrom(address, uint16(port))
		}
		return client, end + 2, false
	case begins(proxyBinary):
		if len(b) < 16 {
			return client, 0, true
		}
		skip = 16 + int(binary.BigEndian.Uint16(b[14:]))
		if len(b) < skip {
			return client, 0, true
		}
		switch addresses := b[16:skip]; {
		case b[13]>>4 == 1 && len(addresses) >= 12:
			client = netip.AddrPortFrom(netip.AddrFrom4([4]byte(addresses)), binary.BigEndian.Uint16(addresses[8:]))
		case b[13]>>4 == 2 && len(addresses) >= 36:
			client = netip.AddrPortFrom(netip.AddrFrom16([16]byte(addresses)).Unmap(), binary.BigEndian.Uint16(addresses[32:]))
		}
		return client, skip, false
	}
	return client, 0, false
}
