package load

import (
	"bufio"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// meddler returns what a relay passes on to a client instead of a packet. n counts the packets of its type on the
// connection. nil ends the connection.
type meddler func(n int, b []byte) []byte

// relay passes connections on to a broker, and lets meddle change the packets of one type that the broker sends.
func relay(t *testing.T, url string, kind packet.Type, meddle meddler) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); wg.Wait() })
	pass := func(near, far net.Conn) {
		defer near.Close()
		packets := bufio.NewScanner(far)
		packets.Split(func(b []byte, _ bool) (int, []byte, error) {
			if n, _, err := packet.Frame(b, 0); n > 0 || err != nil {
				return n, b[:n], err
			}
			return 0, nil, nil
		})
		for n := 0; packets.Scan(); {
			b := slices.Clone(packets.Bytes())
			if packet.FrameType(b) == kind {
				if b = meddle(n, b); b == nil {
					return
				}
				n++
			}
			_, _ = near.Write(b)
		}
	}
	wg.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			far, err := net.Dial("tcp", strings.TrimPrefix(url, "tcp://"))
			if err != nil {
				t.Error(err)
				return
			}
			wg.Go(func() { pass(near, far) })
			wg.Go(func() { _, _ = io.Copy(far, near); _ = far.Close() })
		}
	})
	return "tcp://" + l.Addr().String()
}

// TestLinkFaults: the loops find what a broker does wrong, also in the middle of a series of messages.
func TestLinkFaults(t *testing.T) {
	url := serve(t)
	f := func(words string, kind packet.Type, meddle meddler, want Faulty) {
		t.Helper()
		o := client.Options{Servers: []string{relay(t, url, kind, meddle)}}
		p := plan(t, "load=p2p clients=1 count=20 warm-up=0s grace=1m "+words)
		got := (&Runner{Target: Target{Dial: Dial, Options: o}}).Run(t.Context(), p).Faults
		got.First = nil
		if got != want {
			t.Errorf("%s: faults %+v, want %+v", words, got, want)
		}
	}
	// together collects the messages, so that they arrive in one piece, and in this order.
	together := func(order ...int) meddler {
		var all [][]byte
		return func(n int, b []byte) []byte {
			all = append(all, b)
			out := []byte{}
			for i := 0; n == 19 && i < len(order); i++ {
				out = append(out, all[order[i]]...)
			}
			return out
		}
	}
	rest := []int{7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19}
	f("qos=0", packet.PUBLISH, together(append([]int{0, 1, 2, 3, 6}, rest...)...), Faulty{Lost: 2})
	f("qos=0", packet.PUBLISH, together(append([]int{0, 1, 2, 4, 3, 5, 6}, rest...)...), Faulty{Reordered: 1})
	f("qos=0", packet.PUBLISH, together(append([]int{0, 1, 2, 3, 4, 3, 4, 5, 6}, rest...)...), Faulty{Duplicated: 2})
	f("qos=2", packet.PUBLISH, together(append([]int{0, 1, 2, 3, 3, 4, 5, 6}, rest...)...), Faulty{}) // before its PUBREL
	at := func(which int, change func([]byte) []byte) meddler {
		return func(n int, b []byte) []byte {
			if n == which {
				return change(b)
			}
			return b
		}
	}
	f("qos=0 size=28", packet.PUBLISH, at(5, func(b []byte) []byte { b[len(b)-28]++; return b }), Faulty{Lost: 1, Strays: 1})
	f("load=publish qos=1", packet.PUBACK, at(5, func(b []byte) []byte {
		return []byte{b[0], 3, b[2], b[3], byte(packet.QuotaExceeded)}
	}), Faulty{Refused: 1})
	f("load=publish qos=1", packet.PUBACK, at(5, func([]byte) []byte { return nil }), Faulty{Broken: 1, Failed: 15})
}

// TestTakeOver: loops replace the clients unless something needs those.
func TestTakeOver(t *testing.T) {
	url := serve(t)
	f := func(o client.Options, want bool) {
		t.Helper()
		o.Servers = []string{url}
		p := plan(t, "load=p2p")
		c, err := (&Target{Dial: Dial, Options: o}).connect(t.Context(), role{id: "a", plain: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if canTakeOver(c, &p) != want {
			t.Errorf("%+v: want %v", o, want)
		}
	}
	f(client.Options{}, true)
	f(client.Options{Trace: client.Trace{Packet: func(client.PacketEvent) {}}}, false)
}
