package broker

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

func leafConnect(id string) packet.Connect {
	return packet.Connect{ClientID: id, CleanStart: true, User: []packet.UserProperty{{Key: "myelin", Value: "leaf"}}}
}

// flood sends numbered messages without waiting for acknowledgements.
func (p *peer) flood(topic string, q packet.QoS, from, to, padding int) {
	var b []byte
	for i := from; i < to; i++ {
		b = message(topic, strconv.Itoa(i)+strings.Repeat(" ", padding), q, uint16(i+1)).Append(b, p.v)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = p.c.Write(b) // the subscriber notices what is missing
	}()
	p.t.Cleanup(func() { p.c.Close(); <-done })
}

// takeNumbered expects the messages of flood, and acknowledges each.
func (p *peer) takeNumbered(from, to int) {
	p.t.Helper()
	for i := from; i < to; i++ {
		m := expect[*packet.Publish](p)
		if got := strings.TrimSpace(string(m.Payload())); got != strconv.Itoa(i) {
			p.t.Fatalf("got message %s, want %d", got, i)
		}
		if m.QoS() > 0 {
			p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
		}
	}
}

// awaitBrake waits until a queue has reached the second mark, or the broker has dropped a message.
func (r *running) awaitBrake() {
	r.t.Helper()
	eventually(r.t, "a filling queue", func() bool {
		r.pacing.mu.Lock()
		defer r.pacing.mu.Unlock()
		for _, q := range r.pacing.filling {
			if q.aboveSecond != 0 {
				return true
			}
		}
		return r.stats.drops[DropQueueFull].Load()+r.stats.drops[DropSlow].Load() > 0
	})
}

func TestBacklogWaitsForSubscriber(t *testing.T) {
	flagged := packet.Connect{ClientID: "bridge", Version: packet.V311, Bridge: true, CleanStart: true}
	for name, x := range map[string]struct {
		bridge  packet.Connect
		filter  string
		expiry  uint32
		qos     packet.QoS
		padding int
	}{
		"clean":       {leafConnect("bridge"), "a", 0, 1, 0},
		"durable":     {leafConnect("bridge"), "a", 100, 1, 0},
		"shared":      {leafConnect("bridge"), "$share/g/a", 100, 1, 0},
		"bytes":       {leafConnect("bridge"), "a", 0, 1, 20_000},
		"socket":      {leafConnect("bridge"), "a", 0, 0, 60_000},
		"bridge flag": {flagged, "a", 0, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, Options{Queue: QueueOptions{MaxMessages: 100, MaxBytes: 1 << 20}, MaxOutboundBytes: 1 << 20})
			r.testNow.Store(r.now())
			sub, _ := r.connect(packet.Connect{ClientID: "sub", SessionExpiry: x.expiry, ReceiveMax: 5})
			sub.subscribe(x.filter, packet.SubOptions(x.qos))
			bridge, _ := r.connect(x.bridge)
			bridge.flood("a", 1, 0, 400, x.padding)
			r.awaitBrake()
			sub.takeNumbered(0, 400)
			for range 400 {
				expect[*packet.Ack](bridge)
			}
		})
	}
}

// The acknowledgements of a bridge that waits are still read, or two bridges could wait for each other.
func TestBridgeIsReadWhileItsAcksWait(t *testing.T) {
	r := start(t, Options{Queue: QueueOptions{MaxMessages: 100}})
	r.testNow.Store(r.now())
	sub, _ := r.connect(packet.Connect{ClientID: "sub", ReceiveMax: 1})
	sub.subscribe("a", 1)
	bridge, _ := r.connect(leafConnect("bridge"))
	for i := range 60 {
		bridge.send(message("a", strconv.Itoa(i), 1, uint16(i+1)))
	}
	acked := len(bridge.untilPing())
	if acked == 60 {
		t.Fatal("all messages are acknowledged")
	}
	sub.takeNumbered(0, 60)
	for ; acked < 60; acked++ {
		if a := expect[*packet.Ack](bridge); int(a.ID) != acked+1 {
			t.Fatalf("got %v, want the acknowledgement %d", a, acked+1)
		}
	}
}

func TestBridgeGivesUpOnStoppedSubscriber(t *testing.T) {
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, Queue: QueueOptions{MaxMessages: 100}})
		r.testNow.Store(r.now())
		stopped, _ := r.connect(packet.Connect{ClientID: "stopped", ReceiveMax: 1})
		stopped.subscribe("a", 1)
		other := r.client("other")
		other.subscribe("a", 1)
		bridge, _ := r.connect(leafConnect("bridge"))
		bridge.flood("a", 1, 0, 300, 0)
		r.awaitBrake()
		if code := r.client("ordinary").publish(packet.Message{Topic: "b", QoS: 1}); code.Failed() {
			t.Fatal(code)
		}
		r.testNow.Add(int64(paceLimit + time.Second))
		other.takeNumbered(0, 300)
		r.logs.await(t, `bridges no longer wait for it" client=stopped`)
		// Its socket has room for QoS 0. That does not make the bridge wait for its queue again.
		bridge.send(message("a", "300", 0, 0), message("a", "301", 1, 400))
		other.takeNumbered(300, 302)
	})
}

func TestOrdinaryPublisherDoesNotWait(t *testing.T) {
	r := start(t, Options{Queue: QueueOptions{MaxMessages: 10}})
	r.testNow.Store(r.now())
	stopped, _ := r.connect(packet.Connect{ClientID: "stopped", ReceiveMax: 1})
	stopped.subscribe("a", 1)
	p := r.client("ordinary")
	for range 30 {
		p.publishAcked(message("a", "x", 1, 1))
	}
}
