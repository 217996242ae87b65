package probe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
)

// expectedFault is the expected report of a fault.
type expectedFault struct {
	class   Class
	phase   Phase
	message string // a regular expression for the whole text
	code    packet.Reason
}

func (f expectedFault) check(t *testing.T, name string, r Result) {
	t.Helper()
	var code packet.Reason
	if r.Code != nil {
		code = packet.Reason(*r.Code)
	}
	if r.Class != f.class || r.Phase != f.phase || !regexp.MustCompile("^"+f.message+"$").MatchString(r.Message) || code != f.code {
		t.Errorf("%s: got %v in %v, code %v: %s\nwant %v in %v, code %v: %s",
			name, r.Class, r.Phase, code, r.Message, f.class, f.phase, f.code, f.message)
	}
	if _, there := r.Took(f.phase); there && f.class != FailAssertion {
		t.Errorf("%s: the phase that failed has a duration", name)
	}
	if _, there := r.Took(Total); there && f.class != FailAssertion {
		t.Errorf("%s: the run that failed has a duration", name)
	}
}

// short is the time limit of a phase that hangs. The other phases have long limits.
const short = time.Second

// shortTimeout shortens the time limit of a phase that will hang.
func shortTimeout(c Check, hangs Phase) Check {
	c.Timeout = 2 * time.Minute
	c.Timeouts = map[Phase]time.Duration{}
	for p := range Total {
		c.Timeouts[p] = 30 * time.Second
	}
	if hangs != Total {
		c.Timeouts[hangs] = short
	}
	return c
}

// answer replaces an acknowledgement.
func answer(t packet.Type, change func(a *packet.Ack)) faulty.Fault {
	return faulty.Edit(true, func(_ *faulty.Wire, p packet.Packet) packet.Packet {
		if a, ok := p.(*packet.Ack); ok && a.Kind == t {
			change(a)
		}
		return p
	})
}

func suback(code packet.Reason) faulty.Fault {
	return faulty.Edit(true, func(_ *faulty.Wire, p packet.Packet) packet.Packet {
		if a, ok := p.(*packet.Suback); ok {
			a.Codes[0] = code
		}
		return p
	})
}

// cutAt closes the connection instead of forwarding a packet of the client.
func cutAt(t packet.Type, with ...byte) faulty.Fault {
	return func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
		if !fromServer && packet.FrameType(b) == t {
			w.Cut = true
			return nil
		}
		return [][]byte{b}
	}
}

// every changes each nth message that comes from the server.
func every(n int, change func(w *faulty.Wire, b []byte) [][]byte) faulty.Fault {
	return faulty.On(true, packet.PUBLISH, func(w *faulty.Wire, b []byte) [][]byte {
		w.Count++
		if w.Count%n != 0 {
			return [][]byte{b}
		}
		return change(w, b)
	})
}

func drop(*faulty.Wire, []byte) [][]byte       { return nil }
func repeat(_ *faulty.Wire, b []byte) [][]byte { return [][]byte{b, b} }

// swap holds a message back until the next one has gone.
func swap(w *faulty.Wire, b []byte) [][]byte {
	if w.Held == nil {
		w.Held = b
		return nil
	}
	defer func() { w.Held = nil }()
	return [][]byte{b, w.Held}
}

// altered changes the payload's last byte.
func altered(_ *faulty.Wire, b []byte) [][]byte {
	b[len(b)-1]++
	return [][]byte{b}
}

// foreign replaces the run's retained message by that of another client.
func foreign(w *faulty.Wire, b []byte) [][]byte {
	var p packet.Publish
	_, hdr, _ := packet.Frame(b, 0)
	if p.Parse(b, hdr, w.Version) != nil {
		return [][]byte{b}
	}
	stale, err := packet.NewPublish(&packet.Message{Topic: string(p.Topic()), Payload: []byte("stale")}, 0)
	if err != nil {
		panic(err)
	}
	return [][]byte{packet.AppendPublish(nil, stale, w.Version, packet.PublishOpts{Retain: true})}
}

// retainedAfter puts a retained message behind a SUBACK.
func retainedAfter(w *faulty.Wire, b []byte) [][]byte {
	stale, err := packet.NewPublish(&packet.Message{Topic: "nobody/here", Payload: []byte("stale")}, 0)
	if err != nil {
		panic(err)
	}
	return [][]byte{b, packet.AppendPublish(nil, stale, w.Version, packet.PublishOpts{Retain: true})}
}

// TestFaults checks the probe's report for each fault of a broker.
func TestFaults(t *testing.T) {
	t.Parallel()
	address := startBroker(t, broker.Options{})
	q0 := new(packet.QoS(0))
	q2 := new(packet.QoS(2))
	trip := Check{Kind: "roundtrip"}
	var wg sync.WaitGroup
	defer wg.Wait()
	room := make(chan struct{}, 16)
	for _, x := range []struct {
		name  string
		check Check
		hangs Phase // Total: none does
		fault faulty.Fault
		want  expectedFault
	}{
		{
			"no CONNACK", trip, Connect, faulty.Lose(true, packet.CONNACK),
			expectedFault{FailTimeout, Connect, "CONNACK did not arrive within 1s", 0},
		},
		{
			"refused", trip, Total, faulty.OnConnack(func(k *packet.Connack) {
				k.Code = packet.NotAuthorized
				k.ReasonString = "go away"
			}), expectedFault{FailRefused, Connect, `CONNACK: Not authorized \(0x87\): go away`, packet.NotAuthorized},
		},
		{
			"refused in 3.1.1", Check{Version: "3.1.1"}, Total,
			faulty.OnConnack(func(k *packet.Connack) { k.Code = packet.NotAuthorized }),
			expectedFault{FailRefused, Connect, `CONNACK: Not authorized \(0x87\)`, packet.NotAuthorized},
		},
		{
			"cut at CONNECT", trip, Total, cutAt(packet.CONNECT), expectedFault{
				FailConnection, Connect, "the server closed the connection before sending CONNACK", 0,
			},
		},
		{
			"CONNACK malformed", trip, Total,
			faulty.On(true, packet.CONNACK, func(_ *faulty.Wire, b []byte) [][]byte { b[2] |= 2; return [][]byte{b} }),
			expectedFault{FailResponse, Connect, "the server violated the protocol: .*", 0},
		},
		{
			"another packet", trip, Total,
			faulty.On(true, packet.CONNACK, func(*faulty.Wire, []byte) [][]byte { return [][]byte{{0xD0, 0}} }),
			expectedFault{FailResponse, Connect, "received PINGRESP instead of CONNACK", 0},
		},
		{
			"low Maximum QoS", trip, Total, faulty.OnConnack(func(k *packet.Connack) { k.MaxQoS = new(packet.QoS(0)) }),
			expectedFault{FailResponse, Connect, "the server supports at most QoS 0, but the probe uses 1", 0},
		},

		{
			"no SUBACK", trip, Subscribe, faulty.Lose(true, packet.SUBACK),
			expectedFault{FailTimeout, Subscribe, "SUBACK did not arrive within 1s", 0},
		},
		{
			"subscription refused", trip, Total, suback(packet.NotAuthorized),
			expectedFault{FailRefused, Subscribe, `SUBACK: Not authorized \(0x87\)`, packet.NotAuthorized},
		},
		{"less granted", trip, Total, suback(0), expectedFault{FailResponse, Subscribe, "the server granted QoS 0 instead of 1", 0}},
		{
			"cut at SUBSCRIBE", trip, Total, cutAt(packet.SUBSCRIBE),
			expectedFault{FailConnection, Subscribe, "the server closed the connection before sending SUBACK", 0},
		},

		{
			"no PUBACK", trip, Publish, faulty.Lose(true, packet.PUBACK),
			expectedFault{FailTimeout, Publish, "PUBACK did not arrive within 1s", 0},
		},
		{
			"no PUBREC", Check{QoS: q2}, Publish, faulty.Lose(true, packet.PUBREC),
			expectedFault{FailTimeout, Publish, "PUBREC did not arrive within 1s", 0},
		},
		{
			"no PUBCOMP", Check{QoS: q2}, Publish, faulty.Lose(true, packet.PUBCOMP),
			expectedFault{FailTimeout, Publish, "PUBCOMP did not arrive within 1s", 0},
		},
		{
			"message refused", trip, Total, answer(packet.PUBACK, func(a *packet.Ack) { a.Code = packet.QuotaExceeded }),
			expectedFault{FailRefused, Publish, `PUBACK: Quota exceeded \(0x97\)`, packet.QuotaExceeded},
		},
		{
			"cut at PUBLISH", trip, Total, cutAt(packet.PUBLISH), expectedFault{
				FailConnection, Publish, "the server closed the connection before sending PUBACK", 0,
			},
		},
		{"DISCONNECT in place of PUBACK", trip, Total, faulty.On(true, packet.PUBACK, func(w *faulty.Wire, _ []byte) [][]byte {
			w.Cut = true
			return [][]byte{(&packet.Disconnect{Code: packet.ServerBusy}).Append(nil, packet.V5)}
		}), expectedFault{
			FailRefused, Publish, `the server closed the connection before sending PUBACK with DISCONNECT Server busy \(0x89\)`,
			packet.ServerBusy,
		}},

		{"message lost", trip, Delivery, every(1, drop), expectedFault{FailTimeout, Delivery, "a message did not arrive within 1s", 0}},
		{
			"message altered", trip, Total, every(1, altered), expectedFault{
				FailResponse, Delivery, `the payload has changed: received ".{12}" of 12 bytes instead of ".{12}" of 12`, 0,
			},
		},
		{
			"stale retained message", trip, Delivery, every(1, foreign),
			expectedFault{FailTimeout, Delivery, "a message did not arrive within 1s; other messages: 1, retained: 1", 0},
		},
		{
			"no PUBREL", Check{QoS: q2}, Delivery, faulty.Lose(true, packet.PUBREL),
			expectedFault{FailTimeout, Delivery, "PUBREL did not arrive within 1s", 0},
		},

		{
			"burst, lost", Check{Kind: "qos"}, Delivery, every(50, drop),
			expectedFault{FailResponse, Delivery, "2 of 100 messages were lost", 0},
		},
		{
			"burst, lost at QoS 0", Check{Kind: "qos", QoS: q0, Count: 10}, Delivery, every(10, drop),
			expectedFault{FailResponse, Delivery, "1 of 10 messages were lost", 0},
		},
		{
			"burst, twice at QoS 0", Check{Kind: "qos", QoS: q0}, Total, every(50, repeat),
			expectedFault{FailResponse, Delivery, "2 of 100 messages were received more than once at QoS 0", 0},
		},
		{
			"burst, order", Check{Kind: "qos"}, Total, every(1, swap),
			expectedFault{FailResponse, Delivery, "50 of 100 messages were received out of order", 0},
		},
		{
			"burst, no PUBACK", Check{Kind: "qos"}, Publish, faulty.Lose(true, packet.PUBACK),
			expectedFault{FailTimeout, Publish, "PUBACK did not arrive within 1s", 0},
		},
		{
			"burst, cut, session forgotten", Check{Kind: "qos", Cut: true}, Total,
			faulty.OnConnack(func(k *packet.Connack) { k.SessionPresent = false }),
			expectedFault{FailResponse, Connect, "the server has lost the session", 0},
		},

		{
			"session forgotten", Check{Kind: "session"}, Total, faulty.OnConnect(func(k *packet.Connect) { k.SessionExpiry = 0 }),
			expectedFault{FailResponse, Connect, "the server has lost the session", 0},
		},
		{
			"session loses", Check{Kind: "session"}, Delivery, every(5, drop),
			expectedFault{FailResponse, Delivery, "2 of 10 messages were lost", 0},
		},
		{
			"shared, to both", Check{Kind: "shared"}, Total, faulty.OnSubscribe(func(_ *packet.Subscribe, f *packet.Subscription) {
				f.Filter = f.Filter[len("$share/abcdefghijkl/"):]
			}), expectedFault{FailResponse, Delivery, "10 of 10 messages were sent to both members", 0},
		},
		{
			"no retained message", Check{Kind: "retained"}, Delivery, every(1, drop),
			expectedFault{FailTimeout, Delivery, "a message did not arrive within 1s", 0},
		},
		{
			"stale in place of retained", Check{Kind: "retained"}, Total, every(1, foreign), expectedFault{
				FailResponse, Delivery, `an outdated message is retained: received "stale" of 5 bytes instead of ".{12}" of 12`, 0,
			},
		},
		{
			"nothing is retained", Check{Kind: "retained"}, Total,
			faulty.OnConnack(func(k *packet.Connack) { k.RetainAvailable = new(false) }),
			expectedFault{FailResponse, Connect, "the server does not support retained messages", 0},
		},
		{
			"no will", Check{Kind: "will"}, Delivery, faulty.OnConnect(func(k *packet.Connect) { k.Will = nil }),
			expectedFault{FailTimeout, Delivery, "a message did not arrive within 1s", 0},
		},
		{
			"connect, refused", Check{Kind: "connect"}, Total, faulty.OnConnack(func(k *packet.Connack) { k.Code = packet.ServerBusy }),
			expectedFault{FailRefused, Connect, `CONNACK: Server busy \(0x89\)`, packet.ServerBusy},
		},
		{
			"publish, no PUBACK", Check{Kind: "publish"}, Publish, faulty.Lose(true, packet.PUBACK),
			expectedFault{FailTimeout, Publish, "PUBACK did not arrive within 1s", 0},
		},
		{
			"nobody speaks", Check{Kind: "subscribe", Subscribe: "nobody/#"}, Response,
			faulty.Lose(true, packet.PINGRESP), expectedFault{FailTimeout, Response, "a message did not arrive within 1s", 0},
		},
		{
			"a retained copy speaks", Check{Kind: "subscribe", Subscribe: "nobody/#"}, Response,
			faulty.On(true, packet.SUBACK, retainedAfter), expectedFault{
				FailTimeout, Response, "a message did not arrive within 1s; other messages: 1, retained: 1", 0,
			},
		},
		{
			"no answer", Check{Kind: "request"}, Response, faulty.Lose(true, packet.PINGRESP),
			expectedFault{FailTimeout, Response, "a message did not arrive within 1s", 0},
		},
		{
			"assertion", Check{Assert: []string{"delivery < 0ms"}}, Total, faulty.Lose(true, packet.PINGRESP),
			expectedFault{FailAssertion, Total, "delivery < 0ms: delivery is .*", 0},
		},
		{
			"assertion of JSON", Check{Message: `{"t": 12}`, Assert: []string{"payload.t > 15"}},
			Total, faulty.Lose(true, packet.PINGRESP), expectedFault{FailAssertion, Total, "payload.t > 15: payload.t is 12", 0},
		},
	} {
		wg.Go(func() {
			room <- struct{}{}
			defer func() { <-room }()
			c := shortTimeout(x.check, x.hangs)
			c.Target = faulty.Server(t, address, x.fault)
			x.want.check(t, x.name, once(t, c))
		})
	}
}

// silent is a server that accepts connections and sends only the given bytes.
func silent(t *testing.T, says string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				_, _ = io.WriteString(c, says)
				_, _ = io.Copy(io.Discard, c)
			})
		}
	})
	return ln.Addr().String()
}

// TestFaultsBelow checks failures below the MQTT layer.
func TestFaultsBelow(t *testing.T) {
	t.Parallel()
	ca := pki.New(t.TempDir(), "home")
	secure := func(l *pki.Leaf) string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog = nil
		s.TLS = &tls.Config{Certificates: []tls.Certificate{l.TLS}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	expired := ca.Leaf("127.0.0.1", func(c *x509.Certificate) {
		c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
		c.NotBefore, c.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(-24*time.Hour)
	})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { http.Error(w, "tea", http.StatusTeapot) }))
	t.Cleanup(web.Close)
	nobody := silent(t, "")
	unused, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	hang := func(ctx context.Context, _, _ string) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }
	var wg sync.WaitGroup
	defer wg.Wait()
	mute := &net.Resolver{
		PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network") },
	}
	for _, x := range []struct {
		name, target string
		hangs        Phase
		net          dial.Options
		want         expectedFault
	}{
		{
			"name", "mqtt://broker.example", Total, dial.Options{Resolver: mute},
			expectedFault{FailDNS, DNS, "look up broker.example: .*", 0},
		},
		{
			"name, no answer", "mqtt://broker.example", DNS, dial.Options{Resolver: &net.Resolver{PreferGo: true, Dial: hang}},
			expectedFault{FailDNS, DNS, "look up broker.example: timed out", 0},
		},
		{
			"nobody listens", "mqtt://" + unused, Total, dial.Options{},
			expectedFault{FailConnection, TCP, "connect to 127.0.0.1:.*: connection refused", 0},
		},
		{
			"no way", "mqtt://127.0.0.1", TCP, dial.Options{Dial: hang},
			expectedFault{FailTimeout, TCP, "connect to 127.0.0.1:1883: timed out", 0},
		},
		{
			"silent for TLS", "mqtts://" + nobody, TLS, dial.Options{},
			expectedFault{FailTimeout, TLS, "TLS handshake with 127.0.0.1:.*: timed out", 0},
		},
		{
			"no TLS", "mqtts://" + silent(t, "hello hello"), Total, dial.Options{},
			expectedFault{FailTLS, TLS, "TLS handshake with 127.0.0.1:.*", 0},
		},
		{
			"certificate expired", "mqtts://" + secure(expired), Total, dial.Options{TLS: &tls.Config{RootCAs: pki.Pool(ca)}},
			expectedFault{FailTLS, TLS, "TLS handshake with 127.0.0.1:.*: the certificate expired at .*", 0},
		},
		{
			"authority unknown", "mqtts://" + secure(ca.Server("127.0.0.1")), Total, dial.Options{},
			expectedFault{FailTLS, TLS, "TLS handshake with 127.0.0.1:.*", 0},
		},
		{
			"silent for WebSocket", "ws://" + nobody, WebSocket, dial.Options{},
			expectedFault{FailTimeout, WebSocket, "WebSocket upgrade at ws://.*: timed out", 0},
		},
		{
			"no WebSocket there", "ws://" + web.Listener.Addr().String(), Total, dial.Options{},
			expectedFault{FailRefused, WebSocket, "WebSocket upgrade at ws://.*: HTTP 418 I'm a teapot: tea", 0},
		},
		{
			"no HTTP", "ws://" + silent(t, "hello hello\n"), Total, dial.Options{},
			expectedFault{FailResponse, WebSocket, "WebSocket upgrade at ws://.*: the answer is not HTTP: .*", 0},
		},
		{
			"no MQTT", "mqtt://" + silent(t, "hello hello\n"), Total, dial.Options{},
			expectedFault{FailResponse, Connect, "the answer is not MQTT: .*|received .* instead of CONNACK", 0},
		},
		{
			"HTTP status", web.URL, Total, dial.Options{}, expectedFault{
				FailRefused, Response, "the server answered HTTP 418 I'm a teapot", 0,
			},
		},
		{
			"HTTP, silent", "http://" + nobody, Response, dial.Options{},
			expectedFault{FailTimeout, Response, "the answer did not arrive within 1s", 0},
		},
	} {
		kinds := []string{"roundtrip"}
		switch scheme, _, _ := strings.Cut(x.target, ":"); scheme {
		case "http":
			kinds[0] = "http"
		case "mqtts":
			kinds = append(kinds, "tls")
		}
		for _, kind := range kinds {
			wg.Go(func() {
				p, err := Compile(shortTimeout(Check{Kind: kind, Target: x.target}, x.hangs), Options{Net: &x.net})
				if err != nil {
					t.Errorf("%s: %v", x.name, err)
					return
				}
				r := p.Run(t.Context(), Occasion{})
				x.want.check(t, x.name+", "+kind, r)
				if x.name == "certificate expired" && !r.CertificateEnd.Equal(expired.X509.NotAfter) {
					t.Errorf("the certificate ends %v, want %v", r.CertificateEnd, expired.X509.NotAfter)
				}
			})
		}
	}
}

// TestLate checks that a server's delay counts for the right phase, and not for an earlier one.
func TestLate(t *testing.T) {
	t.Parallel()
	address := startBroker(t, broker.Options{})
	const delay = 50 * time.Millisecond
	for _, x := range []struct {
		phase Phase
		held  packet.Type
	}{{Connect, packet.CONNACK}, {Subscribe, packet.SUBACK}, {Publish, packet.PUBACK}, {Delivery, packet.PUBLISH}} {
		line := faulty.Server(t, address, func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
			if fromServer && packet.FrameType(b) == x.held {
				w.Delay = delay
			}
			return [][]byte{b}
		})
		r := once(t, shortTimeout(Check{Target: line}, Total))
		if took, _ := r.Took(x.phase); r.Class != OK || took < delay {
			t.Errorf("%v took %v, which was held back for %v: %+v", x.phase, took, delay, r)
		}
	}
}

// TestTidy: nothing is left behind, also where the run failed.
func TestTidy(t *testing.T) {
	t.Parallel()
	address := startBroker(t, broker.Options{})
	for _, c := range []Check{{Kind: "retained"}, {Kind: "session"}} {
		c = shortTimeout(c, Delivery)
		c.Target = faulty.Server(t, address, every(1, drop))
		c.ClientID = "probe"
		c.Publish = "probe/here"
		if r := once(t, c); r.Class == OK || !slices.ContainsFunc(r.Packets, func(p Packet) bool { return p.Sent }) {
			t.Errorf("%s: got %+v, want a failure that lists the sent packets", c.Kind, r)
		}
	}
	target, err := dial.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	v := &raw.Client{
		Server: target, ConnectTimeout: time.Minute, Timeout: time.Minute, Quiet: 50 * time.Millisecond,
		Version: packet.V5, MaxPacket: 1 << 20,
	}
	c, err := v.TryConnect(t.Context(), packet.Connect{ClientID: "probe"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = v.Cleanup(t.Context()) }()
	if c.Connack.SessionPresent {
		t.Error("a session is left")
	}
	if _, err := c.Subscribe(t.Context(), 0, "probe/#"); err != nil {
		t.Fatal(err)
	}
	if err := c.ExpectSilence(t.Context(), "a retained message is left"); err != nil {
		t.Error(err)
	}
}
