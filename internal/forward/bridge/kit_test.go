package bridge

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var quiet = slog.New(slog.DiscardHandler)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a broker at one end of the line.
type site struct {
	*broker.Broker
	t    *testing.T
	url  string
	node string
}

func newSite(t *testing.T, o broker.Options) site {
	o.MaxReconnects = -1
	b, url := inprocess.Start(t, o, broker.Listener{URL: "tcp://127.0.0.1:0"})
	return site{b, t, url, ""}
}

func (s site) behind(plan fault.Plan) string {
	proxy, err := fault.Listen(s.url, plan)
	check(s.t, err)
	s.t.Cleanup(func() { proxy.Close() })
	return proxy.URL()
}

func (s site) environment() Environment {
	return Environment{
		Broker: s.Broker, MaxPacket: 16 << 20, Host: "here", Credentials: func() ([]byte, *tls.Config, error) { return nil, nil, nil },
	}
}

// apply starts forwards until the test ends.
func (s site) apply(specs ...forward.Spec) (*forward.Set, error) {
	set := forward.NewSet(s.t.Context(), forward.Options{Broker: s.Broker, Logger: quiet, Node: s.node})
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("%+v", set.Statuses())
		}
		set.Close()
	})
	return set, set.Apply(specs)
}

// retire starts the site without forwards.
func (s site) retire() {
	set, err := s.apply()
	check(s.t, err)
	set.Close()
}

// opened is a bridge that collects messages, and does not connect yet.
type opened struct {
	*Link
	site site
	set  *forward.Set // while it runs
}

func (s site) prepare(l *Link) *opened {
	l.pause = 200 * time.Microsecond
	spec := l.Spec()
	spec.Work = func(ctx context.Context, _ *forward.Queue) error { <-ctx.Done(); return nil }
	set, err := s.apply(spec)
	check(s.t, err)
	set.Close()
	return &opened{Link: l, site: s}
}

// open makes the site a leaf. Without filters in o, up/# goes out and down/# comes in.
func (s site) open(o Leaf, join ...string) *opened {
	if len(o.Out)+len(o.In) == 0 {
		o.Out = []string{"up/#"}
		o.In = []string{"down/#"}
	}
	o.Join = join
	o.Name = "oslo"
	o.KeepAlive = cmp.Or(o.KeepAlive, wait.Patience)
	return s.prepare(o.Link(s.environment()))
}

// start lets a bridge connect, with short pauses.
func (l *opened) start() (stop func()) {
	spec := l.Spec()
	spec.Work = func(ctx context.Context, q *forward.Queue) error {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			q.Down(l.work(ctx, q))
		}
		return nil
	}
	set, err := l.site.apply(spec)
	check(l.site.t, err)
	l.set = set
	return set.Close
}

// run returns when the line has come up.
func run(t *testing.T, l *opened) (stop func()) {
	t.Helper()
	before := l.Status().Connects
	stop = l.start()
	wait.Until(t, "the line is up", func() bool { return l.Status().Connects > before })
	return stop
}

func (s site) publish(name string, q packet.QoS, payload string) {
	s.t.Helper()
	check(s.t, s.Publish(s.t.Context(), packet.Message{Topic: name, QoS: q, Payload: []byte(payload)}))
}

func (s site) retain(name string, q packet.QoS, payload string) {
	s.t.Helper()
	check(s.t, s.Publish(s.t.Context(), packet.Message{Topic: name, QoS: q, Payload: []byte(payload), Retain: true}))
}

func (s site) publishNumbers(name string, q packet.QoS, from, to int) {
	for i := from; i < to; i++ {
		s.publish(name, q, strconv.Itoa(i))
	}
}

func (s site) awaitAbsence(id string) {
	wait.Until(s.t, id+" is absent", func() bool { x, _ := s.Session(id); return !x.Connected })
}

func (s site) endSession(id string) {
	wait.Until(s.t, "the session ends", func() bool { return s.EndSession(id) == nil })
}

type inbox struct {
	t        *testing.T
	messages chan *packet.Message
}

func (s site) watch(filter string) inbox {
	in := inbox{s.t, make(chan *packet.Message, 1<<14)}
	_, err := s.Subscribe(filter, broker.SubscribeOptions{Queue: 1 << 14, NoRetained: true}, func(m *packet.Message) { in.messages <- m })
	check(s.t, err)
	return in
}

// subscribe is like watch, with a durable session.
func (s site) subscribe(filter string) (inbox, *client.Client) {
	in := inbox{s.t, make(chan *packet.Message, 1<<14)}
	c, err := client.Dial(s.t.Context(), s.url, client.Options{ClientID: "reader", SessionExpiry: time.Hour})
	check(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	_, err = c.Subscribe(s.t.Context(), func(m *client.Received) { in.messages <- &m.Message }, client.Filter(filter, 2))
	check(s.t, err)
	return in, c
}

func (in inbox) next() *packet.Message {
	in.t.Helper()
	select {
	case m := <-in.messages:
		return m
	case <-time.After(wait.Patience):
		in.t.Fatal("no message")
		return nil
	}
}

func (in inbox) expect(payloads ...string) (last *packet.Message) {
	in.t.Helper()
	for _, want := range payloads {
		if last = in.next(); string(last.Payload) != want {
			in.t.Fatalf("got %.40q to %s, want %.40q", last.Payload, last.Topic, want)
		}
	}
	return last
}

// expectNumbers expects the numbers below n in order. Those with QoS 1 may come again.
func (in inbox) expectNumbers(n int) {
	in.t.Helper()
	for want := 0; want < n; {
		m := in.next()
		if got, _ := strconv.Atoi(string(m.Payload)); got == want {
			want++
		} else if got > want || m.QoS == 2 {
			in.t.Fatalf("got %d to %s, want %d", got, m.Topic, want)
		}
	}
}
