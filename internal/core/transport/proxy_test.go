package transport

import (
	"bufio"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// dialSocket connects to ln without any of its layers.
func dialSocket(t *testing.T, ln *Listener) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(wait.Patience))
	return nc
}

// TestForwardedFor checks which address a WebSocket client gets, and that the limits for addresses apply to it.
func TestForwardedFor(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		addrs := make(chan string, 1)
		s, _ := serve(t, &echo{open: func(_ *Turn, c *Conn) { addrs <- c.Peer().Addr().String() }}, "tcp", Options{Driver: driver})
		for _, scheme := range []string{"ws", "wss"} {
			listen := func(a Access) *Listener {
				ln, err := s.Listen(scheme+"://127.0.0.1:0", ListenOptions{Access: a, TLS: serverTLS()})
				if err != nil {
					t.Fatal(err)
				}
				return ln
			}
			direct := listen(Access{HTTPProxies: prefixes("10.0.0.0/8")})
			passing := listen(Access{Proxies: prefixes("127.0.0.0/8", "172.16.0.0/12"), HTTPProxies: prefixes("127.0.0.0/8", "10.0.0.0/8")})
			behind := listen(Access{
				HTTPProxies: prefixes("127.0.0.0/8", "10.0.0.0/8"), Proxies: prefixes("172.16.0.0/12"),
				Deny: prefixes("192.0.2.66/32"), MaxConnsPerAddr: 1,
			})
			for _, x := range []struct {
				ln               *Listener
				proxy, forwarded string // | separates header lines
				status           int    // 0: the connection is closed
				want             string
			}{
				{direct, "", "192.0.2.1", 101, "127.0.0.1"},
				{behind, "", "192.0.2.1", 101, "192.0.2.1"},
				{behind, "", "forged, 192.0.2.99, 192.0.2.2,10.0.0.1", 101, "192.0.2.2"},
				{behind, "", "192.0.2.99|192.0.2.3:4000", 101, "192.0.2.3"},
				{behind, "", "2001:db8::1", 101, "2001:db8::1"},
				{behind, "", "10.0.0.2, 10.0.0.1", 101, "10.0.0.2"},
				{behind, "", "192.0.2.99, 172.16.0.1", 101, "172.16.0.1"}, // that one has appended nothing
				{passing, "PROXY TCP4 192.0.2.4 192.0.2.1 40000 1883\r\n", "192.0.2.99", 101, "192.0.2.4"},
				{passing, "PROXY UNKNOWN\r\n", "192.0.2.99", 101, "127.0.0.1"},
				{passing, "", "192.0.2.99", 0, ""},
				{behind, "", "192.0.2.1", 429, ""},
				{behind, "", "192.0.2.99, ::ffff:192.0.2.66", 403, ""},
				{behind, "", "192.0.2.99, unknown", 400, ""},
				{behind, "", "", 400, ""},
			} {
				nc := dialSocket(t, x.ln)
				send(t, nc, []byte(x.proxy))
				if scheme == "wss" {
					nc = clientTLS(nc)
				}
				header := ""
				for v := range strings.FieldsFuncSeq(x.forwarded, func(r rune) bool { return r == '|' }) {
					header += "X-Forwarded-For: " + v + "\r\n"
				}
				_, _ = nc.Write([]byte(strings.Replace(upgradeRequest, "Host:", header+"Host:", 1))) // reading reports an error, too
				r, err := http.ReadResponse(bufio.NewReader(nc), nil)
				if x.status == 0 && err != nil {
					continue
				}
				if err != nil || r.StatusCode != x.status {
					t.Fatalf("%s, %q: got %v, %v, want status %d", scheme, x.forwarded, r, err, x.status)
				}
				if x.want == "" {
					continue
				}
				send(t, nc, clientFrame(0x82, frame(1, 10)))
				if got := wait.Receive(t, "connection", addrs); got != x.want {
					t.Errorf("%s, %q: got address %s, want %s", scheme, x.forwarded, got, x.want)
				}
			}
		}
	})
}

// TestOriginsChanged checks that a handler can tell whether an upgrade was allowed by the origins in force.
func TestOriginsChanged(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		changed := make(chan bool, 1)
		_, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { changed <- c.OriginsChanged() }}, "ws", Options{Driver: driver})
		for _, next := range []Access{{MaxConns: 5}, {Origins: []string{"local"}}} {
			nc := dialSocket(t, ln)
			send(t, nc, []byte(upgradeRequest))
			if _, err := http.ReadResponse(bufio.NewReader(nc), nil); err != nil {
				t.Fatal(err)
			}
			ln.SetAccess(next)
			send(t, nc, clientFrame(0x82, frame(1, 10)))
			if got, want := wait.Receive(t, "connection", changed), next.Origins != nil; got != want {
				t.Errorf("%+v: got %t, want %t", next, got, want)
			}
		}
	})
}

// TestStrayProxyHeader checks that a PROXY header from an unlisted address is refused as that.
func TestStrayProxyHeader(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for _, scheme := range []string{"tcp", "ws", "tls", "wss"} {
			refused := make(chan error, 1)
			_, ln := serve(t, &echo{refused: func(why error) { refused <- why }}, scheme, Options{Driver: driver})
			for _, head := range []string{"PROXY TCP4 192.0.2.7 192.0.2.1 40000 1883\r\n", header2(0, 0)} {
				send(t, dialSocket(t, ln), []byte(head))
				if err := wait.Receive(t, "refusal", refused); err != errStrayProxy {
					t.Errorf("%s, %q: got %v, want %v", scheme, head, err, errStrayProxy)
				}
			}
		}
	})
}
