package broker

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestMemoryQueuesAreLimited checks the limit for everything that is queued in memory for slow clients: the longest
// queue gives way, and others get the room when its client catches up or disconnects.
func TestMemoryQueuesAreLimited(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		policy QueuePolicy
		first  string // the first one of the queue
	}{{DropOldest, "4"}, {DropNew, "2"}, {Refuse, "2"}} {
		t.Run(fmt.Sprint(x.policy), func(t *testing.T) {
			r := start(t, Options{SysInterval: -1, Queue: QueueOptions{TotalMessages: 4, Policy: x.policy, MinRate: -1}})
			slow := map[string]*peer{}
			for _, id := range []string{"a", "b"} {
				slow[id], _ = r.connect(packet.Connect{ClientID: id, CleanStart: true, ReceiveMax: 1})
				slow[id].subscribe("t/"+id, 1)
			}
			p := r.client("p")
			for i := range 7 { // one in flight, four queued, and two too many
				p.publish(packet.Message{Topic: "t/a", Payload: fmt.Append(nil, i)})
			}
			if n := r.memoryQueues.messages.Load(); n != 4 {
				t.Fatalf("%d wait, want 4", n)
			}
			for i := range 2 { // every client may have one
				p.publish(packet.Message{Topic: "t/b", Payload: fmt.Append(nil, i)})
			}
			wait.Until(t, "a gives way", func() bool { return r.memoryQueues.messages.Load() == 4 && r.lost() == 3 })
			m := expect[*packet.Publish](slow["a"])
			slow["a"].send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			if m = expect[*packet.Publish](slow["a"]); string(m.Payload()) != x.first {
				t.Errorf("%s comes next, want %s", m.Payload(), x.first)
			}
			for range 2 {
				slow["a"].send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
				m = expect[*packet.Publish](slow["a"])
			}
			wait.Until(t, "only what waits for b counts", func() bool { return r.memoryQueues.messages.Load() == 1 })
			slow["b"].c.Close()
			wait.Until(t, "nothing counts", func() bool { return r.memoryQueues.messages.Load() == 0 && r.memoryQueues.bytes.Load() == 0 })
		})
	}
}

const testRoom = 2 << 20

// startWithRoom starts a broker whose clients may hold testRoom. The memory of the test process does not count.
func startWithRoom(t *testing.T, o Options) *running {
	o.MaxMemory = 4 * testRoom
	o.SysInterval = -1
	o.memoryInUse = func() int64 { return 0 }
	return startStill(t, o)
}

// memoryOf returns what waits in memory for a client.
func (r *running) memoryOf(id string) int64 {
	s := r.registry.lookup(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory()
}

func TestStalledClientsShareTheMemory(t *testing.T) {
	need.Long(t)
	for name, x := range map[string]struct {
		expiry uint32
		qos    packet.QoS
		disk   bool
	}{"clean": {0, 1, false}, "QoS 0": {0, 0, false}, "durable": {100, 1, true}, "durable in memory": {100, 1, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const stalled, rounds, size = 4, 400, 20_000
			o := Options{Queue: QueueOptions{MinRate: 50}}
			if x.disk {
				o.DataDir, o.dataFS = "data", vfs.NewMem()
			}
			r := startWithRoom(t, o)
			for i := range stalled {
				p, _ := r.connect(packet.Connect{ClientID: strconv.Itoa(i), SessionExpiry: x.expiry})
				p.subscribe(strconv.Itoa(i), packet.SubOptions(x.qos))
			}
			script := r.client("script")
			var messages [stalled][]byte
			for i := range messages {
				messages[i] = message(strconv.Itoa(i), string(make([]byte, size)), 1, 1).Append(nil, script.v)
			}
			for range rounds {
				for _, m := range messages {
					script.raw(m)
					r.passTimeUntilAck(script)
				}
			}
			var held int64
			for i := range stalled {
				held += r.memoryOf(strconv.Itoa(i))
			}
			if limit := int64(testRoom * 3 / 2); held > limit || (!x.disk && r.store.Stats().QueuedBytes > testRoom) {
				t.Errorf("the clients hold %d bytes and the store %d, want at most %d", held, r.store.Stats().QueuedBytes, limit)
			}
			// A client that reads gets a burst that is larger than the memory.
			well := r.subscriber("well", "door", 1, 0)
			script.flood("door", 1, 0, 200, size)
			well.takeNumbered(0, 200)
		})
	}
}

// New messages wait for the retained ones of a client that does not read.
func TestHeldMessagesFollowTheMemory(t *testing.T) {
	t.Parallel()
	r := startWithRoom(t, Options{MaxOutboundBytes: 16 * testRoom, Queue: QueueOptions{MinRate: -1}})
	script := r.client("script")
	payload := string(make([]byte, 20_000))
	for i := range 100 {
		script.publish(packet.Message{Topic: "old/" + strconv.Itoa(i), Payload: []byte(payload), QoS: 1, Retain: true})
	}
	r.subscriber("stalled", "#", 1, 0)
	for range 400 {
		script.publishAcked(message("new", payload, 1, 1))
	}
	wait.Until(t, "the client holds only its share", func() bool { return r.memoryOf("stalled") <= testRoom })
}

// passTimeUntilAck expects a PUBACK, and lets the clock run while the publisher waits for subscribers.
func (r *running) passTimeUntilAck(p *peer) {
	r.t.Helper()
	acked := make(chan struct{})
	defer close(acked)
	go func() {
		for {
			select {
			case <-acked:
				return
			case <-time.After(10 * time.Millisecond):
			}
			if r.pacing.waiting.Load() > 0 {
				r.testNow.Add(int64(time.Second))
			}
		}
	}()
	expect[*packet.Ack](p)
}

func TestLargestBacklogLosesFirst(t *testing.T) {
	t.Parallel()
	r := startWithRoom(t, Options{Queue: QueueOptions{MinRate: -1}})
	script := r.client("script")
	payload := string(make([]byte, 20_000))
	for _, x := range []struct {
		id string
		n  int
	}{{"large", 100}, {"small", 20}} {
		r.subscriber(x.id, x.id, 1, 0)
		for range x.n {
			script.publishAcked(message(x.id, payload, 1, 1))
		}
	}
	wait.Until(t, "the large queue shrinks", func() bool { return r.memoryOf("large") < testRoom/2 })
	if n := r.registry.lookup("small").queueSize().Messages; n != 20 {
		t.Errorf("the small queue has %d messages, want 20", n)
	}
}

// A window always takes one message, so only the end of a connection can free that memory.
func TestStalledClientIsDisconnectedOnlyIfMemoryIsShort(t *testing.T) {
	t.Parallel()
	r := startWithRoom(t, Options{})
	script := r.client("script")
	stalled := map[string]*peer{}
	for id, size := range map[string]int{"large": testRoom, "small": testRoom / 4} {
		stalled[id] = r.subscriber(id, id, 1, 0)
		script.publishAcked(message(id, string(make([]byte, size)), 1, 1))
		expect[*packet.Publish](stalled[id])
	}
	r.trimSlowClients(0)
	r.testNow.Add(int64(evictAfter))
	r.trimSlowClients(0)
	stalled["large"].quiet() // there is enough memory
	r.trimSlowClients(r.options().MaxMemory)
	if d := expect[*packet.Disconnect](stalled["large"]); d.Code != packet.QuotaExceeded {
		t.Errorf("got %v, want the reason code 0x97", d)
	}
	stalled["small"].quiet()
	r.logs.await(t, "limits.memory")
}
