package transport

import (
	"bytes"
	"encoding/binary"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// ErrProxy ends a connection of a proxy that does not start with a valid PROXY header.
var ErrProxy = newError(cause.NoProxyHeader, "no PROXY header")

// errStrayProxy ends a connection that sends a PROXY header from an address that is not a configured proxy.
var errStrayProxy = newError(cause.StrayProxyHeader, "PROXY header from an address that is not in access.proxies")

// proxyConn is the PROXY layer of a connection until its header is complete.
type proxyConn struct{ head []byte }

const (
	proxyV2   = "\r\n\r\n\x00\r\nQUIT\n"
	maxProxy1 = 107     // size of the longest header of version 1, including CRLF
	maxProxy2 = 4 << 10 // size of the longest accepted header of version 2
)

// proxyHeader decodes the PROXY header at the start of b. It returns the client's address and the size of the header.
// The size is 0 while the header is incomplete.
//
// The address is invalid if the header contains none. That happens if the proxy has opened the connection for itself,
// or does not know the client.
func proxyHeader(b []byte) (from netip.AddrPort, n int, err error) {
	switch {
	case bytes.HasPrefix(b, []byte(proxyV2)[:min(len(b), len(proxyV2))]):
		return proxyHeader2(b)
	case bytes.HasPrefix(b, []byte("PROXY ")[:min(len(b), 6)]):
		return proxyHeader1(b)
	}
	return from, 0, ErrProxy
}

// hasProxyHeader reports whether b starts like a PROXY header. No CONNECT, HTTP request or TLS record does.
func hasProxyHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte("PROXY ")) || bytes.HasPrefix(b, []byte(proxyV2))
}

// proxyHeader1 decodes a header of version 1, such as `PROXY TCP4 192.0.2.7 192.0.2.1 40000 1883`.
func proxyHeader1(b []byte) (from netip.AddrPort, n int, err error) {
	end := bytes.Index(b[:min(len(b), maxProxy1)], []byte("\r\n"))
	if end < 0 {
		if len(b) >= maxProxy1 {
			return from, 0, ErrProxy
		}
		return from, 0, nil
	}
	f := strings.Split(string(b[:end]), " ")
	if len(f) >= 2 && f[1] == "UNKNOWN" {
		return from, end + 2, nil
	}
	if len(f) != 6 || (f[1] != "TCP4" && f[1] != "TCP6") {
		return from, 0, ErrProxy
	}
	for _, s := range f[2:4] {
		if a, err := netip.ParseAddr(s); err != nil || a.Is4() != (f[1] == "TCP4") || a.Zone() != "" {
			return from, 0, ErrProxy
		}
	}
	var ports [2]uint16
	for i, s := range f[4:] {
		p, err := strconv.ParseUint(s, 10, 16)
		if err != nil || s != strconv.FormatUint(p, 10) {
			return from, 0, ErrProxy
		}
		ports[i] = uint16(p)
	}
	return netip.AddrPortFrom(netip.MustParseAddr(f[2]), ports[0]), end + 2, nil
}

// proxyHeader2 decodes a header of version 2.
func proxyHeader2(b []byte) (from netip.AddrPort, n int, err error) {
	const fixed = 16
	if len(b) < fixed {
		return from, 0, nil
	}
	n = fixed + int(binary.BigEndian.Uint16(b[14:]))
	command := b[12]
	family := b[13]
	if command>>4 != 2 || command&15 > 1 || n > maxProxy2 {
		return from, 0, ErrProxy
	}
	if len(b) < n {
		return from, 0, nil
	}
	body := b[fixed:n]
	switch {
	case command&15 == 0: // LOCAL, for example a health check of the proxy
		return from, n, nil
	case family>>4 > 3 || family&15 > 2: // unknown address family or transport
		return from, 0, ErrProxy
	case family == 0x11 && len(body) >= 12: // TCP over IPv4
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(body)), binary.BigEndian.Uint16(body[8:])), n, nil
	case family == 0x21 && len(body) >= 36: // TCP over IPv6
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(body)), binary.BigEndian.Uint16(body[32:])), n, nil
	case family == 0x11 || family == 0x21:
		return from, 0, ErrProxy
	}
	return from, n, nil // other families have no usable address, like LOCAL
}

func (c *Conn) px() *proxyConn {
	if c.x == nil {
		return nil
	}
	return c.x.px
}

// proxyReadable reads once from a connection whose PROXY header is incomplete. When the header is complete, it passes
// the remaining data to the next layer.
func (c *Conn) proxyReadable(t *Turn) readResult {
	raw := t.rawBuffer()
	n, err := c.lis.drv.read(c, raw[:readSize-maxProxy2])
	if n == 0 || err != nil {
		return c.noInput(t, err)
	}
	t.in += uint64(n)
	p := c.x.px
	b := raw[:n]
	if len(p.head) > 0 {
		b = append(p.head, b...)
	}
	from, k, err := proxyHeader(b)
	switch {
	case err != nil:
	case k == 0: // proxyHeader limits its length
		p.head = append([]byte(nil), b...)
		return more
	default:
		err = c.enterAs(from)
	}
	if err != nil {
		c.end(t, err)
		return stopped
	}
	c.x.px = nil
	c.firstInput(t, b[k:])
	spoil(raw[:n])
	if c.pause != running || c.ended {
		return stopped
	}
	return more
}

// enterAs sets the peer address of c to the client address that a proxy reported, and checks that address with the
// listener's filter.
func (c *Conn) enterAs(from netip.AddrPort) (err error) {
	if from.IsValid() { // otherwise the address of the proxy counts
		c.addr = from.Addr().As16()
		c.port = from.Port()
	}
	c.admission, err = c.lis.filter.enter(netip.AddrFrom16(c.addr), c.l.s.clock.Now())
	return err
}

// enterForwarded takes the client's address from X-Forwarded-For in an upgrade request, and checks it with the
// listener's filter. After an error, refusal is the HTTP response to send.
func (c *Conn) enterForwarded(request []byte) (refusal []byte, err error) {
	from, fault := ws.ForwardedFor(request, c.lis.filter.o.Load().isHTTPProxy)
	if fault != nil {
		return fault.Response(), fault
	}
	if err = c.enterAs(netip.AddrPortFrom(from, c.port)); err == nil {
		return nil, nil
	}
	fault = &ws.UpgradeError{Status: http.StatusTooManyRequests, Text: err.Error()}
	if err == ErrDenied {
		fault.Status = http.StatusForbidden
	}
	return fault.Response(), err
}

// firstInput passes the data after the PROXY header to the next layer.
func (c *Conn) firstInput(t *Turn, b []byte) {
	if len(b) == 0 {
		return
	}
	if l := c.tls(); l != nil {
		l.feedHandshake(t, b)
		return
	}
	buf := t.buffer() // always long enough
	c.input(t, buf[:copy(buf, b)], 0)
}
