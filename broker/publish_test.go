package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestQueueRefusesThePublisher checks the policy Refuse: an MQTT 5 publisher gets 0x97, and the connection of an older
// one is closed.
func TestQueueRefusesThePublisher(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, Queue: QueueOptions{MaxMessages: 2, Policy: Refuse}})
		s, _ := r.connect(packet.Connect{ClientID: "s", SessionExpiry: 100})
		s.subscribe("t", 2)
		other := r.client("other")
		other.subscribe("t", 2)
		s.c.Close()
		wait.Until(t, "s gone", func() bool { return r.Stats().Connected == 1 })
		p := r.client("p")
		for i, want := range []packet.Reason{packet.Success, packet.Success, packet.QuotaExceeded} {
			p.send(message("t", fmt.Sprint(i), 1, 1))
			if a := expect[*packet.Ack](p); a.Code != want {
				t.Errorf("message %d: %v, want %v", i, a, want)
			}
		}
		p.send(message("t", "3", 2, 2))
		if a := expect[*packet.Ack](p); a.Kind != packet.PUBREC || a.Code != packet.QuotaExceeded {
			t.Errorf("got %v, want a PUBREC with QuotaExceeded", a)
		}
		p.send(&packet.Ack{Kind: packet.PUBREL, ID: 2}) // the identifier is free [MQTT-4.3.3-9]
		if a := expect[*packet.Ack](p); a.Code != packet.PacketIdentifierNotFound {
			t.Errorf("got %v, want PacketIdentifierNotFound", a)
		}
		for i := range 2 { // nobody gets a refused message
			if m := expect[*packet.Publish](other); string(m.Payload()) != fmt.Sprint(i) {
				t.Errorf("got %v, want the payload %d", m, i)
			}
		}
		other.quiet()
		old, _ := r.connect(packet.Connect{Version: packet.V311, ClientID: "old", CleanStart: true})
		old.raw(packet.AppendPublish(nil, message("t", "x", 1, 5), packet.V311, packet.PublishOpts{QoS: 1, ID: 5}))
		old.closed()
		if n := r.Stats().Dropped["refused"]; n != 3 {
			t.Errorf("%d refused, want 3", n)
		}
	})
}

func TestQueueOfQoS0(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Queue: QueueOptions{QoS0: true}})
	s, _ := r.connect(packet.Connect{ClientID: "s", SessionExpiry: 100})
	s.subscribe("t", 2)
	s.c.Close()
	wait.Until(t, "s gone", func() bool { return r.Stats().Connected == 0 })
	p := r.client("p")
	p.send(message("t", "1", 0, 0), message("t", "2", 1, 1), message("t", "3", 0, 0))
	expect[*packet.Ack](p)
	p.quiet()
	s, _ = r.connect(packet.Connect{ClientID: "s", SessionExpiry: 100})
	for i, q := range []packet.QoS{0, 1, 0} {
		if m := expect[*packet.Publish](s); string(m.Payload()) != fmt.Sprint(i+1) || m.QoS() != q {
			t.Errorf("got %v, want the payload %d with QoS %d", m, i+1, q)
		}
	}
}

// TestGiantTopics checks that the longest and deepest topics do not crash the broker or slow others down.
func TestGiantTopics(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		s := r.client("s")
		p := r.client("p")
		deep := strings.Repeat("/", 65_535)
		long := strings.Repeat("x", 65_535)
		for _, name := range []string{deep, long} {
			s.subscribe(name, 1)
		}
		s.subscribe(strings.Repeat("+/", 32_767)+"#", 0)
		s.subscribe("#", 0)
		for _, name := range []string{deep, long} {
			p.send(message(name, "hello", 1, 1))
			if a := expect[*packet.Ack](p); a.Code.Failed() {
				t.Errorf("got %v, want a success code", a)
			}
			if m := expect[*packet.Publish](s); string(m.Topic()) != name || m.QoS() != 1 {
				t.Errorf("got a topic of %d bytes at QoS %d", len(m.Topic()), m.QoS())
			}
		}
		n := 50 // with quadratic time, the ping after them would time out
		if need.Race {
			n = 2 // the race detector is slow by itself
		}
		for range n {
			p.send(message(deep, "", 0, 0))
		}
		p.quiet()
	})
}

// TestMaxPayloadSize checks that messages with a larger payload are dropped, and that their publisher stays connected.
func TestMaxPayloadSize(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxPayloadSize: 10})
	sub := r.client("sub")
	sub.subscribe("a", 0)
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		p, _ := r.connect(packet.Connect{Version: v, ClientID: "pub", CleanStart: true})
		for id, n := range []int{11, 10} {
			p.send(message("a", string(make([]byte, n)), 1, uint16(id+1)))
			want := packet.Success
			if n > 10 && v == packet.V5 {
				want = packet.QuotaExceeded
			}
			if a := expect[*packet.Ack](p); a.Code != want {
				t.Errorf("version %v, %d bytes: %v, want %v", v, n, a.Code, want)
			}
		}
		if m := expect[*packet.Publish](sub); len(m.Payload()) != 10 {
			t.Errorf("version %v: the subscriber gets %d bytes", v, len(m.Payload()))
		}
	}
	if n := r.Stats().Dropped["too large"]; n != 2 {
		t.Errorf("%d messages are counted as too large", n)
	}
}

// TestRefuseKeepsItsPromise checks that a session with room for one message that must get a message twice gets it
// twice: the policy Refuse refuses a message before it is delivered, or not at all.
func TestRefuseKeepsItsPromise(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Queue: QueueOptions{MaxMessages: 1, Policy: Refuse}})
	r.leaveSession("s", "x", "$share/g/x")
	p := r.client("p")
	if code := p.publish(packet.Message{Topic: "x", Payload: []byte("m")}); code != packet.Success {
		t.Fatalf("got %v, want Success", code)
	}
	if err := r.Publish(t.Context(), Message{Topic: "x", QoS: 1}); !errors.Is(err, ErrQuota) {
		t.Errorf("the program is told %v", err)
	}
	s, _ := r.connect(durable("s"))
	if got := s.payloads(r); len(got) != 2 || r.Stats().Dropped[DropQueueFull.String()] != 0 {
		t.Errorf("got %q, dropped %v", got, r.Stats().Dropped)
	}
}

// TestRepeatOfAMessageThatIsNotCommitted sends a QoS 2 message again on a new connection while its commit is pending.
// It must be acknowledged when the commit is done, and not earlier.
func TestRepeatOfAMessageThatIsNotCommitted(t *testing.T) {
	t.Parallel()
	for _, err := range []error{nil, errDisk} {
		for _, v := range []packet.Version{packet.V311, packet.V5} {
			t.Run(fmt.Sprintf("%v, %v", v, err), func(t *testing.T) {
				each(t, func(t *testing.T, io string) { repeatBeforeCommit(t, io, v, err) })
			})
		}
	}
}

func repeatBeforeCommit(t *testing.T, io string, v packet.Version, err error) {
	r, x := startScripted(t, Options{IO: io})
	s, _ := r.connect(durable("s"))
	s.subscribe("a", 2)
	c := durable("p")
	c.Version = v
	p, _ := r.connect(c)
	x.holdBack("publish")
	one := packet.AppendPublish(nil, message("a", "x", 2, 1), v, packet.PublishOpts{QoS: 2, ID: 1})
	p.raw(one)
	end := x.await(t, "publish")[0]
	p.leave(r)
	p, a := r.connect(c)
	if !a.SessionPresent {
		t.Fatal("no session")
	}
	again := packet.AppendPublish(nil, message("a", "x", 2, 1), v, packet.PublishOpts{QoS: 2, ID: 1, Dup: true})
	p.raw(again)
	p.quiet() // no PUBREC
	x.holdBack()
	end(err)
	switch {
	case err == nil:
		if k := expect[*packet.Ack](p); k.Kind != packet.PUBREC || k.Code != packet.Success {
			t.Errorf("got %v, want a PUBREC with Success", k)
		}
	case v < packet.V5:
		p.closed() // MQTT 3.x cannot be told
		p, _ = r.connect(c)
		p.raw(again)
		expect[*packet.Ack](p)
	default:
		if k := expect[*packet.Ack](p); k.Kind != packet.PUBREC || !k.Code.Failed() {
			t.Errorf("got %v, want a PUBREC with an error code", k)
		}
		p.raw(one) // a new message
		expect[*packet.Ack](p)
	}
	if got := s.payloads(r); !slices.Equal(got, []string{"x"}) {
		t.Errorf("delivered %q, want only x", got)
	}
}

// TestCommitFailsWhileThePublisherIsAway checks that a failed commit frees the packet identifier.
func TestCommitFailsWhileThePublisherIsAway(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r, x := startScripted(t, Options{IO: io})
		s, _ := r.connect(durable("s"))
		s.subscribe("a", 2)
		p, _ := r.connect(durable("p"))
		x.holdBack("publish")
		p.send(message("a", "x", 2, 1))
		end := x.await(t, "publish")[0]
		p.leave(r)
		end(errDisk)
		x.holdBack()
		p, _ = r.connect(durable("p"))
		p.send(message("a", "x", 2, 1))
		for { // the refusal of the first one may arrive before
			k := expect[*packet.Ack](p)
			if k.Code == packet.Success {
				break
			}
			p.send(message("a", "x", 2, 1))
		}
		if got := s.payloads(r); len(got) == 0 {
			t.Error("acknowledged, and nobody got it")
		}
	})
}

// TestLateFailureOfAnEarlierConnection checks that the failure of a call for an earlier connection does not end the
// current one.
func TestLateFailureOfAnEarlierConnection(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r, x := startScripted(t, Options{IO: io})
		s, _ := r.connect(durable("s"))
		s.subscribe("a", 2)
		p := r.client("p")
		x.holdBack("sent2")
		p.send(message("a", "one", 2, 1))
		expect[*packet.Ack](p)
		end := x.await(t, "sent2")[0]
		s.leave(r)
		x.holdBack()
		s, _ = r.connect(durable("s"))
		expect[*packet.Publish](s)
		end(errDisk)
		s.send(&packet.Ack{Kind: packet.PUBREC, ID: 1})
		if k := expect[*packet.Ack](s); k.Kind != packet.PUBREL {
			t.Errorf("got %v, want PUBREL", k)
		}
		s.quiet()
	})
}

// TestNoBusyLoopBehindASlowStore checks that the loop sleeps while a client has to wait for the store.
func TestNoBusyLoopBehindASlowStore(t *testing.T) {
	t.Parallel()
	r, x := startScripted(t, Options{IO: "reactor", Loops: 1})
	r.leaveSession("s", "a")
	c := packet.Connect{Version: packet.V311, ClientID: "p", CleanStart: true}
	p, _ := r.connect(c)
	ping := r.client("ping")
	x.holdBack("publish")
	var b []byte
	for i := range maxPendingAcks + 100 {
		b = packet.AppendPublish(b, message("a", "x", 1, uint16(i+1)), packet.V311, packet.PublishOpts{QoS: 1, ID: uint16(i + 1)})
	}
	p.raw(b)
	wait.Until(t, "enough waits", func() bool { x.mu.Lock(); defer x.mu.Unlock(); return len(x.kept) >= maxPendingAcks })
	for range 3 { // the only loop has nothing left to do
		ping.quiet()
	}
	o := r.registry.connected("p")
	o.signals.Or(sigAuthorized) // set without a wake-up: if it is handled, the loop was awake without a reason
	for range 20 {
		ping.quiet()
	}
	if o.signals.Load() == 0 {
		t.Error("the connection is awake, though nothing happens")
	}
	x.holdBack()
	for {
		x.mu.Lock()
		all := x.kept
		x.kept = nil
		x.mu.Unlock()
		if len(all) == 0 {
			break
		}
		for _, k := range all {
			k.end(nil)
		}
	}
	for i := range maxPendingAcks + 100 {
		if k := expect[*packet.Ack](p); k.ID != uint16(i+1) {
			t.Fatalf("got %v, want %d", k, i+1)
		}
	}
	p.quiet()
}
