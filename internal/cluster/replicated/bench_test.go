package replicated

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// BenchmarkFleet measures what a fleet costs the goroutine that applies the log. DESIGN.md uses the
// results.
func BenchmarkFleet(b *testing.B) {
	for _, devices := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(devices), func(b *testing.B) {
			for b.Loop() {
				measureFleet(b, devices)
			}
		})
	}
}

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func measureFleet(b *testing.B, devices int) {
	const perBlock = 100
	r := newReplica("a")
	nodes := []string{"a", "b", "c"}
	var took time.Duration
	var logged int
	apply := func(node string, records ...record) {
		encoded := encodeRecords(records...)
		began := time.Now()
		r.applyBlock(r.position+1, r.next(node, 0), encoded, func(_ int, _ *record, err error) {
			if err != nil && err != store.ErrUnmatched {
				b.Fatal(err)
			}
		})
		r.effects = (effects{arrivals: r.effects.arrivals[:0]})
		if r.position%100 == 0 {
			r.checkpoint(func(_, _ []byte) {}, func(*message) {})
		}
		took += time.Since(began)
		logged += len(encoded)
	}
	report := func(count int, what string) {
		b.ReportMetric(float64(took)/float64(count), "ns/"+what)
		took = 0
		logged = 0
	}
	connect := func(node, id, filter string) {
		will := &store.Will{Msg: publishOf(packet.Message{Topic: "state/" + id, QoS: 1, Payload: []byte("offline")})}
		from := store.Connection{Username: id, Address: "192.0.2.100:50000", Listener: "tls://0.0.0.0:8883"}
		apply(node, record{kind: kindClaim, claim: &store.ClaimRequest{ClientID: id, Expiry: 86400, Will: will, Connection: from}},
			record{kind: kindSubscribe, epoch: r.serial + 1, subs: []store.Sub{{Filter: filter, Options: 1}}})
	}
	name := func(i int) string { return fmt.Sprintf("device-%09d", i) }

	before := liveHeap()
	for i := range devices {
		connect(nodes[i%len(nodes)], name(i), "commands/"+name(i))
	}
	b.ReportMetric((liveHeap()-before)/float64(devices), "B/session")
	report(devices, "connect")

	connect("a", "backend", "$share/g/data/#")
	backend := r.sessions["backend"]
	payload := make([]byte, 256)
	for range devices / perBlock {
		var messages, acks []record
		for i := range uint64(perBlock) {
			from := r.sessions[name(rand.IntN(devices))]
			m := publishOf(packet.Message{Topic: "data/" + from.clientID, QoS: 1, Payload: payload})
			messages = append(messages, record{kind: kindPublish, epoch: from.epoch, msg: m})
			acks = append(acks, record{kind: kindAck, epoch: backend.epoch, serial: backend.queue.end() + i})
		}
		apply("b", messages...)
		apply("a", acks...)
	}
	b.ReportMetric(float64(logged)/float64(devices), "B/message")
	report(devices, "message")

	apply("c", record{kind: kindGoodbye})
	report(devices/len(nodes), "release")
}
