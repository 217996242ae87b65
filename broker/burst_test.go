package broker

import (
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
)

// longBurst exceeds the default limit of a queue, and the window.
const longBurst = DefaultQueueMessages + 2000

// reader connects a subscriber that reads only when the test tells it to. filter is empty if it resumes its session.
func (x *site) reader(id, filter string, expiry uint32) *peer {
	p := x.connect(1, packet.Connect{ClientID: id, SessionExpiry: expiry})
	if filter != "" {
		p.subscribe(filter, 1)
	}
	return p
}

// burst publishes numbered messages with QoS 1, and expects that all are accepted.
func (x *site) burst(topic string, from, to int) {
	x.t.Helper()
	script := x.connect(0, packet.Connect{ClientID: "script", CleanStart: true})
	for ; from < to; from += 1000 {
		end := min(from+1000, to)
		script.flood(topic, 1, from, end, 0)
		for range end - from {
			if a := expect[*packet.Ack](script); a.Code.Failed() {
				x.t.Fatalf("the publisher is refused: %v", a.Code)
			}
		}
	}
}

func (x *site) lost() (n uint64) {
	for _, r := range x.nodes {
		n += r.lost()
	}
	return n
}

// limitMemory sets the memory limit. The memory of the test process does not count.
func (x *site) limitMemory(limit int64) {
	x.o.MaxMemory = limit
	x.o.memoryInUse = func() int64 { return 0 }
}

func TestBurstWaitsInTheQueue(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		readers := []*peer{x.reader("clean", "a", 0), x.reader("durable", "a", 3600), x.reader("member", "$share/g/a", 0)}
		got := make(chan string)
		if _, err := x.nodes[0].Subscribe("a", SubscribeOptions{}, func(m *Message) { got <- string(m.Payload) }); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		x.burst("a", 0, longBurst)
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the publisher has waited for %v", waited)
		}
		for _, p := range readers {
			p.takeNumbered(0, longBurst)
		}
		for i := range longBurst {
			if payload := <-got; payload != strconv.Itoa(i) {
				t.Fatalf("the function got message %s, want %d", payload, i)
			}
		}
	})
}

func TestSetLimitBindsBurst(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Queue.MaxMessages = DefaultQueueMessages
		x.start()
		x.reader("durable", "a", 3600)
		x.burst("a", 0, longBurst)
		x.settle()
		if want := uint64(longBurst - DefaultQueueMessages - DefaultMaxInflight); x.lost() < want {
			t.Errorf("%d messages are dropped, want at least %d", x.lost(), want)
		}
	})
}

// The limit for all queues takes the excess of a burst before it touches another queue or refuses a publisher.
func TestExcessGivesWayToOtherQueues(t *testing.T) {
	need.Long(t)
	for _, policy := range []QueuePolicy{DropOldest, Refuse} {
		eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
			const other = 3000
			x.o.Queue = QueueOptions{TotalMessages: DefaultQueueMessages + other, Policy: policy}
			x.start()
			x.reader("hopeless", "a", 3600)
			x.drop(x.reader("sleeper", "b", 3600))
			x.burst("a", 0, longBurst+1000)
			x.burst("b", 0, other)
			if queued := x.nodes[0].store.Stats().Queued; queued != x.o.Queue.TotalMessages {
				t.Errorf("%d messages are queued, want %d", queued, x.o.Queue.TotalMessages)
			}
			x.reader("sleeper", "", 3600).takeNumbered(0, other)
		})
	}
}

func TestSmallestNodeBoundsBurst(t *testing.T) {
	eachSite(t, []int{3}, func(t *testing.T, x *site) {
		x.limitMemory(1 << 30)
		x.tune = func(node int, o *Options) {
			if node == 2 {
				o.MaxMemory = 12 << 20
			}
		}
		x.start()
		x.reader("hopeless", "a", 3600)
		x.burst("a", 0, 2*DefaultQueueMessages)
		if queued := x.nodes[0].store.Stats().Queued; queued < longBurst || queued > 15_000 {
			t.Errorf("%d messages are queued, want %d to 15000", queued, longBurst)
		}
	})
}

func TestHopelessReaderLeavesRoomForOthers(t *testing.T) {
	need.Long(t)
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		x.limitMemory(64 << 20)
		x.start()
		before := x.reader("before", "before", 0)
		after := x.reader("after", "after", 0)
		x.reader("hopeless", "a", 0)
		x.burst("before", 0, longBurst)
		x.burst("a", 0, 60_000)
		x.burst("after", 0, longBurst)
		x.settle()
		x.nodes[0].logs.await(t, "client=hopeless")
		before.takeNumbered(0, longBurst)
		after.takeNumbered(0, longBurst)
	})
}

func TestBurstOfMemberGoesToTheOthers(t *testing.T) {
	need.Long(t)
	for _, expiry := range []uint32{0, 3600} {
		eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
			const n = 2 * longBurst
			x.start()
			leaves := x.reader("leaves", "$share/g/a", 0)
			stays := x.reader("stays", "$share/g/a", expiry)
			x.burst("a", 0, n)
			x.drop(leaves)
			for seen := map[string]bool{}; len(seen) < n; {
				m := expect[*packet.Publish](stays)
				seen[string(m.Payload())] = true
				stays.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
		})
	}
}

func skipUnlessLong(t *testing.T) {
	if !need.AllCases() || need.Race {
		t.Skip("takes long")
	}
}

func TestHopelessReaderDoesNotFillTheDisk(t *testing.T) {
	skipUnlessLong(t)
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.disks[0] = limitfs.New(x.disks[0], 400<<20)
		x.start()
		x.reader("hopeless", "a", 3600)
		script := x.connect(0, packet.Connect{ClientID: "script"})
		payload := make([]byte, 50<<10)
		for i := range 10_000 {
			rand.Read(payload)
			if code := script.publish(packet.Message{Topic: "a", Payload: payload}); code.Failed() {
				t.Fatalf("message %d is refused: %v", i, code)
			}
			time.Sleep(5 * time.Millisecond)
		}
		if queued := x.nodes[0].store.Stats().QueuedBytes; queued <= DefaultQueueBytes || x.lost() == 0 {
			t.Errorf("%d bytes are queued and %d messages dropped, want a queue that has grown and overflowed", queued, x.lost())
		}
	})
}

func TestHopelessReaderDoesNotFillSmallNodes(t *testing.T) {
	skipUnlessLong(t)
	eachSite(t, []int{3}, func(t *testing.T, x *site) {
		const sent, harmless = 120_000, 100_000
		x.limitMemory(128 << 20)
		x.start()
		x.reader("hopeless", "a", 3600)
		x.burst("a", 0, sent)
		x.settle()
		queued := x.nodes[0].store.Stats().Queued
		if inFlight := sent - queued - int(x.lost()); queued > harmless || inFlight < 0 || inFlight > DefaultMaxInflight {
			t.Errorf("of %d messages, %d are queued and %d dropped", sent, queued, x.lost())
		}
		healthy := x.reader("healthy", "b", 3600)
		x.burst("b", 0, longBurst)
		healthy.takeNumbered(0, longBurst)
	})
}

// The broker stops right after a member has ended with a long queue. Its client has a new session by then.
func TestBurstOfEndedMemberSurvivesRestart(t *testing.T) {
	need.Long(t)
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.start()
		x.drop(x.reader("ends", "$share/g/a", 3600))
		x.burst("a", 0, longBurst)
		x.drop(x.reader("stays", "$share/g/a", 3600))
		x.connect(0, packet.Connect{ClientID: "ends", CleanStart: true, SessionExpiry: 3600})
		x.restart()
		x.reader("stays", "", 3600).takeNumbered(0, longBurst)
		x.reader("ends", "", 3600).quiet()
		if sessions := x.nodes[0].store.Stats().Sessions; sessions != 2 {
			t.Errorf("the store has %d sessions, want 2", sessions)
		}
	})
}
