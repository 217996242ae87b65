package probe

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
)

// BenchmarkRoundtrip measures the cost of a run, including the broker's part.
func BenchmarkRoundtrip(b *testing.B) {
	p := compile(b, Check{Target: startBroker(b, broker.Options{})})
	b.ReportAllocs()
	for b.Loop() {
		if r := p.Run(b.Context(), Occasion{}); r.Class != OK {
			b.Fatalf("got %+v, want a successful run", r)
		}
	}
}

// late adds a delay and records its real length, because a timer's error may exceed the accuracy under test.
type late struct {
	mu    sync.Mutex
	added time.Duration // 0: no delay
	took  time.Duration
}

func (l *late) wait() {
	l.mu.Lock()
	defer l.mu.Unlock()
	begin := time.Now()
	if l.added > 0 {
		<-time.After(l.added)
	}
	l.took = time.Since(begin)
}

// slow is a connection whose first read is delayed.
type slow struct {
	net.Conn
	l    *late
	once sync.Once
}

func (s *slow) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.once.Do(s.l.wait)
	return n, err
}

// nameServer resolves every name to 127.0.0.1, after the delay of l, and to the given IPv6 addresses.
func nameServer(l *late, ipv6 ...net.IP) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		a, b := net.Pipe() // a stream, as for TCP: each message has its length before it
		go func() {
			defer b.Close()
			q := make([]byte, 2+512)
			n, err := io.ReadAtLeast(b, q, 2+12)
			var m dnsmessage.Message
			if err != nil || m.Unpack(q[2:n]) != nil {
				return
			}
			m.Response = true
			m.RecursionAvailable = true
			m.Additionals = nil
			if m.Questions[0].Type == dnsmessage.TypeA { // it is asked for IPv6 at the same time
				l.wait()
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: m.Questions[0].Name, Class: dnsmessage.ClassINET},
					Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
				}}
			} else {
				for _, ip := range ipv6 {
					m.Answers = append(m.Answers, dnsmessage.Resource{
						Header: dnsmessage.ResourceHeader{Name: m.Questions[0].Name, Class: dnsmessage.ClassINET},
						Body:   &dnsmessage.AAAAResource{AAAA: [16]byte(ip)},
					})
				}
			}
			p, err := m.AppendPack(make([]byte, 2))
			if err != nil {
				return
			}
			binary.BigEndian.PutUint16(p, uint16(len(p)-2))
			_, _ = b.Write(p)
		}()
		return a, nil
	}}
}

// BenchmarkAccuracy adds about 10 ms to one phase of every other run, and reports by how much the probe's figures
// differ from what was added, at the median.
//
//	go test ./internal/monitor/probe -run '^$' -bench Accuracy -benchtime 200x
func BenchmarkAccuracy(b *testing.B) {
	address := startBroker(b, broker.Options{})
	web := httptest.NewTLSServer(http.NotFoundHandler())
	b.Cleanup(web.Close)
	measure := func(phase Phase, l *late, c Check, o dial.Options) {
		b.Run(phase.String(), func(b *testing.B) {
			p, err := Compile(c, Options{Net: &o})
			if err != nil {
				b.Fatal(err)
			}
			var own [2][]time.Duration // the phase's own duration, without and with a delay
			for b.Loop() {
				for i := range own {
					l.added = time.Duration(i) * 10 * time.Millisecond
					r := p.Run(b.Context(), Occasion{})
					took, ok := r.Took(phase)
					if !ok {
						b.Fatalf("got %+v, want a duration for the phase %v", r, phase)
					}
					own[i] = append(own[i], took-l.took)
				}
			}
			var median [2]time.Duration
			for i, all := range own {
				slices.Sort(all)
				median[i] = all[len(all)/2]
			}
			b.ReportMetric((median[1]-median[0]).Seconds()*1e3, "ms-off")
		})
	}
	var l late
	dialer := func(wrap func(net.Conn) net.Conn) dial.Options {
		return dial.Options{TLS: &tls.Config{InsecureSkipVerify: true},
			Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
				c, err := new(net.Dialer).DialContext(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return wrap(c), nil
			}}
	}
	slowed := dialer(func(c net.Conn) net.Conn { return &slow{Conn: c, l: &l} })
	_, port, _ := strings.Cut(address, "127.0.0.1")
	measure(DNS, &l, Check{Target: "tcp://broker.example" + port, Kind: "connect"}, dial.Options{Resolver: nameServer(&l)})
	measure(TCP, &l, Check{Target: address, Kind: "connect"}, dialer(func(c net.Conn) net.Conn { l.wait(); return c }))
	measure(WebSocket, &l, Check{Target: startBroker(b, broker.Options{}, "ws://127.0.0.1:0"), Kind: "connect"}, slowed)
	measure(TLS, &l, Check{Target: "https://" + web.Listener.Addr().String(), Kind: "http", Assert: []string{"status == 404"}}, slowed)
	for _, x := range []struct {
		phase Phase
		held  packet.Type
	}{{Connect, packet.CONNACK}, {Subscribe, packet.SUBACK}, {Publish, packet.PUBACK}, {Delivery, packet.PUBLISH}} {
		line := faulty.Server(b, address, func(_ *faulty.Wire, fromServer bool, p []byte) [][]byte {
			if fromServer && packet.FrameType(p) == x.held {
				l.wait()
			}
			return [][]byte{p}
		})
		measure(x.phase, &l, Check{Target: line}, dial.Options{})
	}
}
