package broker

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/pace"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// flood sends numbered messages without waiting for acknowledgements.
func (p *peer) flood(topic string, q packet.QoS, from, to, padding int) {
	b := make([]byte, 0, (to-from)*(len(topic)+padding+20))
	spaces := bytes.Repeat([]byte(" "), padding)
	var payload []byte
	for i := from; i < to; i++ {
		payload = append(strconv.AppendInt(payload[:0], int64(i), 10), spaces...)
		b = pub(packet.Message{Topic: topic, Payload: payload, QoS: q}, uint16(i%65535+1)).Append(b, p.v)
	}
	p.write(b)
}

// write sends bytes without waiting for the broker.
func (p *peer) write(b []byte) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = p.c.Write(b) // the subscriber notices what is missing
	}()
	p.t.Cleanup(func() { p.c.Close(); <-done })
}

// takeNumbered expects the messages of flood, and acknowledges each.
func (p *peer) takeNumbered(from, to int) {
	p.t.Helper()
	for i := from; i < to; i++ {
		m := expect[*packet.Publish](p)
		if got := bytes.TrimSpace(m.Payload()); string(got) != strconv.Itoa(i) {
			p.t.Fatalf("got message %s, want %d", got, i)
		}
		if m.QoS() > 0 {
			p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
		}
	}
}

// lost returns how many messages were dropped for slow subscribers.
func (r *running) lost() uint64 {
	return r.stats.drops[DropQueueFull].Load() + r.stats.drops[DropSlow].Load() + r.stats.drops[DropSubscriber].Load()
}

// awaitBrake waits until a publisher has to wait at a queue that is this full, or the broker has dropped a message.
func (r *running) awaitBrake(percent int) {
	r.t.Helper()
	wait.Until(r.t, "a filling queue", func() bool {
		return r.pacing.FullestBraking() >= percent || r.lost() > 0
	})
}

// startStill starts a broker whose clock stands still, so that no subscriber lags on a busy machine.
func startStill(t *testing.T, o Options) *running {
	o.SysInterval = -1
	r := start(t, o)
	r.testNow.Store(r.now())
	return r
}

// startPacing is startStill for a broker whose publishers wait for subscribers.
func startPacing(t *testing.T, o Options) *running {
	o.Queue.MinRate = cmp.Or(o.Queue.MinRate, 50)
	return startStill(t, o)
}

// subscriber connects a client with a small window.
func (r *running) subscriber(id, filter string, q packet.QoS, expiry uint32) *peer {
	p, _ := r.connect(packet.Connect{ClientID: id, SessionExpiry: expiry, ReceiveMax: 5})
	p.subscribe(filter, packet.SubOptions(q))
	return p
}

func TestBurstWaitsForSubscriber(t *testing.T) {
	shapes := map[string]func() Options{
		"memory": func() Options { return Options{} },
		"disk":   func() Options { return Options{DataDir: "data", dataFS: vfs.NewMem()} },
	}
	for name, x := range map[string]struct {
		version     packet.Version
		filter      string
		expiry      uint32
		sent, taken packet.QoS
		padding     int
		options     func(*Options)
	}{
		"clean":         {packet.V5, "a", 0, 1, 1, 0, nil},
		"durable":       {packet.V5, "a", 100, 1, 1, 0, nil},
		"shared":        {packet.V5, "$share/g/a", 100, 1, 1, 0, nil},
		"3.1.1":         {packet.V311, "a", 0, 1, 1, 0, nil},
		"bytes":         {packet.V5, "a", 0, 1, 1, 20_000, nil},
		"all queues":    {packet.V5, "a", 0, 1, 1, 0, func(o *Options) { o.Queue = QueueOptions{TotalMessages: 100} }},
		"all in store":  {packet.V5, "a", 100, 1, 1, 1000, func(o *Options) { o.Queue = QueueOptions{TotalBytes: 100_000} }},
		"with drop_new": {packet.V5, "a", 100, 1, 1, 0, func(o *Options) { o.Queue.Policy = DropNew }},
	} {
		for shape, options := range shapes {
			if shape == "disk" && x.expiry == 0 && x.padding > 0 && !need.AllCases() {
				continue // megabytes for a session that is not stored
			}
			t.Run(name+"/"+shape, func(t *testing.T) {
				t.Parallel()
				o := options()
				o.Queue = QueueOptions{MaxMessages: 100, MaxBytes: 1 << 20}
				o.MaxOutboundBytes = 1 << 20
				if x.options != nil {
					x.options(&o)
				}
				r := startPacing(t, o)
				sub := r.subscriber("sub", x.filter, x.taken, x.expiry)
				script, _ := r.connect(packet.Connect{ClientID: "script", Version: x.version, CleanStart: true})
				script.flood("a", x.sent, 0, 400, x.padding)
				r.awaitBrake(pace.HoldInputFrom)
				sub.takeNumbered(0, 400)
				for range 400 * int(x.sent) {
					expect[*packet.Ack](script)
				}
			})
		}
	}
}

// With the default limits the loops look at few messages. The subscriber's topic is one of several in a cycle.
func TestBurstWithDefaultLimits(t *testing.T) {
	need.Long(t)
	each(t, func(t *testing.T, io string) {
		const n = 2 * DefaultQueueMessages
		r := startPacing(t, Options{IO: io})
		sub, _ := r.connect(packet.Connect{ClientID: "sub"})
		sub.subscribe("a", 1)
		script, _ := r.connect(packet.Connect{ClientID: "script", Version: packet.V311, CleanStart: true})
		var all []byte
		for i := range n {
			all = message("a", strconv.Itoa(i), 1, uint16(i+1)).Append(all, script.v)
			all = message("b", "", 0, 0).Append(all, script.v)
		}
		script.write(all)
		r.awaitBrake(pace.HoldAcksFrom)
		sub.takeNumbered(0, n)
	})
}

// A publisher whose acknowledgements wait is still read.
func TestPublisherIsReadWhileItsAcksWait(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 100}})
	sub := r.subscriber("sub", "a", 1, 0)
	script := r.client("script")
	for i := range 70 {
		script.send(message("a", strconv.Itoa(i), 1, uint16(i+1)))
	}
	acked := len(script.untilPing())
	if acked == 70 {
		t.Fatal("all messages are acknowledged")
	}
	sub.takeNumbered(0, 70)
	for ; acked < 70; acked++ {
		if a := expect[*packet.Ack](script); int(a.ID) != acked+1 {
			t.Fatalf("got %v, want the acknowledgement %d", a, acked+1)
		}
	}
}

func TestDeviceIsNotDelayedByBurst(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 1000}})
	r.subscriber("sub", "a", 1, 0)
	r.client("script").flood("a", 1, 0, 1000, 0)
	r.awaitBrake(pace.HoldInputFrom)
	device := r.client("device")
	for range 25 { // more than a burst may begin with
		device.publishAcked(message("a", "21.5", 1, 1))
		r.testNow.Add(int64(time.Second / 4))
	}
	if r.lost() > 0 || r.pacing.Lags("sub") {
		t.Errorf("%d messages are lost, and the subscriber lags: %v", r.lost(), r.pacing.Lags("sub"))
	}
}

// Many devices that publish one message each are a burst, too.
func TestCrowdOfDevicesWaits(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 20}})
	sub := r.subscriber("sub", "a", 1, 0)
	for i := range 40 {
		device := r.client("device" + strconv.Itoa(i))
		if i < 24 {
			device.publishAcked(message("a", "x", 1, 1))
		} else {
			device.send(message("a", "x", 1, 1))
		}
	}
	r.awaitBrake(pace.HoldAllFrom)
	sub.expectPayloads(slices.Repeat([]string{"x"}, 40)...)
}

func TestPublisherGivesUpOnSlowSubscriber(t *testing.T) {
	for name, perSecond := range map[string]int{"stopped": 0, "trickles": 3} {
		t.Run(name, func(t *testing.T) {
			each(t, func(t *testing.T, io string) {
				r := startPacing(t, Options{IO: io, Queue: QueueOptions{MaxMessages: 100}})
				slow := r.subscriber("slow", "a", 1, 0)
				script := r.client("script")
				script.flood("a", 1, 0, 300, 0)
				r.awaitBrake(pace.HoldInputFrom)
				for second := range int(pace.Period / time.Second) {
					slow.takeNumbered(second*perSecond, (second+1)*perSecond)
					if r.lost() > 0 {
						t.Fatalf("messages are lost after %d seconds", second)
					}
					r.testNow.Add(int64(time.Second))
				}
				for range 300 {
					expect[*packet.Ack](script)
				}
				r.logs.await(t, `publishers do not wait for it" client=slow`)
				for range 200 { // and they do not begin to wait again
					script.publishAcked(message("a", "", 1, 1))
				}
			})
		})
	}
}

func TestSubscriberAtMinRateLosesNothing(t *testing.T) {
	t.Parallel()
	const rate, seconds = 20, 25
	// A second loop could keep the time of its turn while the test lets whole seconds pass.
	r := startPacing(t, Options{Loops: 1, Queue: QueueOptions{MaxMessages: 100, MinRate: rate}})
	sub := r.subscriber("sub", "a", 1, 0)
	r.client("script").flood("a", 1, 0, 1000, 0)
	r.awaitBrake(pace.HoldInputFrom)
	for second := range seconds {
		r.pacing.reviewing.Lock()         // a review must not see the new time without the messages of that second
		r.testNow.Add(int64(time.Second)) // first, or the subscriber would use up the second that is allowed for jitter
		sub.takeNumbered(second*rate, (second+1)*rate)
		wait.Until(t, "the broker has the acknowledgements", func() bool { return r.sentTo("sub") == (second+1)*rate+5 })
		r.pacing.reviewing.Unlock()
		r.reviewQueues()
		r.trimSlowClients(0) // records the subscriber's progress, as the broker does several times a second
	}
	sub.takeNumbered(seconds*rate, 1000)
	r.logs.await(t, `publishers wait for a subscriber" client=sub`)
}

func (r *running) sentTo(id string) int {
	s := r.registry.lookup(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	return int(s.messages)
}

func TestPacingIsOffByDefault(t *testing.T) {
	r := startStill(t, Options{Queue: QueueOptions{MaxMessages: 10}})
	r.subscriber("stopped", "a", 1, 0)
	p := r.client("script")
	for range 30 {
		p.publishAcked(message("a", "x", 1, 1))
	}
	if got := r.lost(); got != 15 {
		t.Errorf("%d messages are lost, want 15", got)
	}
}

func TestPublisherWaitsOnlyForItsSubscribers(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 10}, Authorizer: new(ownTopics)})
	stopped, _ := r.connect(packet.Connect{ClientID: "stopped", Username: "a", HasUsername: true, ReceiveMax: 1})
	stopped.subscribe("#", 1)
	r.client("script").flood("a", 1, 0, 100, 0)
	r.awaitBrake(pace.HoldInputFrom)
	other := r.client("other")
	for range 100 {
		other.publishAcked(message("forbidden", "x", 1, 1))
	}
}

// talk sends n numbered messages at once, with MQTT 3.1.1 and so without a window. Its acknowledgements of the n
// messages that it gets come behind them.
func (p *peer) talk(topic string, n int) {
	var all []byte
	for i := range n {
		all = message(topic, strconv.Itoa(i), 1, uint16(i+1)).Append(all, p.v)
	}
	p.raw(all)
	for got, acked := 0, 0; got < n || acked < n; {
		m, isMessage := p.next().(*packet.Publish)
		if !isMessage {
			acked++
			continue
		}
		if string(m.Payload()) != strconv.Itoa(got) {
			p.t.Fatalf("got message %s, want %d", m.Payload(), got)
		}
		got++
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
	}
}

func TestClientsThatFloodEachOtherLoseNothing(t *testing.T) {
	for name, topics := range map[string]map[string]string{"two": {"a": "b", "b": "a"}, "itself": {"a": "a"}} {
		t.Run(name, func(t *testing.T) {
			each(t, func(t *testing.T, io string) {
				r := startPacing(t, Options{IO: io, MaxInflight: 10, Queue: QueueOptions{MaxMessages: 100}})
				clients := map[string]*peer{}
				for id := range topics {
					clients[id], _ = r.connect(packet.Connect{ClientID: id, Version: packet.V311, CleanStart: true})
					clients[id].subscribe(id, 1)
				}
				var wg sync.WaitGroup
				for id, p := range clients {
					wg.Go(func() { p.talk(topics[id], 1000) })
				}
				wg.Wait()
				if n := r.pacing.parked.Load(); n != 0 {
					t.Errorf("%d bytes are still parked", n)
				}
			})
		})
	}
}

// Each client acknowledges a message only when its own answer is acknowledged. Both queues are above the first mark.
func TestClientsThatAnswerEachOtherDoNotBlock(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 100}})
	other := map[string]string{"a": "b", "b": "a"}
	clients := map[string]*peer{}
	for id := range other {
		clients[id], _ = r.connect(packet.Connect{ClientID: id, ReceiveMax: 1})
		clients[id].subscribe(id, 1)
		script := r.client("script for " + id)
		script.flood(id, 1, 0, 55, 0)
		wait.Until(t, "a backlog", func() bool { return r.registry.lookup(id).queueSize().Messages == 55 })
	}
	var wg sync.WaitGroup
	for id, p := range clients {
		wg.Go(func() {
			for range 55 {
				m := expect[*packet.Publish](p)
				p.publishAcked(message(other[id], "answer", 1, 1))
				p.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
		})
	}
	wg.Wait()
	if r.lost() > 0 {
		t.Errorf("%d messages are lost", r.lost())
	}
}

func TestParkedMessagesEndWithTheirConnection(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 20}})
	script := r.subscriber("script", "a", 1, 0)
	r.subscriber("stopped", "a", 1, 0)
	var all []packet.Packet
	for i := range 40 {
		all = append(all, message("a", "", 1, uint16(i+1)))
	}
	script.send(append(all, message("a", "", 0, 0))...)
	script.untilPing()
	if r.pacing.parked.Load() == 0 {
		t.Fatal("no message is parked")
	}
	script.c.Close()
	wait.Until(t, "the QoS 0 message counts as lost", func() bool { return r.stats.drops[DropOverload].Load() == 1 })
	wait.Until(t, "the publisher is forgotten", func() bool { return r.pacing.parked.Load() == 0 && r.pacing.waiting.Load() == 0 })
}

func TestProgramWaitsForSubscriber(t *testing.T) {
	r := startPacing(t, Options{Queue: QueueOptions{MaxMessages: 100}})
	sub := r.subscriber("sub", "a", 1, 0)
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 400 && err == nil; i++ {
			err = r.Publish(t.Context(), Message{Topic: "a", Payload: []byte(strconv.Itoa(i)), QoS: 1})
		}
		done <- err
	}()
	r.awaitBrake(pace.HoldAcksFrom)
	sub.takeNumbered(0, 400)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestBurstWaitsForInProcessSubscriber(t *testing.T) {
	for name, x := range map[string]struct{ queue, n int }{"default": {0, 2 * DefaultQueueMessages}, "short": {3, 100}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startPacing(t, Options{})
			got := make(chan string)
			_, err := r.Subscribe("a", SubscribeOptions{Queue: x.queue}, func(m *Message) {
				select {
				case got <- string(m.Payload):
				case <-t.Context().Done():
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			script, _ := r.connect(packet.Connect{ClientID: "script", Version: packet.V311, CleanStart: true})
			script.flood("a", 1, 0, x.n, 0)
			r.awaitBrake(pace.HoldAcksFrom)
			for i := range x.n {
				if payload := <-got; payload != strconv.Itoa(i) {
					t.Fatalf("got message %s, want %d", payload, i)
				}
			}
		})
	}
}

func TestPublisherWaitsNeitherForQoS0NorForAbsentClient(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Queue = QueueOptions{MaxMessages: 100, MinRate: 50}
		x.o.MaxOutboundBytes = 1 << 10
		x.start()
		x.connect(1, packet.Connect{ClientID: "tablet"}).subscribe("a", 0)
		worker := x.reader("worker", "a", 3600)
		x.burst("a", 0, 30)
		x.drop(worker)
		began := time.Now()
		x.burst("a", 30, 500)
		if waited := time.Since(began); waited > time.Second || x.lost() == 0 {
			t.Errorf("the publisher has waited for %v, and %d messages are lost", waited, x.lost())
		}
	})
}

// A script that connects for each value would overtake its own waiting messages.
func TestSingleMessagesWithQoS0DoNotWait(t *testing.T) {
	r := startPacing(t, Options{})
	if _, err := r.Subscribe("a", SubscribeOptions{Queue: 3}, func(*Message) { <-t.Context().Done() }); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		script := r.client("script" + strconv.Itoa(i))
		script.send(message("a", "value", 0, 0))
		script.quiet()
	}
}
