package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// tapped is a TapEvent as text, for a test.
func tapped(e *TapEvent) string {
	switch e.Kind {
	case PacketReceived:
		return fmt.Sprintf("%s > %s %s", e.Client.ID, packet.FrameType(e.Head), e.Topic)
	case PacketSent:
		return fmt.Sprintf("%s < %s %s", e.Client.ID, packet.FrameType(e.Head), e.Topic)
	case MessageRouted:
		text := fmt.Sprintf("%s routes %s to %d:", e.Client.ID, e.Topic, e.Recipients)
		for _, r := range e.To {
			text += fmt.Sprintf(" %s %v %v", r.ClientID, r.Shared, r.Stored)
		}
		return text
	case MessageStored:
		return fmt.Sprintf("%s stores %v", e.Client.ID, e.Err)
	}
	return e.Client.ID + " ends"
}

// TestTap follows a message through all packets of its clients: the publisher uses a topic alias, one subscriber is
// away, and two share a subscription.
func TestTap(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		away, _ := r.connect(durable("away"))
		away.subscribe("a/b", 1)
		away.leave(r)
		p, _ := r.connect(packet.Connect{ClientID: "pub", CleanStart: true})
		p.send(pub(packet.Message{Topic: "a/b"}, 0))
		p.quiet() // or the message could meet the subscriptions below
		one := r.client("one")
		one.subscribe("a/+", 1)
		member := r.client("member")
		member.subscribe("$share/g/#", 0)
		var mu sync.Mutex
		var seen []string
		stop := r.Tap(func(e *TapEvent) {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, tapped(e))
		})
		aliased := func(o packet.PublishOpts) []byte {
			o.QoS = 1
			o.Alias = 1
			return packet.AppendPublish(nil, message("a/b", "x", 1, 1), packet.V5, o)
		}
		p.raw(aliased(packet.PublishOpts{ID: 1}))
		expect[*packet.Ack](p)
		expect[*packet.Publish](member)
		one.send(&packet.Ack{Kind: packet.PUBACK, ID: expect[*packet.Publish](one).ID})
		one.quiet()
		p.raw(aliased(packet.PublishOpts{ID: 2, OmitTopic: true}))
		expect[*packet.Ack](p)
		expect[*packet.Publish](one)
		expect[*packet.Publish](member)
		p.send(&packet.Disconnect{})
		p.closed()
		wait.Until(t, "the end of pub", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Contains(seen, "pub ends")
		})
		stop()
		one.quiet() // unseen
		mu.Lock()
		defer mu.Unlock()
		of := func(id string) []string {
			return slices.DeleteFunc(slices.Clone(seen), func(x string) bool { return !strings.HasPrefix(x, id+" ") })
		}
		routed := "pub routes a/b to 3: away false true one false false member true false"
		want := map[string][]string{
			"pub": {
				"pub > PUBLISH a/b", routed, "pub < PUBACK ", "pub > PUBLISH a/b", routed, "pub < PUBACK ", "pub > DISCONNECT ", "pub ends",
			},
			"one":    {"one < PUBLISH a/b", "one > PUBACK ", "one > PINGREQ ", "one < PINGRESP ", "one < PUBLISH a/b"},
			"member": {"member < PUBLISH a/b", "member < PUBLISH a/b"},
		}
		for id, want := range want {
			got := slices.DeleteFunc(of(id), func(x string) bool { return x == "pub stores <nil>" }) // only a store on disk makes them wait
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %q\nwant %q", id, got, want)
			}
		}
	})
}

// TestTapUnreadable checks that a tap gets bytes that are not a packet, and that the first packet of a connection tells
// whose it is only through its bytes.
func TestTapUnreadable(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	events := make(chan string, 10)
	defer r.Tap(func(e *TapEvent) {
		events <- fmt.Sprintf("%d %q %x %v", e.Kind, e.Client.ID, e.Head[:min(1, len(e.Head))], e.Err != nil)
	})()
	p := r.client("c")
	p.raw([]byte{0x30, 0xff, 0xff, 0xff, 0xff, 0xff})
	expect[*packet.Disconnect](p)
	p.closed()
	for _, want := range []string{`0 "" 10 false`, `1 "c" 20 false`, `0 "c" 30 true`, `1 "c" e0 false`, `4 "c"  true`} {
		if got := <-events; !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// BenchmarkTap shows what a delivery costs while nobody watches, and what a tap adds.
func BenchmarkTap(b *testing.B) {
	for _, taps := range []int{0, 1} {
		b.Run(fmt.Sprint(taps), func(b *testing.B) {
			f := newFlow(b, pattern{q: 1, pub: 5, sub: 5, targets: 1})
			for range taps {
				defer f.r.Tap(func(*TapEvent) {})()
			}
			b.ReportAllocs()
			for b.Loop() {
				f.once(b)
			}
		})
	}
}

// TestTapOrder checks that a tap gets a message before its client can answer, and the end of a connection when nothing
// more is sent there. Recipients are those that get the message, and a will has its QoS and its client.
func TestTapOrder(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	away, _ := r.connect(durable("away"))
	away.subscribe("a", 0)
	away.leave(r)
	p, _ := r.connect(packet.Connect{
		ClientID: "p", CleanStart: true, Will: &packet.Will{Message: packet.Message{Topic: "a", QoS: 1, Retain: true}},
	})
	p.subscribe("a", 0)
	sub := r.client("sub")
	sub.subscribe("a", 0)
	r.waitUntilLoopIdle(p)
	r.waitUntilLoopIdle(sub)
	routed := make(chan TapEvent, 10)
	ended := make(chan struct{})
	defer r.Tap(func(e *TapEvent) {
		switch {
		case e.Kind == MessageRouted:
			x := *e
			x.To = slices.Clone(e.To)
			routed <- x
		case e.Kind == PacketSent && packet.FrameType(e.Head) == packet.PUBLISH && e.Connection.io.Queued() > 0:
			t.Errorf("%s may have answered already", e.Client.ID)
		case e.Kind == ConnectionEnded && e.Client.ID == "p":
			if e.Connection.io.Data.(*conn).s != nil {
				t.Error("the connection that has ended still has its session")
			}
			close(ended)
		}
	})()
	p.send(pub(packet.Message{Topic: "a", Payload: []byte("x")}, 0))
	expect[*packet.Publish](sub)
	expect[*packet.Publish](p)
	if e := <-routed; e.Recipients != 2 || e.Will || e.Client.ID != "p" {
		t.Errorf("the message is routed as %+v", e)
	}
	p.c.Close()
	<-ended
	if e := <-routed; e.Recipients != 1 || !e.Will || e.Client.ID != "p" || e.QoS != 1 || !e.Retain {
		t.Errorf("the will is routed as %+v", e)
	}
}

// TestTapTooLarge checks that a tap gets a PUBLISH that is too large and is acknowledged, without its payload.
func TestTapTooLarge(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxPacketSize: 1000})
	p, _ := r.connect(packet.Connect{Version: packet.V311, ClientID: "p", CleanStart: true})
	events := make(chan string, 10)
	defer r.Tap(func(e *TapEvent) {
		events <- fmt.Sprintf("%s, %d of %d bytes", tapped(e), len(e.Head), packet.FrameSize(e.Head))
	})()
	p.raw(bytesOf(large("t", 1, 2000), 1, packet.V311))
	expect[*packet.Ack](p)
	for _, want := range []string{"p > PUBLISH t, 8 of 2008 bytes", "p < PUBACK , 4 of 4 bytes"} {
		if got := <-events; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
