package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

func prefixes(s ...string) (ps []netip.Prefix) {
	for _, x := range s {
		ps = append(ps, netip.MustParsePrefix(x))
	}
	return ps
}

func filterOf(a Access) *addressFilter {
	g := &addressFilter{}
	g.o.Store(&a)
	return g
}

// try calls enter and ignores whether the connection is counted.
func (g *addressFilter) try(a netip.Addr, now int64) error {
	_, err := g.enter(a, now)
	return err
}

func TestFilterAddresses(t *testing.T) {
	g := filterOf(Access{Allow: prefixes("10.0.0.0/8", "2001:db8::/32"), Deny: prefixes("10.1.0.0/16", "2001:db8:1::/48")})
	for addr, want := range map[string]bool{
		"10.2.3.4": true, "::ffff:10.2.3.4": true, "10.1.3.4": false, "11.0.0.1": false, "::ffff:10.1.0.1": false,
		"2001:db8::1": true, "2001:db8:1::1": false, "2001:db9::1": false, "::1": false,
	} {
		if got := g.try(netip.MustParseAddr(addr), 0) == nil; got != want {
			t.Errorf("%s: allowed = %t, want %t", addr, got, want)
		}
	}
	if !new(Access).allows(netip.MustParseAddr("203.0.113.9")) {
		t.Error("without rules an address is refused")
	}
}

func TestFilterCounts(t *testing.T) {
	g := filterOf(Access{MaxConnsPerAddr: 2})
	now := int64(time.Hour)
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2") // one network
	c := netip.MustParseAddr("2001:db8:0:1::1")
	for i, x := range []struct {
		a    netip.Addr
		want error
	}{{a, nil}, {b, nil}, {a, ErrTooManyOfAddress}, {c, nil}} {
		if err := g.try(x.a, now); err != x.want {
			t.Errorf("%d: %v, want %v", i, err, x.want)
		}
	}
	g.leave(b)
	if err := g.try(a, now); err != nil {
		t.Error(err)
	}
	for _, x := range []netip.Addr{a, a, c} {
		g.leave(x)
	}
	if len(g.addrs) != 0 {
		t.Errorf("%d addresses are left", len(g.addrs))
	}
}

func TestFilterRates(t *testing.T) {
	g := filterOf(Access{Rate: 3, RatePerAddr: 0.5})
	now := int64(time.Hour)
	a := netip.MustParseAddr("192.0.2.1")
	for i, x := range []struct {
		after time.Duration
		want  error
	}{{0, nil}, {0, ErrTooFast}, {time.Second, ErrTooFast}, {time.Second, nil}, {time.Hour, nil}, {0, ErrTooFast}} {
		now += int64(x.after)
		err := g.try(a, now)
		if err != x.want {
			t.Errorf("%d: %v, want %v", i, err, x.want)
		}
		if err == nil {
			g.leave(a)
		}
	}
	got := ""
	for range 5 {
		got += fmt.Sprint(g.exceedsRate(now), " ")
	}
	if got != "false false false true true " {
		t.Errorf("exceedsRate returned %q, want false three times and then true twice", got)
	}
	if g.exceedsRate(now + int64(time.Second)) {
		t.Error("a second later it is too fast")
	}
	// Addresses without connections are forgotten, however many there are.
	for i := range 3 * maxOrigins {
		var b [4]byte
		binary.BigEndian.PutUint32(b[:], uint32(i))
		now += int64(time.Millisecond)
		if err := g.try(netip.AddrFrom4(b), now); err != nil {
			t.Fatal(err)
		}
		g.leave(netip.AddrFrom4(b))
	}
	if n := len(g.addrs); n > maxOrigins {
		t.Errorf("%d addresses are remembered", n)
	}
}

// TestFilterListens checks that each rejected connection is closed, reported with its reason and counted, and that
// closed connections make room.
func TestFilterListens(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for _, x := range []struct {
			o    Access
			want error
		}{
			{Access{Deny: prefixes("127.0.0.0/8")}, ErrDenied},
			{Access{Allow: prefixes("192.0.2.0/24")}, ErrDenied},
			{Access{MaxConns: 1}, ErrTooMany},
			{Access{MaxConnsPerAddr: 1}, ErrTooManyOfAddress},
			{Access{Rate: 1e-6}, ErrTooFast},
			{Access{RatePerAddr: 1e-6}, ErrTooFast},
		} {
			refused := make(chan error, 10)
			s, _ := serve(t, &echo{refused: func(why error) { refused <- why }}, "tcp", Options{Driver: driver})
			ln, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{Access: x.o})
			if err != nil {
				t.Fatal(err)
			}
			if x.want != ErrDenied {
				first := dial(t, ln)
				send(t, first, frame(1, 40))
				expect(t, first, frame(1, 40))
				defer first.Close()
			}
			if n, err := dial(t, ln).Read(make([]byte, 1)); err == nil {
				t.Errorf("%v: %d bytes came", x.want, n)
			}
			if err := wait.Receive(t, "refusal", refused); err != x.want {
				t.Errorf("%v, want %v", err, x.want)
			}
			if n := s.Stats().RefusedAddress + s.Stats().RefusedLimit; n != 1 {
				t.Errorf("%v: %d counted", x.want, n)
			}
		}
		s, _ := serve(t, &echo{}, "tcp", Options{Driver: driver})
		ln, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{Access: Access{MaxConnsPerAddr: 1}})
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			nc := dial(t, ln)
			send(t, nc, frame(1, 40))
			expect(t, nc, frame(1, 40))
			_ = nc.Close()
			wait.Until(t, "no socket is left", func() bool { return s.Stats().Sockets == 0 })
		}
	})
}

// header2 returns a PROXY header of version 2.
func header2(command, family byte, body ...byte) string {
	b := append([]byte(proxyV2), 0x20|command, family)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	return string(append(b, body...))
}

func TestProxyHeader(t *testing.T) {
	v4 := []byte{192, 0, 2, 7, 192, 0, 2, 1, 0x9c, 0x40, 7, 91}
	v6 := append(netip.MustParseAddr("2001:db8::7").AsSlice(), append(netip.MustParseAddr("2001:db8::1").AsSlice(), 0x9c, 0x40, 7, 91)...)
	for header, want := range map[string]string{
		"PROXY TCP4 192.0.2.7 192.0.2.1 40000 1883\r\n":     "192.0.2.7:40000",
		"PROXY TCP6 2001:db8::7 2001:db8::1 40000 1883\r\n": "[2001:db8::7]:40000",
		"PROXY UNKNOWN\r\n":                         "invalid AddrPort",
		"PROXY UNKNOWN ffff::1 ffff::2 1 2\r\n":     "invalid AddrPort",
		header2(1, 0x11, v4...):                     "192.0.2.7:40000",
		header2(1, 0x11, append(v4, 4, 0, 1, 9)...): "192.0.2.7:40000",
		header2(1, 0x21, v6...):                     "[2001:db8::7]:40000",
		header2(0, 0x11, v4...):                     "invalid AddrPort",
		header2(0, 0):                               "invalid AddrPort",
		header2(1, 0x31, make([]byte, 216)...):      "invalid AddrPort", // a Unix socket's
		header2(1, 0):                               "invalid AddrPort",
	} {
		b := header + "\x10\x00"
		from, n, err := proxyHeader([]byte(b))
		if err != nil || n != len(header) || from.String() != want {
			t.Errorf("%q: %s, %d of %d, %v", header, from, n, len(header), err)
		}
		for i := range len(header) {
			if _, n, err := proxyHeader([]byte(header[:i])); n != 0 || err != nil {
				t.Fatalf("%q: %d, %v", header[:i], n, err)
			}
		}
	}
	for _, bad := range []string{
		"\x10\x0c\x00\x04MQTT", "GET / HTTP/1.1\r\n", "PROXY\r\n", "PROXY \r\n", "PROXY TCP4 192.0.2.7\r\n",
		"PROXY TCP4 2001:db8::7 2001:db8::1 1 2\r\n", "PROXY TCP6 192.0.2.7 192.0.2.1 1 2\r\n",
		"PROXY TCP4 192.0.2.7 192.0.2.1 65536 2\r\n",
		"PROXY TCP4 192.0.2.7 192.0.2.1 01 2\r\n", "PROXY TCP4 192.0.2.7 192.0.2.1 1 2 3\r\n", "PROXY TCP6 fe80::1%eth0 ::1 1 2\r\n",
		"PROXY " + strings.Repeat("x", 200), header2(2, 0x11, v4...), header2(1, 0x11, v4[:11]...), header2(1, 0x21, v6[:35]...),
		header2(1, 0x11, make([]byte, maxProxy2)...), strings.Replace(header2(1, 0x11, v4...), "\x21\x11", "\x31\x11", 1),
		header2(1, 0x41, v4...), header2(1, 0xf1, v4...), header2(1, 0x13, v4...), header2(1, 0x2f, v6...), header2(1, 0x03),
	} {
		if from, n, err := proxyHeader([]byte(bad)); err != ErrProxy {
			t.Errorf("%q: %s, %d, %v", bad, from, n, err)
		}
	}
}

// TestSetAccess checks that new limits apply to new connections, and that connections counted before are subtracted
// correctly.
func TestSetAccess(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		refused := make(chan error, 10)
		conns := make(chan *Conn, 10)
		s, _ := serve(t, &echo{refused: func(why error) { refused <- why }, open: func(_ *Turn,
			c *Conn) {
			conns <- c
		}}, "tcp", Options{Driver: driver})
		ln, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{})
		if err != nil {
			t.Fatal(err)
		}
		comes := func() (net.Conn, *Conn) {
			t.Helper()
			nc := dial(t, ln)
			send(t, nc, frame(1, 40))
			expect(t, nc, frame(1, 40))
			return nc, wait.Receive(t, "connection", conns)
		}
		goes := func(want error) {
			t.Helper()
			dial(t, ln)
			if err := wait.Receive(t, "refusal", refused); err != want {
				t.Errorf("%v, want %v", err, want)
			}
		}
		before, c := comes()
		ln.SetAccess(Access{MaxConnsPerAddr: 1})
		counted, _ := comes()
		goes(ErrTooManyOfAddress)
		_ = before.Close() // was not counted, so it makes no room
		wait.Until(t, "one socket", func() bool { return s.Stats().Sockets == 1 })
		goes(ErrTooManyOfAddress)
		ln.SetAccess(Access{MaxConns: 2})
		second, _ := comes()
		goes(ErrTooMany)
		ln.SetAccess(Access{Deny: prefixes("127.0.0.1/32")})
		goes(ErrDenied)
		if c.Allowed() {
			t.Error("who is connected is allowed still")
		}
		send(t, second, frame(2, 40)) // stays open
		expect(t, second, frame(2, 40))
		_ = counted.Close()
		_ = second.Close()
		wait.Until(t, "no socket is left", func() bool { return s.Stats().Sockets == 0 })
		ln.SetAccess(Access{MaxConnsPerAddr: 1})
		comes()
		goes(ErrTooManyOfAddress)
	})
}

// TestProxyForItself checks that the address of the proxy counts if its header contains no address.
func TestProxyForItself(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		refused := make(chan error, 10)
		s, _ := serve(t, &echo{refused: func(why error) { refused <- why }}, "tcp", Options{Driver: driver})
		ln, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{Access: Access{Proxies: prefixes("127.0.0.0/8"),
			Deny: prefixes("127.0.0.1/32")}})
		if err != nil {
			t.Fatal(err)
		}
		heads := []string{"PROXY UNKNOWN\r\n", header2(0, 0), header2(1, 0)}
		for _, head := range heads {
			send(t, dial(t, ln), []byte(head))
			if err := wait.Receive(t, "refusal", refused); err != ErrDenied {
				t.Errorf("%q: %v, want %v", head, err, ErrDenied)
			}
		}
		ln.SetAccess(Access{Proxies: prefixes("127.0.0.0/8"), MaxConnsPerAddr: 1})
		for _, head := range heads {
			nc := dial(t, ln)
			send(t, nc, append([]byte(head), frame(1, 40)...))
			expect(t, nc, frame(1, 40))
			send(t, dial(t, ln), []byte(head))
			if err := wait.Receive(t, "refusal", refused); err != ErrTooManyOfAddress {
				t.Errorf("a second one with %q: %v", head, err)
			}
			_ = nc.Close()
			wait.Until(t, "no socket is left", func() bool { return s.Stats().Sockets == 0 })
		}
	})
}

func FuzzProxyHeader(f *testing.F) {
	f.Add([]byte("PROXY TCP4 192.0.2.7 192.0.2.1 40000 1883\r\n"))
	f.Add([]byte(header2(1, 0x11, make([]byte, 12)...)))
	f.Fuzz(func(t *testing.T, b []byte) {
		from, n, err := proxyHeader(b)
		if n > len(b) || n < 0 || n > maxProxy2 || (err != nil && (n != 0 || from.IsValid())) {
			t.Fatalf("%s, %d of %d, %v", from, n, len(b), err)
		}
		if n == 0 && err == nil && len(b) > maxProxy2 {
			t.Fatalf("%d bytes are no header yet", len(b))
		}
		if n > 0 { // the rest does not matter
			if from2, n2, err := proxyHeader(append(b[:n:n], "more"...)); from2 != from || n2 != n || err != nil {
				t.Fatalf("%s, %d, %v", from2, n2, err)
			}
		}
	})
}

// TestProxy checks that the address in a PROXY header is used and limited instead of the proxy's own, whatever follows
// the header and however it is split.
func TestProxy(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		for _, scheme := range []string{"tcp", "ws", "tls", "wss"} {
			t.Run(scheme, func(t *testing.T) {
				wait.InTime(t, 500*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
					addrs := make(chan string, 10)
					refused := make(chan error, 10)
					h := &echo{open: func(_ *Turn, c *Conn) { addrs <- c.RemoteAddr() }, refused: func(why error) { refused <- why }}
					s, _ := serve(t, h, "tcp", Options{Driver: driver, ConnectTimeout: limit})
					ln, err := s.Listen(scheme+"://127.0.0.1:0", ListenOptions{
						Access: Access{Proxies: prefixes("127.0.0.0/8"), Deny: prefixes("192.0.2.66/32"), MaxConnsPerAddr: 1},
						TLS:    serverTLS(),
					})
					if err != nil {
						t.Fatal(err)
					}
					connect := func(head string, cut int) net.Conn {
						nc, err := net.Dial("tcp", ln.Addr().String())
						if err != nil {
							t.Fatal(err)
						}
						t.Cleanup(func() { _ = nc.Close() })
						_ = nc.SetDeadline(time.Now().Add(wait.Patience))
						send(t, nc, []byte(head[:cut]))
						if cut < len(head) {
							<-time.After(2 * time.Millisecond) // so that it arrives in two reads
							send(t, nc, []byte(head[cut:]))
						}
						return nc
					}
					head := "PROXY TCP4 192.0.2.7 192.0.2.1 40000 1883\r\n"
					var kept []net.Conn
					for i, head := range []string{head, strings.Replace(head, ".7", ".8", 1), header2(1, 0x11, 192, 0, 2,
						9, 0, 0, 0, 0, 0x9c, 0x40, 0, 1)} {
						t.Begin()
						nc := layers(t, connect(head, (i*20+1)%len(head)), scheme)
						send(t, nc, frame(i, 5000))
						expect(t, nc, frame(i, 5000))
						t.End()
						if a := wait.Receive(t, "connection", addrs); a != fmt.Sprintf("192.0.2.%d:40000", 7+i) {
							t.Errorf("got address %s, want 192.0.2.%d:40000", a, 7+i)
						}
						kept = append(kept, nc)
					}
					for head, want := range map[string]error{
						head: ErrTooManyOfAddress, strings.Replace(head, ".7", ".66", 1): ErrDenied,
						"\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00": ErrProxy, "PROXY ": ErrTimeout,
					} {
						if want != ErrTimeout {
							t.Begin()
						}
						connect(head, len(head))
						if err := wait.Receive(t, "refusal", refused); !errors.Is(err, want) {
							t.Fatalf("%q: got %v, want %v", head, err, want)
						}
						t.End()
					}
					_ = kept[0].Close()
					wait.Until(t, "two sockets", func() bool { return s.Stats().Sockets == 2 })
					t.Begin()
					nc := layers(t, connect(head, 3), scheme)
					send(t, nc, frame(1, 50))
					expect(t, nc, frame(1, 50))
					t.End()
				})
			})
		}
	})
}
