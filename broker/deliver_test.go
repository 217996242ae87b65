package broker

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestSlowConsumer checks that a subscriber that does not read loses only its own QoS 0 messages, which are counted and
// logged once.
func TestSlowConsumer(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		var dropped atomic.Int64
		r := start(t, Options{IO: io, SysInterval: -1, MaxOutboundBytes: 100 << 10,
			Events: Events{Dropped: func(id, _ string, why DropReason) {
				if id != "slow" || why != DropSlow {
					t.Errorf("dropped for %q: %v", id, why)
				}
				dropped.Add(1)
			}}})
		slow := r.client("slow")
		good := r.client("good")
		p := r.client("p")
		if err := slow.c.(*net.TCPConn).SetReadBuffer(4096); err != nil { // so that few messages fill it
			t.Fatal(err)
		}
		slow.subscribe("t", 0)
		good.subscribe("t", 0)
		payload := strings.Repeat("x", 1000)
		const n = 5000
		got := make(chan int)
		go func() {
			k := 0
			for ; k < n; k++ {
				if _, err := good.read(); err != nil {
					break
				}
			}
			got <- k
		}()
		for i := range n {
			p.send(message("t", payload, 0, 0))
			if i%100 == 99 {
				p.quiet() // good has received everything so far
			}
		}
		if k := <-got; k != n {
			t.Errorf("the good one got %d of %d", k, n)
		}
		if dropped.Load() == 0 || r.Stats().Dropped["slow consumer"] != uint64(dropped.Load()) {
			t.Errorf("%d dropped, counted %v", dropped.Load(), r.Stats().Dropped)
		}
		if k := strings.Count(r.logs.String(), "message dropped"); k != 1 {
			t.Errorf("%d log lines, want 1", k)
		}
		flood := r.client("flood")
		ping := bytes.Repeat((&packet.Pingreq{}).Append(nil, packet.V5), 10_000)
		flood.c.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		for {
			if _, err := flood.c.Write(ping); err != nil {
				break
			}
		}
		if q := r.online("flood").Queued(); q > 1<<20 {
			t.Errorf("%d bytes queued for a client that does not read", q)
		}
		good.quiet()
	})
}

// TestLargePayloadsToASlowReader checks that payloads that are queued by reference do not change until a slow
// subscriber reads them.
func TestLargePayloadsToASlowReader(t *testing.T) {
	need.Long(t)
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		for _, q := range []packet.QoS{0, 1, 2} {
			r := start(t, Options{IO: io, SysInterval: -1, MaxOutboundBytes: 64 << 20, MaxInflightBytes: 64 << 20, DefaultInflight: 1024})
			s := r.client("s")
			u := r.client("u")
			p := r.client("p")
			s.subscribe("t", packet.SubOptions(q))
			u.subscribe("t", packet.SubOptions(q)) // with two subscribers they are queued by reference at QoS 0 too
			u.drain()
			const n, size = 500, 16 << 10
			for i := range n {
				m := packet.Message{Topic: "t", QoS: q, Payload: bytes.Repeat([]byte{byte(i)}, size)}
				p.send(pub(m, uint16(i+1)))
				if q == 2 {
					p.send(&packet.Ack{Kind: packet.PUBREL, ID: uint16(i + 1)})
				}
			}
			p.send(&packet.Pingreq{})
			for {
				if p.next().Type() == packet.PINGRESP {
					break
				}
			}
			for i := range n {
				x := expect[*packet.Publish](s)
				if want := bytes.Repeat([]byte{byte(i)}, size); !bytes.Equal(x.Payload(), want) {
					t.Fatalf("QoS %d: message %d came with other bytes: %s", q, i, fmt.Sprintf("%.20x", x.Payload()))
				}
			}
			r.stop()
		}
	})
}

// TestQueueFullIsReported checks that messages dropped from the queue of a disconnected client cause events with its
// name, and one log line.
func TestQueueFullIsReported(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var all []string
	r := start(t, Options{SysInterval: -1, Queue: QueueOptions{MaxMessages: 2},
		Events: Events{Dropped: func(id, topic string, why DropReason) {
			mu.Lock()
			defer mu.Unlock()
			all = append(all, id+" "+topic+" "+why.String())
		}}})
	r.leaveSession("sub", "a")
	p := r.client("p")
	for range 5 {
		p.publish(packet.Message{Topic: "a", Payload: []byte("x")})
	}
	mu.Lock()
	defer mu.Unlock()
	if want := slices.Repeat([]string{"sub a queue full"}, 3); !slices.Equal(all, want) {
		t.Errorf("got %q, want %q", all, want)
	}
	if n := strings.Count(r.logs.String(), "message dropped"); n != 1 {
		t.Errorf("got %d lines, want 1:\n%s", n, r.logs)
	}
	if l := r.RecentLosses("sub"); len(l) != 1 || l[0].Messages != 3 || l[0].Why != DropQueueFull ||
		l[0].Topic != "a" || l[0].Refused || l[0].Last.Before(l[0].First) {
		t.Errorf("losses: %+v, want 3 messages of topic a lost to a full queue", l)
	}
}

// TestRecordOfQoS2FailsOnce lets the store fail once to record a QoS 2 message. That ends the connection, and the next
// one gets everything.
func TestRecordOfQoS2FailsOnce(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"sent2", "received2"} {
		t.Run(name, func(t *testing.T) {
			each(t, func(t *testing.T, io string) {
				r, x := startScripted(t, Options{IO: io})
				s, _ := r.connect(durable("s"))
				s.subscribe("a", 2)
				p := r.client("p")
				x.holdBack(name)
				p.send(message("a", "one", 2, 1))
				expect[*packet.Ack](p)
				want := []string{"one", "two"}
				if name == "received2" {
					m := expect[*packet.Publish](s)
					s.send(&packet.Ack{Kind: packet.PUBREC, ID: m.ID})
					want = want[1:]
				}
				end := x.await(t, name)[0]
				x.holdBack()
				end(errDisk)
				s.closed()
				p.publish(packet.Message{Topic: "a", Payload: []byte("two")})
				s, _ = r.connect(durable("s"))
				if name == "received2" {
					if k := expect[*packet.Ack](s); k.Kind != packet.PUBREL {
						t.Errorf("got %v, want PUBREL", k)
					}
					s.send(&packet.Ack{Kind: packet.PUBCOMP, ID: 1})
				}
				if got := s.payloads(r); !slices.Equal(got, want) {
					t.Errorf("delivered %q, want %q", got, want)
				}
			})
		})
	}
}

// TestStoredSubIDs checks that messages from the disk have the identifiers of their subscriptions [MQTT-3.3.4-5], even
// for a client without topic aliases.
func TestStoredSubIDs(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, DataDir: "data", dataFS: vfs.NewMem()})
	a, _ := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000})
	a.send(&packet.Subscribe{ID: 1, SubID: 1, Filters: []packet.Subscription{{Filter: "a/+", Options: 1}}})
	expect[*packet.Suback](a)
	a.send(&packet.Subscribe{ID: 2, SubID: 200, Filters: []packet.Subscription{{Filter: "a/#", Options: 2}}})
	expect[*packet.Suback](a)
	a.send(&packet.Disconnect{})
	a.closed()
	p := r.client("p")
	p.publishAcked(message("a/b", "both", 2, 1))
	a, _ = r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000})
	for _, want := range []uint32{1, 200} {
		if ids := expect[*packet.Publish](a).SubIDs(nil); !slices.Equal(ids, []uint32{want}) {
			t.Errorf("got the subscription identifiers %v, want %d", ids, want)
		}
	}
}
