package broker

import (
	"fmt"
	"maps"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
	"github.com/myelin-mqtt/myelin/topic"
)

// TestMemberUnsubscribesAndEnds lets a member unsubscribe and end with a message in flight. If no other member can get
// the message, it is counted.
func TestMemberUnsubscribesAndEnds(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		a := r.client("a")
		a.subscribe("$share/g/x", 1)
		p := r.client("p")
		p.publish(packet.Message{Topic: "x", Payload: []byte("m")})
		expect[*packet.Publish](a)
		b := r.client("b")
		b.subscribe("$share/g/x", 1)
		a.send(&packet.Unsubscribe{ID: 5, Filters: []string{"$share/g/x"}})
		expect[*packet.Unsuback](a)
		a.leave(r)
		if got := b.payloads(r); len(got) == 0 && r.Stats().Dropped[DropNoMember.String()] != 1 {
			t.Errorf("the message has vanished: dropped %v", r.Stats().Dropped)
		}
	})
}

// TestEndOfASessionAfterPubrec checks that a QoS 2 message that the subscriber has received does not count as lost.
func TestEndOfASessionAfterPubrec(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	s := r.client("s")
	s.subscribe("x", 2)
	p := r.client("p")
	p.send(message("x", "m", 2, 1))
	expect[*packet.Ack](p)
	m := expect[*packet.Publish](s)
	s.send(&packet.Ack{Kind: packet.PUBREC, ID: m.ID})
	expect[*packet.Ack](s) // PUBREL
	s.leave(r)
	if d := r.Stats().Dropped; len(d) != 0 {
		t.Errorf("dropped %v, want none", d)
	}
}

// TestLeastInflightSpreadsABatch checks that messages are distributed by load, even if members get them from the store.
func TestLeastInflightSpreadsABatch(t *testing.T) {
	t.Parallel()
	for _, expiry := range []uint32{0, 100} {
		t.Run(fmt.Sprint("expiry ", expiry), func(t *testing.T) {
			r := start(t, Options{SysInterval: -1, Shared: LeastInflight, Loops: 1})
			members := map[string]*peer{}
			for i := range 4 {
				id := fmt.Sprint("m", i)
				m, _ := r.connect(packet.Connect{ClientID: id, CleanStart: true, SessionExpiry: expiry})
				m.subscribe("$share/g/x", 1)
				members[id] = m
			}
			p := r.client("p")
			for range 3 { // three are busy and one is not
				p.publish(packet.Message{Topic: "x"})
			}
			var all []packet.Packet
			for i := range 100 {
				all = append(all, message("x", "y", 1, uint16(i+1)))
			}
			p.send(all...)
			for range all {
				expect[*packet.Ack](p)
			}
			wait.Until(t, "quiet", r.quiet)
			got := map[string]int{}
			for id, m := range members {
				m.send(&packet.Pingreq{})
				for m.next().Type() == packet.PUBLISH {
					got[id]++
				}
			}
			for id := range maps.Keys(members) {
				if n := got[id]; n < 20 || n > 32 {
					t.Errorf("103 messages: %v, want 20 to 32 for each member", got)
					break
				}
			}
		})
	}
}

// TestManyMembersAreAway checks that many disconnected members do not make a QoS 0 message expensive.
func TestManyMembersAreAway(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	f, err := topic.ParseFilter("$share/g/x")
	if err != nil {
		t.Fatal(err)
	}
	for range 3000 {
		r.table.Subscribe(f, route.Sub[*session]{To: newSession("away"), QoS: 1}, true)
	}
	p := r.client("p")
	const n = 300
	for range n { // if each of 3000 messages checked 3000 members, this would take minutes
		p.send(message("x", "x", 0, 0))
	}
	p.quiet()
	if d := r.Stats().Dropped[DropNoMember.String()]; d != n {
		t.Errorf("%d of %d without a member", d, n)
	}
}

// TestSharedIsGivenAwayBeforeTheEnd checks that another member gets a message before the session of the first one is
// deleted, so that a crash between the two loses nothing.
func TestSharedIsGivenAwayBeforeTheEnd(t *testing.T) {
	t.Parallel()
	r, x := startScripted(t, Options{})
	r.leaveSession("a", "$share/g/t")
	r.leaveSession("b", "$share/g/t")
	p := r.client("p")
	for range 6 {
		p.publish(packet.Message{Topic: "t", Payload: []byte("x")})
	}
	queued := func(id string) int {
		n, _ := r.registry.lookup(id).store.Queued()
		return n
	}
	if queued("a") != 3 || queued("b") != 3 {
		t.Fatalf("%d and %d wait", queued("a"), queued("b"))
	}
	var atEnd atomic.Int32
	x.mu.Lock()
	x.onEnd = func() { atEnd.Store(int32(queued("b"))) }
	x.mu.Unlock()
	r.client("a") // with a clean start
	if n := atEnd.Load(); n != 6 {
		t.Errorf("%d wait for the other at the end, want 6", n)
	}
	if n := queued("b"); n != 6 {
		t.Errorf("%d wait for the other, want 6", n)
	}
}
