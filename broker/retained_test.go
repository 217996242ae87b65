package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestPace(t *testing.T) {
	t.Parallel()
	var p retainedLimiter
	send := func(now int64, q packet.QoS, bytes int) (n int) {
		for p.room(now) {
			p.sent(q, bytes)
			n++
		}
		return n
	}
	now := int64(1e18)
	for _, x := range []struct {
		what  string
		after int64
		q     packet.QoS
		bytes int
		want  int
	}{
		{"the first", 0, 0, 10, retainedBurst},
		{"at once", 0, 0, 10, 0},
		{"within the period", retainedPeriod - 1, 0, 10, 0},
		{"in the next", 1, 0, 10, retainedRate},
		{"two later", 2 * retainedPeriod, 0, 10, 2 * retainedRate},
		{"acknowledged", 3 * retainedPeriod, 1, 10, retainedRate},
		{"large", 2 * retainedPeriod, 0, retainedBytes, retainedRate},
		{"after a pause", 100 * retainedPeriod, 2, 10, retainedBurst/3 + 1},
		{"the clock is set back", -1e15, 0, 10, retainedBurst},
	} {
		now += x.after
		if got := send(now, x.q, x.bytes); got != x.want {
			t.Errorf("%s: %d messages, want %d", x.what, got, x.want)
		}
		p.left = min(p.left, 0)
	}
}

// TestPacedRetained checks that all retained messages arrive at the limited rate, even if the client reconnects
// meanwhile.
func TestPacedRetained(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, Loops: 1})
		const n = retainedBurst + 10*retainedRate
		turn := r.borrow()
		for i := range n {
			m, err := packet.NewPublish(&packet.Message{Topic: fmt.Sprintf("r/%d", i), Payload: []byte("x"),
				Retain: true, QoS: 1}, turn.now)
			if err != nil {
				t.Fatal(err)
			}
			turn.publishKept(m, store.Inbound{}, ignoreResult{})
		}
		r.giveBack(turn)
		for _, q := range []packet.SubOptions{0, 1} {
			c := durable(fmt.Sprint("s", q))
			s, _ := r.connect(c)
			s.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "#", Options: q}}})
			got := map[string]bool{}
			for i := 0; len(got) < n; i++ {
				m, ok := s.next().(*packet.Publish)
				if !ok {
					continue
				}
				got[string(m.Topic())] = true
				if m.QoS() == 1 {
					s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
				}
				if q == 1 && i%1500 == 1499 {
					s.leave(r)
					s, _ = r.connect(c)
				}
			}
			s.leave(r)
		}
	})
}

// TestManyRetained subscribes to very many retained messages. All must arrive, while other clients exchange messages.
func TestManyRetained(t *testing.T) {
	need.Long(t)
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		n := 100_000
		if !need.AllCases() {
			n = 10_000
		}
		turn := r.borrow()
		for i := range n {
			m, err := packet.NewPublish(&packet.Message{Topic: fmt.Sprintf("r/%d/%d", i%100, i), Payload: []byte("x"),
				Retain: true, QoS: packet.QoS(i % 3)}, turn.now)
			if err != nil {
				t.Fatal(err)
			}
			if done, err := r.store.Publish(m, nil, store.Inbound{}, ignoreResult{}, 0); !done || err != nil {
				t.Fatal(done, err)
			}
		}
		r.giveBack(turn)
		for _, x := range []struct {
			qos    packet.SubOptions
			expiry uint32
		}{{0, 0}, {2, 0}, {2, 100}} {
			s, _ := r.connect(packet.Connect{ClientID: "s", CleanStart: true, SessionExpiry: x.expiry})
			live := r.client("live")
			live.subscribe("live", 0)
			s.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "#", Options: x.qos}}})
			expect[*packet.Suback](s)
			var wg sync.WaitGroup
			wg.Go(func() { // others exchange messages meanwhile
				for range 200 {
					live.send(message("live", "x", 0, 0))
					expect[*packet.Publish](live)
				}
			})
			seen := map[string]bool{}
			for len(seen) < n {
				m := expect[*packet.Publish](s)
				switch topic := string(m.Topic()); {
				case topic == "live":
				case seen[topic] || !m.Retain():
					t.Fatalf("again or not retained: %v", m)
				default:
					seen[topic] = true
				}
				switch m.QoS() {
				case 1:
					s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
				case 2:
					s.send(&packet.Ack{Kind: packet.PUBREC, ID: m.ID, Code: packet.UnspecifiedError}) // this ends the handshake
				}
			}
			wg.Wait()
			for s.send(&packet.Pingreq{}); s.next().Type() != packet.PINGRESP; { // until the last acknowledgements are handled
			}
			dropped := r.Stats().Dropped
			delete(dropped, DropRejected.String()) // by the error codes above
			if len(dropped) != 0 {
				t.Fatalf("dropped: %v, want none", dropped)
			}
			live.c.Close()
			s.c.Close()
			wait.Until(t, "gone", func() bool { return r.Stats().Connected == 0 })
		}
	})
}

// TestRetainedMessagesSurviveARestart checks that the retained messages for a durable subscription survive a restart
// in the middle, and do not come again after another one.
func TestRetainedMessagesSurviveARestart(t *testing.T) {
	t.Parallel()
	const n = retainedAhead + 50
	restarts(t, func(r *running) {
		p := r.client("p")
		for i := range n {
			p.publishAcked(pub(packet.Message{Topic: fmt.Sprint("r/", i), Payload: []byte("kept"), QoS: 1, Retain: true}, 1))
		}
		a, _ := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000, ReceiveMax: 1})
		a.subscribe("r/#", 1)
		expect[*packet.Publish](a) // without an acknowledgement, so that the others have to wait
	}, func(r *running, _ bool) {
		a, ack := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000})
		if !ack.SessionPresent {
			t.Fatal("the session is gone")
		}
		seen := map[string]bool{}
		for len(seen) < n {
			m := expect[*packet.Publish](a)
			seen[string(m.Topic())] = true
			if !m.Retain() {
				t.Fatalf("%s comes without RETAIN", m.Topic())
			}
			a.send(puback(m.ID))
		}
		for { // messages that were queued before the restart may come twice
			a.send(&packet.Pingreq{})
			x := a.next()
			m, ok := x.(*packet.Publish)
			if !ok {
				break
			}
			a.send(puback(m.ID))
		}
	})
}

// TestRetainedMessagesAreNotQueuedTwice checks that queued retained messages are not queued again after a restart.
func TestRetainedMessagesAreNotQueuedTwice(t *testing.T) {
	t.Parallel()
	restarts(t, func(r *running) {
		p := r.client("p")
		p.publishAcked(pub(packet.Message{Topic: "r", Payload: []byte("kept"), QoS: 1, Retain: true}, 1))
		a, _ := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000})
		a.subscribe("r", 1)
		a.send(puback(expect[*packet.Publish](a).ID))
		a.subscribe("other", 1) // when this is acknowledged, everything before is on the disk
		a.subscribe("another", 1)
	}, func(r *running, _ bool) {
		a, _ := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 1000})
		a.quiet()
		a.subscribe("r", 1) // a new SUBSCRIBE brings it again
		expect[*packet.Publish](a)
	})
}

// TestSubscriptionBetweenMatchAndRetaining subscribes after the subscribers of a retained message were found, but
// before it is retained. The client must get the message once, whatever else it has subscribed to.
func TestSubscriptionBetweenMatchAndRetaining(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name    string
		expiry  uint32
		q       packet.QoS
		options QueueOptions
		before  string // an earlier subscription of the client
		want    int
	}{
		{name: "clean", q: 1, want: 1},
		{name: "durable", expiry: 100, q: 1, want: 1},
		{name: "durable, QoS 0", expiry: 100, want: 1},
		{name: "durable, QoS 0 queued", expiry: 100, options: QueueOptions{QoS0: true}, want: 1},
		{name: "durable, subscribed", expiry: 100, q: 1, before: "+", want: 1},
		{name: "durable, shared", expiry: 100, q: 1, before: "$share/g/a", want: 2},
	} {
		t.Run(x.name, func(t *testing.T) {
			// in its own goroutine, because the publisher's loop is blocked
			r, h := startScripted(t, Options{IO: "goroutine", Queue: x.options})
			p := r.client("p")
			s, _ := r.connect(packet.Connect{ClientID: "s", CleanStart: true, SessionExpiry: x.expiry})
			if x.before != "" {
				s.subscribe(x.before, 1)
			}
			at := h.blockRetained()
			id := uint16(x.q) // none for QoS 0
			p.send(pub(packet.Message{Topic: "a", Payload: []byte("v"), QoS: x.q, Retain: true}, id))
			<-at.reached
			s.subscribe("a", 1)
			close(at.proceed)
			if x.q > 0 {
				expect[*packet.Ack](p)
			}
			p.quiet()
			if got := s.payloads(r); len(got) != x.want {
				t.Errorf("got %q, want %d messages", got, x.want)
			}
		})
	}
}

// TestRetainedMessagesAcrossConnections checks that a durable session gets the rest of its retained messages on the
// next connection, and none after an UNSUBSCRIBE.
func TestRetainedMessagesAcrossConnections(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		const n = 1000
		p := r.client("p")
		p.retain("q/", n)
		c := durable("s")
		c.ReceiveMax = 1
		s, _ := r.connect(c)
		s.subscribe("q/#", 1)
		got := map[string]bool{}
		for range 3 {
			s.leave(r)
			s, _ = r.connect(c)
			m := expect[*packet.Publish](s)
			got[string(m.Topic())] = true
			s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
		}
		for {
			wait.Until(t, "quiet", r.quiet)
			s.send(&packet.Pingreq{})
			m, ok := s.next().(*packet.Publish)
			if !ok {
				break
			}
			for ok {
				got[string(m.Topic())] = true
				s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
				m, ok = s.next().(*packet.Publish)
			}
		}
		if len(got) != n || len(r.Stats().Dropped) != 0 {
			t.Errorf("%d of %d retained messages, dropped %v", len(got), n, r.Stats().Dropped)
		}
		s.subscribe("q/#", 1)
		s.leave(r)
		s, _ = r.connect(c)
		s.send(&packet.Unsubscribe{ID: 2, Filters: []string{"q/#"}})
		for x := s.next(); x.Type() != packet.UNSUBACK; x = s.next() {
			if m, ok := x.(*packet.Publish); ok {
				s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
		}
		if rest := s.payloads(r); len(rest) > retainedAhead {
			t.Errorf("%d messages after the UNSUBACK; %d may have been in the queue", len(rest), retainedAhead)
		}
	})
}

// TestSubscribeAgainAndAgainBehindAClosedWindow subscribes to the same retained messages many times before
// acknowledging the first one. Every SUBSCRIBE is answered, and all messages arrive.
func TestSubscribeAgainAndAgainBehindAClosedWindow(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		p := r.client("p")
		p.retain("", 2)
		s, _ := r.connect(packet.Connect{ClientID: "s", CleanStart: true, ReceiveMax: 1})
		const n = 3000
		one := (&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "#", Options: 1}}}).Append(nil, packet.V5)
		s.raw([]byte(strings.Repeat(string(one), n)))
		got := map[string]bool{}
		for subs := 0; subs < n || len(got) < 2; {
			switch x := s.next().(type) {
			case *packet.Suback:
				subs++
			case *packet.Publish:
				got[string(x.Topic())] = true
				s.send(&packet.Ack{Kind: packet.PUBACK, ID: x.ID})
			}
		}
		s.payloads(r)
		s.quiet()
	})
}

// TestExpiredRetainedMessagesAreRemoved includes topics that begin with $.
func TestExpiredRetainedMessagesAreRemoved(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	r.testNow.Store(time.Now().UnixNano())
	for i, name := range []string{"a/b", "$other/a", "$SYSTEM/a"} {
		m := Message{Topic: name, Payload: []byte("v"), Retain: true, HasExpiry: true, Expiry: uint32(10 + i)}
		if err := r.Publish(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Publish(t.Context(), Message{Topic: "stays", Payload: []byte("v"), Retain: true}); err != nil {
		t.Fatal(err)
	}
	r.testNow.Add(20e9)
	if l := r.RetainedLevel("a/b"); l.Message != nil || l.Topics != 0 {
		t.Errorf("an expired message is shown: %+v", l)
	}
	r.expireRetained(context.Background())
	if n := r.Stats().Retained; n != 1 {
		t.Errorf("%d retained, want 1", n)
	}
}

// TestRetainedMessagesInProcess checks that programs get the rest of the expiry interval, and the $SYS topics.
func TestRetainedMessagesInProcess(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: time.Hour, Version: "test"})
	r.testNow.Store(time.Now().UnixNano())
	if err := r.Publish(t.Context(), Message{Topic: "a", Payload: []byte("v"), Retain: true, HasExpiry: true, Expiry: 100}); err != nil {
		t.Fatal(err)
	}
	r.testNow.Add(40e9)
	for filter, want := range map[string]string{"a": "v 60", "$SYS/broker/version": "test 0"} {
		wait.Until(t, "$SYS", func() bool { return r.sys.Len() > 0 })
		got := make(chan string, 1)
		s, err := r.Subscribe(filter, SubscribeOptions{}, func(m *Message) { got <- fmt.Sprintf("%s %d", m.Payload, m.Expiry) })
		if err != nil {
			t.Fatal(err)
		}
		if x := <-got; x != want {
			t.Errorf("%s: got %q, want %q", filter, x, want)
		}
		s.Close()
	}
	if _, err := r.Subscribe("a", SubscribeOptions{Queue: -1}, func(*Message) {}); err == nil {
		t.Error("a queue of -1 messages was taken")
	}
}
