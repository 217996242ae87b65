package broker

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func large(topic string, q packet.QoS, size int) packet.Message {
	return packet.Message{Topic: topic, QoS: q, Payload: bytes.Repeat([]byte{'x'}, size)}
}

// bytesOf returns an encoded PUBLISH.
func bytesOf(m packet.Message, id uint16, v packet.Version) []byte {
	return pub(m, id).Append(nil, v)
}

// TestTooLargeMessageOfOldClient checks that a large image does not end the connection of an MQTT 3.x client, which
// would send it again forever.
func TestTooLargeMessageOfOldClient(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, MaxPacketSize: 1000})
		s := r.client("s")
		s.subscribe("#", 0)
		for _, v := range []packet.Version{packet.V31, packet.V311} {
			p, _ := r.connect(packet.Connect{Version: v, ClientID: fmt.Sprint("p", v), CleanStart: true})
			for _, size := range []int{1000, 70_000, 3_000_000} {
				for q := range packet.QoS(3) {
					p.raw(append(bytesOf(large("t", q, size), uint16(q), v), "\xC0\x00"...))
					if q > 0 {
						if a := expect[*packet.Ack](p); a.Kind != []packet.Type{0, packet.PUBACK, packet.PUBREC}[q] || a.ID != uint16(q) {
							t.Fatalf("%v, %d bytes, QoS %d: got %v", v, size, q, a)
						}
					}
					expect[*packet.Pingresp](p)
					if q == 2 {
						p.send(&packet.Ack{Kind: packet.PUBREL, ID: 2})
						expect[*packet.Ack](p)
					}
				}
			}
			p.raw(bytesOf(packet.Message{Topic: "t", Payload: []byte("small")}, 0, v))
			if m := expect[*packet.Publish](s); string(m.Payload()) != "small" {
				t.Errorf("%v: got %v, want the payload 'small'", v, m)
			}
			if n := r.stats.drops[DropTooLarge].Swap(0); n != 9 {
				t.Errorf("%v: %d messages are counted", v, n)
			}
		}
		if log := r.logs.String(); !strings.Contains(log, `setting=limits.max_packet_size`) || !strings.Contains(log, "topic=t") {
			t.Errorf("the log:\n%s", log)
		}
	})
}

// TestTooLargeMessageInPieces does the same with a topic that arrives byte by byte, no payload, and access rules that
// answer later.
func TestTooLargeMessageInPieces(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		a := &rules{deny: map[string]bool{}, late: map[string]bool{}}
		r := start(t, Options{IO: io, SysInterval: -1, MaxPacketSize: 60, Authorizer: a})
		p, _ := r.connect(packet.Connect{Version: packet.V311, ClientID: "p", CleanStart: true})
		for i, m := range []packet.Message{large(strings.Repeat("t", 100), 1, 0), large("late", 1, 200), large("t", 1, 200)} {
			a.mu.Lock()
			a.late["late"] = m.Topic == "late"
			a.mu.Unlock()
			for _, x := range bytesOf(m, uint16(i+1), packet.V311) {
				p.raw([]byte{x})
			}
			if a := expect[*packet.Ack](p); a.ID != uint16(i+1) {
				t.Errorf("got %v, want packet identifier %d", a, i+1)
			}
		}
		p.raw([]byte("\x32\xFF\x01\x00\xFF")) // the topic is longer than the packet
		p.raw(make([]byte, 300))
		p.closed()
	})
}

func TestTooLargeMessageOfNewClient(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxPacketSize: 1000})
	p := r.client("p")
	p.raw(bytesOf(large("t", 1, 1000), 1, packet.V5))
	if d := expect[*packet.Disconnect](p); d.Code != packet.PacketTooLarge {
		t.Errorf("got %v, want PacketTooLarge", d)
	}
}

// TestPartialPacketsShareMemory checks that large packets wait for memory, and that all of them arrive.
func TestPartialPacketsShareMemory(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		const size = 300_000
		r := start(t, Options{IO: io, SysInterval: -1, MaxPartialBytes: 1000})
		b := bytesOf(large("t", 1, size), 1, packet.V5)
		first := r.client("first")
		second := r.client("second")
		small := r.client("small")
		first.raw(b[:size/2])
		wait.Until(t, "the first to have room", func() bool { holders, _ := r.largePackets.Usage(); return holders == 1 })
		second.raw(b[:size/2])
		wait.Until(t, "the second to wait", func() bool { _, waiting := r.largePackets.Usage(); return waiting == 1 })
		small.quiet()
		first.raw(b[size/2:])
		expect[*packet.Ack](first)
		second.raw(b[size/2:])
		expect[*packet.Ack](second)
		third := r.client("third")
		third.raw(b[:size/2])
		wait.Until(t, "the third to have room", func() bool { holders, _ := r.largePackets.Usage(); return holders == 1 })
		third.c.Close()
		wait.Until(t, "the room to be free", func() bool { holders, _ := r.largePackets.Usage(); return holders == 0 })
	})
}

// TestLargestMessage checks that the default limits let a client receive everything that others may send.
func TestLargestMessage(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		away, _ := r.connect(packet.Connect{ClientID: "away", SessionExpiry: 1000})
		away.subscribe("t", 2)
		away.c.Close()
		wait.Until(t, "it to be away", func() bool { return r.Stats().Connected == 0 })
		s := r.client("s")
		p := r.client("p")
		s.subscribe("t", 2)
		const size = DefaultMaxPacketSize - 100
		for _, q := range []packet.QoS{1, 0, 2}[:need.Sample(3)] {
			p.raw(bytesOf(large("t", q, size), uint16(q), packet.V5))
			m := expect[*packet.Publish](s)
			if len(m.Payload()) != size || m.QoS() != q {
				t.Errorf("QoS %d: got %v", q, m)
			}
			if q == 1 {
				s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
			if q > 0 {
				expect[*packet.Ack](p)
			}
		}
		away, _ = r.connect(packet.Connect{ClientID: "away", SessionExpiry: 1000})
		if m := expect[*packet.Publish](away); len(m.Payload()) != size {
			t.Errorf("after a pause: got %v", m)
		}
	})
}

func TestSlowPacketMakesRoom(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxPartialBytes: 1000})
	b := bytesOf(large("t", 1, 300_000), 1, packet.V5)
	slow := r.client("slow")
	next := r.client("next")
	slow.raw(b[:100])
	wait.Until(t, "the first to have room", func() bool { holders, _ := r.largePackets.Usage(); return holders == 1 })
	go next.c.Write(b)
	wait.Until(t, "the second to wait", func() bool { _, waiting := r.largePackets.Usage(); return waiting == 1 })
	if c, found := r.largePackets.Slowest(r.now()); found {
		t.Errorf("the client at %s counts as slow at once, want no slow client yet", c.io.RemoteAddr())
	}
	r.testNow.Store(r.now() + int64(time.Minute))
	if d := expect[*packet.Disconnect](slow); d.Code != packet.QuotaExceeded {
		t.Errorf("got %v, want QuotaExceeded", d)
	}
	expect[*packet.Ack](next)
}

// TestLargeMessagesWaitForTheStore checks that the store gets no large message while it has too many, and that small
// packets do not wait.
func TestLargeMessagesWaitForTheStore(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		const size = 300_000
		r, x := startScripted(t, Options{IO: io, MaxPartialBytes: 4 * size})
		r.leaveSession("away", "t")
		b := bytesOf(large("t", 1, size), 1, packet.V5)
		first := r.client("first")
		second := r.client("second")
		third := r.client("third")
		small := r.client("small")
		inStore := func() (end func(error)) {
			end = x.await(t, "publish")[0]
			wait.Until(t, "the message to be counted", func() bool {
				bytes, _ := r.largeMessages.Usage()
				return bytes == size
			})
			return end
		}
		sendAndWait := func(p *peer) {
			p.raw(b[:100])
			wait.Until(t, "the packet to have room", func() bool { holders, _ := r.largePackets.Usage(); return holders == 1 })
			p.raw(b[100:])
			wait.Until(t, "the packet to wait", func() bool {
				_, waiting := r.largeMessages.Usage()
				return waiting == 1
			})
		}
		x.holdBack("publish")
		first.raw(b)
		end := inStore()
		sendAndWait(second)
		small.quiet()
		end(nil)
		expect[*packet.Ack](first)
		end = inStore()
		sendAndWait(third)
		x.holdBack()
		second.c.Close() // its message no longer counts
		expect[*packet.Ack](third)
		end(nil)
	})
}
