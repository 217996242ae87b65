package broker

import (
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
)

const oneWeek = 7 * 24 * 3600

// smallRoom is about how many short messages the burst room holds after shrinkRoom.
const smallRoom = 24_000

// shrinkRoom sets the memory limit at which the site's store has a burst room of about smallRoom messages.
func (x *site) shrinkRoom() {
	switch len(x.disks) {
	case 0:
		x.limitMemory(smallRoom * 4 * (sess.MemoryOverhead + 6))
	case 1:
		x.limitMemory(smallRoom * 28)
	default:
		x.limitMemory(smallRoom * 16 * 84)
	}
}

// abandon leaves persistent sessions behind, and waits until their grace is over.
func (x *site) abandon(filter string, ids ...string) {
	for _, id := range ids {
		x.drop(x.reader(id, filter, oneWeek))
	}
	time.Sleep(sess.Grace + time.Minute)
}

func (x *site) fillingQueues() []judge.Finding {
	x.settle()
	notes := privileged.Of(x.nodes[0].Broker).Evidence().Notes
	return slices.DeleteFunc(notes, func(f judge.Finding) bool { return f.Trouble != judge.IsFilling })
}

func TestOfflineQueueOutgrowsTheDefaultLimit(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		x.abandon("a", "backend")
		x.burst("a", 0, longBurst)
		if len(x.disks) > 0 {
			x.restart()
		}
		x.burst("a", longBurst, longBurst+10)
		if found := x.fillingQueues(); len(found) > 0 {
			t.Errorf("the queue counts as nearly full: %+v", found)
		}
		x.reader("backend", "", oneWeek).takeNumbered(0, longBurst+10)
	})
}

func TestAbandonedSessionsLeaveHalfTheRoom(t *testing.T) {
	need.Long(t)
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.shrinkRoom()
		x.start()
		x.abandon("a", "phone", "tablet", "laptop")
		x.burst("a", 0, DefaultQueueMessages+smallRoom/2)
		x.settle()
		excess := x.nodes[0].store.Stats().Queued - 3*DefaultQueueMessages
		if excess < smallRoom/4 || excess > smallRoom/2 {
			t.Errorf("the queues have grown by %d messages, want %d to %d", excess, smallRoom/4, smallRoom/2)
		}
		connected := x.reader("connected", "b", oneWeek)
		x.burst("b", 0, DefaultQueueMessages+smallRoom/4)
		connected.takeNumbered(0, DefaultQueueMessages+smallRoom/4)
	})
}

// A client that a stop has disconnected may use the whole burst room after the start. Other clients may not.
func TestGraceAfterAStart(t *testing.T) {
	need.Long(t)
	eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
		const sent = DefaultQueueMessages + smallRoom/3
		x.shrinkRoom()
		x.start()
		x.reader("worker", "a", oneWeek)
		x.abandon("a", "forgotten")
		x.stop()
		time.Sleep(time.Hour)
		x.start()
		x.burst("a", 0, sent)
		x.settle()
		lost := int(x.lost())
		if lost == 0 {
			t.Error("the forgotten session has lost nothing")
		}
		x.reader("worker", "", oneWeek).takeNumbered(0, sent)
		x.reader("forgotten", "", oneWeek).takeNumbered(lost, sent)
	})
}

// The finding predicts where the queue begins to lose messages.
func TestGrowingQueueIsReportedBeforeItIsFull(t *testing.T) {
	need.Long(t)
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		const capacity = DefaultQueueMessages + smallRoom/4
		x.shrinkRoom()
		x.start()
		x.abandon("a", "backend")
		x.burst("a", 0, capacity*78/100)
		if found := x.fillingQueues(); len(found) > 0 {
			t.Fatalf("at 78 %%, the findings are %+v", found)
		}
		x.burst("a", 0, capacity*4/100)
		found := x.fillingQueues()
		if len(found) != 1 || found[0].ClientID != "backend" || x.lost() > 0 {
			t.Fatalf("at 82 %%, the findings are %+v, and %d messages are lost", found, x.lost())
		}
		x.burst("a", 0, capacity/4)
		x.settle()
		if held := int64(x.nodes[0].store.Stats().Queued); max(held-found[0].Capacity, found[0].Capacity-held) > 50 {
			t.Errorf("the queue is full at %d messages, but the finding said %d", held, found[0].Capacity)
		}
	})
}

func TestQueueWithASetLimitIsReportedFromEightyPercent(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Queue.MaxMessages = 100
		x.start()
		x.drop(x.reader("backend", "a", oneWeek))
		count := func() int { return privileged.Of(x.nodes[0].Broker).NearlyFullQueues() }
		x.burst("a", 0, 79)
		if found := x.fillingQueues(); len(found) > 0 || count() > 0 {
			t.Fatalf("at 79 messages, %d queues are nearly full: %+v", count(), found)
		}
		x.burst("a", 79, 80)
		found := x.fillingQueues()
		const want = "its queue holds 80 messages, and has room for about 20 more messages"
		if len(found) != 1 || found[0].Words().Seen != want || count() != 1 {
			t.Fatalf("at 80 messages, %d queues are nearly full: %+v", count(), found)
		}
		x.reader("backend", "", oneWeek).takeNumbered(0, 80)
		if found := x.fillingQueues(); len(found) > 0 {
			t.Errorf("the empty queue counts as nearly full: %+v", found)
		}
	})
}

func TestDefaultTotalFollowsTheMemory(t *testing.T) {
	for _, c := range []struct {
		nodes, set   int
		memory, want int64
	}{
		{nodes: 1, memory: 28 << 25, want: 1 << 25},
		{nodes: 1, memory: 64 << 20, want: DefaultTotalMessages},
		{nodes: 1, memory: 28 << 25, set: DefaultTotalMessages, want: DefaultTotalMessages},
		{nodes: 0, memory: 28 << 25, want: DefaultTotalMessages},
		{nodes: 3, memory: 28 << 25, want: DefaultTotalMessages},
	} {
		eachSite(t, []int{c.nodes}, func(t *testing.T, x *site) {
			x.limitMemory(c.memory)
			x.o.Queue.TotalMessages = c.set
			x.start()
			limits := x.nodes[0].Limits()
			i := slices.IndexFunc(limits, func(l LimitInfo) bool { return l.Name == "queue.total_messages" })
			if got := limits[i].Limit; got != c.want {
				t.Errorf("%+v: the limit is %d", c, got)
			}
		})
	}
}

func TestAbandonedSessionsDoNotFillTheDisk(t *testing.T) {
	skipUnlessLong(t)
	eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
		const diskSize = 600 << 20
		for i := range x.disks {
			x.disks[i] = limitfs.New(x.disks[i], diskSize)
		}
		x.start()
		topics := []string{"a", "b"}
		for _, topic := range topics {
			x.abandon(topic, "phone-"+topic)
		}
		script := x.connect(0, packet.Connect{ClientID: "script"})
		payload := make([]byte, 50<<10)
		for i := range 4000 {
			rand.Read(payload)
			if code := script.publish(packet.Message{Topic: topics[i%2], Payload: payload}); code.Failed() {
				t.Fatalf("message %d is refused: %v", i, code)
			}
			time.Sleep(5 * time.Millisecond)
		}
		excess := x.nodes[0].store.Stats().QueuedBytes - 2*DefaultQueueBytes
		if excess <= 0 || excess > diskSize/8 {
			t.Errorf("the queues have grown by %d bytes, want up to %d", excess, diskSize/8)
		}
	})
}

// A cluster counts a message towards the limit until it is acknowledged, so it may drop one that the client has got.
func TestOnlyMissingMessagesCountAsDropped(t *testing.T) {
	const limit, window, sent = 100, 10, 300
	for _, reconnects := range []bool{false, true} {
		eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
			x.o.Queue.MaxMessages = limit
			x.start()
			p := x.connect(1, packet.Connect{ClientID: "slow", SessionExpiry: oneWeek, ReceiveMax: window})
			p.subscribe("a", 1)
			x.burst("a", 0, window)
			x.settle()
			x.burst("a", window, sent)
			x.settle()
			if reconnects {
				x.drop(p)
				x.settle()
				p = x.reader("slow", "", oneWeek)
			}
			got := 0
			for last := ""; last != "299"; got++ {
				m := expect[*packet.Publish](p)
				last = string(m.Payload())
				p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
			x.drop(p)
			x.settle()
			if missing := uint64(sent - got); x.lost() != missing {
				t.Errorf("reconnects %v: %d messages count as dropped, and %d are missing", reconnects, x.lost(), missing)
			}
		})
	}
}
