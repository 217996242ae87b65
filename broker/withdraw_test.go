package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// publishAll publishes messages whose payloads are their topics.
func (x *site) publishAll(q packet.QoS, topics ...string) {
	x.t.Helper()
	for _, name := range topics {
		if err := x.nodes[0].Publish(x.t.Context(), Message{Topic: name, Payload: []byte(name), QoS: q}); err != nil {
			x.t.Fatal(err)
		}
	}
	x.settle()
}

// withdraw withdraws messages for the client "pump" on the last node, and checks the topics in the answer.
func (x *site) withdraw(selection snapshot.Selection, want string) snapshot.Withdrawal {
	x.t.Helper()
	w, err := privileged.Of(x.nodes[len(x.nodes)-1].Broker).Withdraw(x.t.Context(), "pump", selection)
	topics := func(all []snapshot.Waiting) (names []string) {
		for _, m := range all {
			names = append(names, m.Topic)
		}
		return names
	}
	got := fmt.Sprint(w.Count, topics(w.Messages), " underway ", w.Underway, topics(w.UnderwayMessages))
	if err != nil || got != want {
		x.t.Fatalf("withdraw %+v: got %s, %v, want %s", selection, got, err, want)
	}
	return w
}

func expectTopic(p *peer, name string) *packet.Publish {
	p.t.Helper()
	m := expect[*packet.Publish](p)
	if string(m.Topic()) != name {
		p.t.Fatalf("got %v, want a message on %s", m, name)
	}
	return m
}

func TestWithdrawForOfflineClient(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(0, durable("pump"))
		p.subscribe("#", 1)
		x.publishAll(1, "sent")
		expectTopic(p, "sent")
		x.drop(p)
		x.publishAll(1, "a/1", "b", "a/2", "c", "d")
		seen := x.withdraw(snapshot.Selection{DryRun: true}, "5 [a/1 b a/2 c d] underway 1 [sent]")
		x.withdraw(snapshot.Selection{Filter: "a/+"}, "2 [a/1 a/2] underway 0 []")
		var counted uint64
		x.settle()
		for _, n := range x.nodes {
			counted += n.stats.drops[DropWithdrawn].Load()
		}
		if counted != 2 {
			t.Errorf("%d messages are counted as withdrawn, want 2", counted)
		}
		x.restart()
		x.publishAll(1, "later")
		third := snapshot.Selection{Positions: []uint64{seen.Messages[3].Position}}
		x.withdraw(third, "1 [c] underway 0 []")
		x.withdraw(third, "0 [] underway 0 []")
		x.withdraw(snapshot.Selection{Through: seen.Through}, "2 [b d] underway 1 [sent]")
		p = x.connect(1, durable("pump"))
		expectTopic(p, "sent")
		expectTopic(p, "later")
		p.quiet()
	})
}

func TestWithdrawForConnectedClient(t *testing.T) {
	for _, expiry := range []uint32{0, 100} {
		t.Run(fmt.Sprint("expiry ", expiry), func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.start()
				p := x.connect(2, packet.Connect{ClientID: "pump", SessionExpiry: expiry, ReceiveMax: 1})
				p.subscribe("#", 2)
				x.publishAll(2, "sent", "a", "b")
				id := expectTopic(p, "sent").ID
				if len(x.nodes) > 1 {
					if _, err := privileged.Of(x.nodes[0].Broker).Withdraw(t.Context(), "pump", snapshot.Selection{}); err != ErrConnected {
						t.Errorf("on another node: got %v, want %v", err, ErrConnected)
					}
				}
				x.withdraw(snapshot.Selection{}, "2 [a b] underway 1 [sent]")
				x.publishAll(2, "right")
				p.send(&packet.Ack{Kind: packet.PUBREC, ID: id})
				if a := expect[*packet.Ack](p); a.Kind != packet.PUBREL || a.ID != id || a.Code.Failed() {
					t.Fatalf("got %v, want the PUBREL for %d", a, id)
				}
				p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: id})
				expectTopic(p, "right")
			})
		})
	}
}

func TestWithdrawThroughKeepsMessagesWithoutPosition(t *testing.T) {
	eachSite(t, []int{0, 1}, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(0, packet.Connect{ClientID: "pump", ReceiveMax: 1})
		p.subscribe("#", 1)
		x.publishAll(1, "sent", "later")
		expectTopic(p, "sent")
		x.withdraw(snapshot.Selection{Filter: "later", Through: 1}, "0 [] underway 0 []")
	})
}

func TestPositionsInMemoryDifferAfterRestart(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		var positions []uint64
		for range 2 {
			x.start()
			p := x.connect(0, durable("pump"))
			p.subscribe("#", 1)
			x.drop(p)
			x.publishAll(1, "a")
			positions = append(positions, x.withdraw(snapshot.Selection{DryRun: true}, "1 [a] underway 0 []").Through)
			x.stop()
		}
		if !slices.IsSorted(positions) || positions[0] == positions[1] {
			t.Errorf("got the positions %v, want a higher one after the restart", positions)
		}
	})
}

// A withdrawal lists and removes messages in slices, while the queue changes under it.
func TestWithdrawFromALongQueue(t *testing.T) {
	need.Long(t)
	const n = 3 * (withdrawnAtOnce + 10) / 2
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Queue.MaxMessages = n
		x.o.Queue.QoS0 = true
		x.start()
		p := x.connect(0, durable("pump"))
		p.subscribe("#", 1)
		x.drop(p)
		for range n / 3 {
			for _, name := range []string{"stays", "goes/a", "goes/b"} {
				if err := x.nodes[0].Publish(t.Context(), Message{Topic: name}); err != nil {
					t.Fatal(err)
				}
			}
		}
		x.settle()
		for _, c := range []struct {
			selection snapshot.Selection
			want      int
		}{
			{snapshot.Selection{DryRun: true}, n},
			{snapshot.Selection{Filter: "goes/+"}, n / 3 * 2},
			{snapshot.Selection{Filter: "stays"}, n / 3},
			{snapshot.Selection{}, 0},
		} {
			w, err := privileged.Of(x.nodes[0].Broker).Withdraw(t.Context(), "pump", c.selection)
			if err != nil || w.Count != c.want || len(w.Messages) != min(c.want, snapshot.MaxListed) {
				t.Fatalf("%+v: got %d messages and %d listed ones, %v; want %d", c.selection, w.Count, len(w.Messages), err, c.want)
			}
		}
	})
}
