package broker

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestTraffic checks that messages count for the listener of their client, with the QoS that each side uses, and that
// messages of the program count for no listener.
func TestTraffic(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		if _, err := r.Listen(Listener{URL: "tcp://127.0.0.1:0"}); err != nil {
			t.Fatal(err)
		}
		first := *r
		r.addr = r.Addresses()[1][len("tcp://"):]
		sub := r.client("s")
		sub.subscribe("#", 1)
		p := first.client("p")
		for q, payload := range []string{"a", "bc", "def"} {
			p.send(message("t", payload, packet.QoS(q), uint16(q)))
			expect[*packet.Publish](sub)
		}
		if err := r.Publish(t.Context(), Message{Topic: "t", Payload: []byte("ghij")}); err != nil {
			t.Fatal(err)
		}
		expect[*packet.Publish](sub)

		s := r.Stats()
		want := []Traffic{
			{In: [3]uint64{1, 1, 1}, BytesIn: [3]uint64{1, 2, 3}},
			{Out: [3]uint64{2, 2, 0}, BytesOut: [3]uint64{5, 5, 0}},
			{In: [3]uint64{1, 0, 0}, BytesIn: [3]uint64{4, 0, 0}},
		}
		if diff := cmp.Diff(want, []Traffic{s.Listeners[0].Traffic, s.Listeners[1].Traffic, s.Own}); diff != "" {
			t.Errorf("traffic differs (-want +got):\n%s", diff)
		}
		if s.Listeners[0].Connected != 1 || s.Listeners[1].Connected != 1 {
			t.Errorf("%d and %d clients, want 1 each", s.Listeners[0].Connected, s.Listeners[1].Connected)
		}
		if s.PublishIn != 4 || s.PublishOut != 4 || s.PayloadIn != 10 || s.PayloadOut != 10 {
			t.Errorf("in all %d messages in with %d bytes, %d out with %d", s.PublishIn, s.PayloadIn, s.PublishOut, s.PayloadOut)
		}
		for _, x := range []struct {
			typ     packet.Type
			in, out uint64
		}{{packet.CONNECT, 2, 0}, {packet.CONNACK, 0, 2}, {packet.PUBLISH, 3, 4}, {packet.PUBACK, 0, 1},
			{packet.PUBREC, 0, 1}, {packet.SUBSCRIBE, 1, 0}} {
			if s.TypesIn[x.typ] != x.in || s.TypesOut[x.typ] != x.out {
				t.Errorf("%v: %d came and %d were sent, want %d and %d", x.typ, s.TypesIn[x.typ], s.TypesOut[x.typ], x.in, x.out)
			}
		}
		if n := r.Inflight(); n != 2 {
			t.Errorf("%d messages in flight, want 2", n)
		}
	})
}

// TestDelayIsMeasured checks the measured delays: from the turn if a message is sent on immediately, from its arrival
// if it waits, and none if its subscriber was not connected.
func TestDelayIsMeasured(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	now := time.Now().UnixNano()
	r.testNow.Store(now)
	p := r.client("p")
	connect := func() *peer {
		s, _ := r.connect(packet.Connect{ClientID: "s", SessionExpiry: 100, ReceiveMax: 1})
		return s
	}
	s := connect()
	s.subscribe("t", 1)
	s.c.Close()
	wait.Until(t, "the subscriber is away", func() bool { return r.Stats().Connected == 1 })
	p.publish(packet.Message{Topic: "t", QoS: 1})
	r.testNow.Store(now + 5e9)
	s = connect()
	m := expect[*packet.Publish](s)
	if n := r.Stats().Later.Count; n != 0 {
		t.Errorf("%d messages are measured that waited for their client", n)
	}

	r.testNow.Store(now + 10e9)
	p.publish(packet.Message{Topic: "t", QoS: 1})
	r.testNow.Store(now + 13e9)
	s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID}) // its window has room for one
	expect[*packet.Publish](s)
	if x := r.Stats().Later; x.Count != 1 || x.Sum < 2.9 || x.Sum > 3.1 {
		t.Errorf("%d messages took %g s, want 1 with 3", x.Count, x.Sum)
	}

	d := r.client("d")
	d.subscribe("q", 0)
	p.send(message("q", "", 0, 0))
	expect[*packet.Publish](d)
	wait.Until(t, "the turn is measured", func() bool { return r.Stats().Direct.Count == 1 })
}

// TestRefusalsHaveReasons checks that a refused connection is counted under its reason, and that all reasons are listed
// from the beginning.
func TestRefusalsHaveReasons(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, RefuseEmptyClientID: true})
	if n, ok := r.Stats().RefusedFor["client identifier not valid"]; n != 0 || !ok {
		t.Fatalf("got %v, want a count of 0 for invalid client identifiers", r.Stats().RefusedFor)
	}
	p := r.dial(packet.V5)
	p.send(&packet.Connect{Version: packet.V5, CleanStart: true})
	expect[*packet.Connack](p)
	if n := r.Stats().RefusedFor["client identifier not valid"]; n != 1 {
		t.Errorf("got %v, want a count of 1 for invalid client identifiers", r.Stats().RefusedFor)
	}
}

// TestSilentConnectionsAreCounted checks that clients without a complete CONNECT count as silent, whether they
// time out or are closed because there are too many.
func TestSilentConnectionsAreCounted(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		for _, o := range []Options{{ConnectTimeout: time.Second / 2}, {ConnectTimeout: 2 * time.Second, MaxConnecting: 2}} {
			o.IO = io
			o.SysInterval = -1
			r := start(t, o)
			nothing := r.dial(packet.V5)
			half := r.dial(packet.V5)
			half.raw([]byte{0x10})
			nothing.closed()
			half.closed()
			wait.Until(t, "both are counted as silent", func() bool { return r.Stats().RefusedFor["silent"] == 2 })
			if n := r.Stats().RefusedFor["unspecified error"]; n != 0 {
				t.Errorf("%d have no reason", n)
			}
		}
	})
}
