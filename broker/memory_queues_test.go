package broker

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestMemoryQueuesAreLimited checks the limit for everything that is queued in memory for slow clients: a slow client
// loses its own oldest messages, and others get the room when it catches up or disconnects.
func TestMemoryQueuesAreLimited(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		policy QueuePolicy
		first  string // the first one of the queue
	}{{DropOldest, "3"}, {DropNew, "1"}, {Refuse, "1"}} {
		t.Run(fmt.Sprint(x.policy), func(t *testing.T) {
			r := start(t, Options{SysInterval: -1, Queue: QueueOptions{TotalMessages: 4, Policy: x.policy}})
			slow := map[string]*peer{}
			for _, id := range []string{"a", "b"} {
				slow[id], _ = r.connect(packet.Connect{ClientID: id, CleanStart: true, ReceiveMax: 1})
				slow[id].subscribe("t/"+id, 1)
			}
			p := r.client("p")
			for i := range 5 { // one in flight, four queued
				p.publish(packet.Message{Topic: "t/a", Payload: fmt.Append(nil, i)})
			}
			if n := r.memoryQueues.messages.Load(); n != 4 {
				t.Fatalf("%d wait", n)
			}
			for i := 5; i < 7; i++ { // all queues together are full
				p.publish(packet.Message{Topic: "t/a", Payload: fmt.Append(nil, i)})
			}
			for i := range 3 { // every client may have one
				p.publish(packet.Message{Topic: "t/b", Payload: fmt.Append(nil, i)})
			}
			if n, want := r.memoryQueues.messages.Load(), int64(5); n != want {
				t.Errorf("%d wait, want %d", n, want)
			}
			if n := r.Stats().Dropped[DropQueueFull.String()]; n != 3 {
				t.Errorf("%d were dropped, want 3", n)
			}
			m := expect[*packet.Publish](slow["a"])
			slow["a"].send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			if m = expect[*packet.Publish](slow["a"]); string(m.Payload()) != x.first {
				t.Errorf("%s comes next, want %s", m.Payload(), x.first)
			}
			for range 3 {
				slow["a"].send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
				m = expect[*packet.Publish](slow["a"])
			}
			eventually(t, "only what waits for b counts", func() bool { return r.memoryQueues.messages.Load() == 1 })
			slow["b"].c.Close()
			eventually(t, "nothing counts", func() bool { return r.memoryQueues.messages.Load() == 0 && r.memoryQueues.bytes.Load() == 0 })
		})
	}
}
