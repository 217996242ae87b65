package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// grantSubscribe answers the next SUBSCRIBE, and returns its identifiers.
func grantSubscribe(p *peer) *packet.Subscribe {
	p.t.Helper()
	s := expect[*packet.Subscribe](p)
	a := packet.Suback{ID: s.ID}
	for _, f := range s.Filters {
		a.Codes = append(a.Codes, packet.Reason(f.Options.QoS()))
	}
	p.send(&a)
	return s
}

// TestRoute checks that a message goes once to the handler of each of its Subscription Identifiers. Without an
// identifier it goes to the handlers of all matching filters.
func TestRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log string
		name := func(s string) client.Handler { return func(m *client.Received) { log += s + " " } }
		_, c, p := connectToFake(t, client.Options{OnMessage: name("other")}, packet.Connack{})
		ids := map[string]uint32{}
		for s, fs := range map[string][]client.Subscription{
			"A": {client.Filter("a/+", 1), client.Filter("b/#", 0)}, "S": {client.Filter("$share/g/a/+", 2)},
			"X": {client.Filter("a/x", 0)},
		} {
			go c.Subscribe(t.Context(), name(s), fs...)
			ids[s] = grantSubscribe(p).SubID
			synctest.Wait()
		}
		for _, x := range []struct {
			topic string
			ids   []uint32
			want  []string
		}{
			{"a/x", []uint32{ids["A"]}, []string{"A "}},
			{"a/x", []uint32{ids["A"], ids["X"], ids["A"]}, []string{"A X ", "X A "}},
			{"a/y", []uint32{ids["S"]}, []string{"S "}},
			{"b", []uint32{ids["A"]}, []string{"A "}},
			{"c", []uint32{ids["A"]}, []string{"other "}}, // an identifier of an earlier program
			{"a/x", []uint32{99}, []string{"A S X ", "A X S ", "S A X ", "S X A ", "X A S ", "X S A "}},
			{"a/y", nil, []string{"A S ", "S A "}},
			{"z", nil, []string{"other "}},
		} {
			log = ""
			p.sendMessage(client.Message{Topic: x.topic}, packet.PublishOpts{SubIDs: x.ids})
			synctest.Wait()
			found := false
			for _, w := range x.want {
				found = found || w == log
			}
			if !found {
				t.Errorf("%s with %v went to %q, want %q", x.topic, x.ids, log, x.want)
			}
		}
		// Subscribing to a filter again replaces its handler.
		log = ""
		p.sendMessage(client.Message{Topic: "a/x"}, packet.PublishOpts{SubIDs: []uint32{ids["X"]}})
		synctest.Wait()
		if log != "X " {
			t.Errorf("before a new subscription: %q", log)
		}
		go c.Subscribe(t.Context(), name("N"), client.Filter("a/x", 0))
		grantSubscribe(p)
		log = ""
		p.sendMessage(client.Message{Topic: "a/x"}, packet.PublishOpts{SubIDs: []uint32{ids["X"]}})
		synctest.Wait()
		if len(log) == 0 || log == "X " {
			t.Errorf("after a new subscription: %q", log)
		}
		// A refused filter has no handler.
		done := make(chan error, 1)
		go func() {
			codes, err := c.Subscribe(t.Context(), name("R"), client.Filter("r", 1), client.Filter("q", 1))
			var s *client.SubscribeError
			if !errors.As(err, &s) || len(codes) != 2 || codes[1] != packet.NotAuthorized || s.Codes[0] != 1 || s.Reason != "no" {
				t.Errorf("%v, %v", codes, err)
			}
			done <- err
		}()
		s := expect[*packet.Subscribe](p)
		p.send(&packet.Suback{ID: s.ID, Codes: []packet.Reason{1, packet.NotAuthorized}, ReasonString: "no"})
		<-done
		log = ""
		p.sendMessage(client.Message{Topic: "q"}, packet.PublishOpts{})
		p.sendMessage(client.Message{Topic: "r"}, packet.PublishOpts{})
		synctest.Wait()
		if log != "other R " {
			t.Errorf("got handler calls %q, want %q", log, "other R ")
		}
		c.Close()
	})
}

// TestSubscribeAgain checks that the client repeats all subscriptions if the server has lost the session, and otherwise
// only the unanswered ones.
func TestSubscribeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, p := connectToFake(t, client.Options{ClientID: "c", SessionExpiry: time.Hour, MinBackoff: time.Millisecond}, packet.Connack{})
		h, got := inbox()
		go c.Subscribe(t.Context(), h, client.Filter("a", 1), client.Subscription{Filter: "b", QoS: 2, NoLocal: true, RetainHandling: 2})
		first := grantSubscribe(p)
		synctest.Wait()
		done := make(chan error, 1)
		go func() { _, err := c.Subscribe(t.Context(), h, client.Filter("c", 0)); done <- err }()
		expect[*packet.Subscribe](p)
		p.c.Close()
		p, _ = f.accept(packet.Connack{SessionPresent: true})
		if s := expect[*packet.Subscribe](p); len(s.Filters) != 1 || s.Filters[0].Filter != "c" {
			t.Errorf("got %s, want only the filter c", s)
		}
		p.c.Close()
		p, _ = f.accept(packet.Connack{})
		filters := map[string]packet.SubOptions{}
		for range 2 {
			s := grantSubscribe(p)
			for _, f := range s.Filters {
				filters[f.Filter] = f.Options
				if (s.SubID == first.SubID) != (f.Filter != "c") {
					t.Errorf("got %s, want Subscription Identifier %d for every filter except c", s, first.SubID)
				}
			}
		}
		if len(filters) != 3 || filters["a"] != 1 || filters["b"] != 2|packet.NoLocal|2<<packet.RetainHandlingShift {
			t.Errorf("got %v, want 3 filters, including a with q1 and b with q2 no-local handling 2", filters)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		p.sendMessage(client.Message{Topic: "b"}, packet.PublishOpts{SubIDs: []uint32{first.SubID}})
		<-got
		// A request whose caller has stopped waiting is not sent.
		p.c.Close()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		synctest.Wait()
		if err := c.Unsubscribe(ctx, "a"); !errors.Is(err, context.Canceled) {
			t.Errorf("%v", err)
		}
		p, _ = f.accept(packet.Connack{SessionPresent: true})
		c.Close()
		if x := p.next(); x != nil {
			t.Errorf("got %s, want no further packet", x)
		}
	})
}

// TestBackPressure checks that the client stops reading while handlers are busy, without losing its connection. A
// handler may publish and wait for the acknowledgement.
func TestBackPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hold := make(chan bool)
		var handled atomic.Int32
		f, c, p := connectToFake(t, client.Options{
			Inbox: 4, KeepAlive: 10 * time.Second, OnMessage: func(*client.Received) { <-hold; handled.Add(1) },
		}, packet.Connack{})
		var sent atomic.Int32
		go func() {
			for range 100 {
				p.sendMessage(client.Message{Topic: "x"}, packet.PublishOpts{})
				sent.Add(1)
			}
		}()
		synctest.Wait()
		if n := sent.Load(); n < 4 || n > 8 {
			t.Errorf("%d were taken", n)
		}
		go func() { // the server goes on reading
			for {
				if p.next() == nil {
					return
				}
			}
		}()
		time.Sleep(time.Hour)
		for range 100 {
			hold <- true
		}
		synctest.Wait()
		if n := handled.Load(); n != 100 || len(f.conns) > 0 || c.State() != client.Connected {
			t.Errorf("%d handled, %d more connections, %v", n, len(f.conns), c.State())
		}
		c.Close()
	})
	_, url := serve(t, broker.Options{})
	c := connect(t, url, client.Options{Inbox: 2})
	var n atomic.Int32
	all := make(chan bool)
	subscribe(t, c, func(m *client.Received) {
		if _, err := c.Publish(ctx(t), &client.Message{Topic: "answer", QoS: 2}); err != nil {
			t.Error(err)
		}
		if n.Add(1) == 200 {
			close(all)
		}
	}, client.Filter("ask", 1))
	d := connect(t, url, client.Options{})
	for range 200 {
		publish(t, d, "ask", "", 1)
	}
	select {
	case <-all:
	case <-time.After(wait.Patience):
		t.Fatalf("only %d messages were handled in time, want all", n.Load())
	}
}

// TestCloseInHandler: a handler may close the client that calls it.
func TestCloseInHandler(t *testing.T) {
	_, url := serve(t, broker.Options{})
	for i, end := range []func(c *client.Client){
		func(c *client.Client) { c.Close() },
		func(c *client.Client) { c.Disconnect(ctx(t)) },
	} {
		c := connect(t, url, client.Options{})
		subscribe(t, c, func(*client.Received) { end(c) }, client.Filter(fmt.Sprint(i), 1))
		_ = c.PublishAsync(ctx(t), &client.Message{Topic: fmt.Sprint(i), QoS: 1}, nil)
		select {
		case <-c.Done():
		case <-time.After(wait.Patience):
			t.Fatal("it goes on")
		}
	}
}

// TestInline checks that handlers run in order on the reading goroutine, and that each message is acknowledged after
// its handler.
func TestInline(t *testing.T) {
	_, url := serve(t, broker.Options{})
	c := connect(t, url, client.Options{Inline: true})
	h, got := inbox()
	subscribe(t, c, h, client.Filter("i", 2))
	for q := range packet.QoS(3) {
		for i := range 50 {
			publish(t, c, "i", fmt.Sprint(i), q)
			if m := next(t, got); string(m.Payload) != fmt.Sprint(i) || m.QoS != q {
				t.Fatalf("got %+v, want payload %d at QoS %d", m, i, q)
			}
		}
	}
}

// TestLend checks that a handler that changes a lent message does not affect others.
func TestLend(t *testing.T) {
	if _, err := client.New(client.Options{Servers: []string{"tcp://echo"}, Lend: true}); err == nil {
		t.Error("messages are lent to handlers that run when they like")
	}
	c, e := connectEcho(t, client.Options{Inline: true, Lend: true})
	got := make(chan string, 100)
	subscribe(t, c, func(m *client.Received) {
		got <- fmt.Sprintf("%s %s %d", m.Topic, m.Payload, m.PacketID)
		_ = append(m.Payload, "this would be in the next message"...)
		m.Topic = "gone"
		m.Payload = nil
	}, client.Filter("#", 1))
	var block []byte
	for i := range 30 {
		m := client.Message{Topic: fmt.Sprint("t/", i/2), Payload: []byte(fmt.Sprint("p", i)), QoS: packet.QoS(i % 2)}
		block = packet.AppendMessage(block, &m, packet.V5, packet.PublishOpts{QoS: m.QoS, ID: uint16(i)})
	}
	for range 2 {
		e.send(block)
		for i := range 30 {
			if have, want := <-got, fmt.Sprintf("t/%d p%d %d", i/2, i, i*(i%2)); have != want {
				t.Fatalf("%q came, want %q", have, want)
			}
		}
	}
}

// TestTrace checks that each phase and the bytes of each packet are reported in order.
func TestTrace(t *testing.T) {
	_, url := serve(t, broker.Options{})
	var log []string
	last := time.Now()
	events := make(chan client.PacketEvent, 100)
	phases := make(chan client.PhaseEvent, 100)
	c := connect(t, url, client.Options{Trace: client.Trace{
		Packet: func(e client.PacketEvent) { e.Bytes = append([]byte(nil), e.Bytes...); events <- e },
		Phase:  func(e client.PhaseEvent) { phases <- e },
	}})
	publish(t, c, "x", "hello", 2)
	if err := c.Disconnect(ctx(t)); err != nil {
		t.Fatal(err)
	}
	close(events)
	for e := range events {
		p, n, err := packet.Parse(e.Bytes, 0, e.Version)
		if err != nil || n != len(e.Bytes) || e.At.Before(last) {
			t.Fatalf("%x: %v", e.Bytes, err)
		}
		last = e.At
		log = append(log, fmt.Sprint(e.Sent, p.Type()))
	}
	want := []string{"true CONNECT", "false CONNACK", "true PUBLISH", "false PUBREC", "true PUBREL", "false PUBCOMP", "true DISCONNECT"}
	if fmt.Sprint(log) != fmt.Sprint(want) {
		t.Errorf("%q, want %q", log, want)
	}
	if e := <-phases; e.Phase != client.PhaseTCP || e.Err != nil || !e.End.After(e.Begin) {
		t.Errorf("got %+v, want a successful TCP phase that ends after it begins", e)
	}
}

// TestWill checks that the server publishes the will after Close, but not after Disconnect.
func TestWill(t *testing.T) {
	_, url := serve(t, broker.Options{})
	w := connect(t, url, client.Options{})
	h, got := inbox()
	subscribe(t, w, h, client.Filter("will/#", 1))
	o := client.Options{Will: &packet.Will{Message: client.Message{Topic: "will/a", Payload: []byte("gone"), QoS: 1}}}
	if err := connect(t, url, o).Disconnect(ctx(t)); err != nil {
		t.Fatal(err)
	}
	o.Will = &packet.Will{Message: client.Message{Topic: "will/b"}}
	connect(t, url, o).Close()
	if m := next(t, got); m.Topic != "will/b" {
		t.Errorf("got topic %s, want will/b", m.Topic)
	}
	o.Will = &packet.Will{Message: client.Message{Topic: "will/c"}}
	if err := connect(t, url, o).DisconnectWith(ctx(t), &packet.Disconnect{Code: packet.DisconnectWithWillMessage}); err != nil {
		t.Fatal(err)
	}
	if m := next(t, got); m.Topic != "will/c" {
		t.Errorf("got topic %s, want will/c", m.Topic)
	}
}

// scriptedAuth is an authentication method that the test controls.
type scriptedAuth struct {
	heard []string
}

func (p *scriptedAuth) Method() string                        { return "PROOF" }
func (p *scriptedAuth) Start(context.Context) ([]byte, error) { return []byte("start"), nil }
func (p *scriptedAuth) Finish(_ context.Context, data []byte) error {
	p.heard = append(p.heard, "fin:"+string(data))
	return nil
}
func (p *scriptedAuth) Continue(_ context.Context, data []byte) ([]byte, error) {
	p.heard = append(p.heard, string(data))
	return []byte("re:" + string(data)), nil
}

func TestAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		a := &scriptedAuth{}
		c, done := dialInBackground(t, f.options(client.Options{Auth: a}))
		p := &peer{t: t, c: <-f.conns, v: packet.V5}
		if x := expect[*packet.Connect](p); x.AuthMethod != "PROOF" || string(x.AuthData) != "start" {
			t.Errorf("got %s, want method PROOF with the data start", x)
		}
		step := func(data string) {
			p.send(&packet.Auth{Code: packet.ContinueAuthentication, Method: "PROOF", Data: []byte(data)})
			if x := expect[*packet.Auth](p); string(x.Data) != "re:"+data || x.Code != packet.ContinueAuthentication ||
				x.Method != "PROOF" {
				t.Errorf("got %s, want Continue Authentication with method PROOF and the data re:%s", x, data)
			}
		}
		step("1")
		step("2")
		p.send(&packet.Connack{AuthMethod: "PROOF", AuthData: []byte("ok")})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		again := make(chan error, 1)
		go func() { again <- c.Reauthenticate(t.Context()) }()
		if x := expect[*packet.Auth](p); x.Code != packet.Reauthenticate || string(x.Data) != "start" {
			t.Errorf("got %s, want Re-authenticate with the data start", x)
		}
		step("3")
		p.send(&packet.Auth{Code: packet.Success, Method: "PROOF", Data: []byte("again")})
		if err := <-again; err != nil {
			t.Error(err)
		}
		if fmt.Sprint(a.heard) != "[1 2 fin:ok 3 fin:again]" {
			t.Errorf("the authenticator got %q, want [1 2 fin:ok 3 fin:again]", a.heard)
		}
		go func() { again <- c.Reauthenticate(t.Context()) }()
		expect[*packet.Auth](p)
		p.c.Close()
		if err := <-again; !errors.Is(err, client.ErrNotConnected) {
			t.Errorf("%v", err)
		}
		c.Close()
	})
}

// TestProtocolErrors checks that a forbidden packet from the server ends the connection, with a reason code in MQTT 5,
// and that the client reconnects.
func TestProtocolErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last error
		f, c, p := connectToFake(t,
			client.Options{MinBackoff: time.Millisecond, MaxBackoff: time.Millisecond, MaxPacket: 1000, OnState: func(e client.StateEvent) {
				if e.State == client.Waiting {
					last = e.Err
				}
			}}, packet.Connack{})
		for _, x := range []struct {
			b    []byte
			code packet.Reason
		}{
			{[]byte{0xF0, 0}, packet.ProtocolError},              // AUTH that was not asked for
			{[]byte{0x00, 0}, packet.MalformedPacket},            // no type
			{[]byte{0x90, 4, 0, 9, 0, 0}, packet.ProtocolError},  // SUBACK of nothing
			{[]byte{0xB0, 4, 0, 9, 0, 0}, packet.ProtocolError},  // UNSUBACK of nothing
			{[]byte{0xC0, 0}, packet.ProtocolError},              // PINGREQ
			{[]byte{0x20, 3, 0, 0, 0}, packet.ProtocolError},     // another CONNACK
			{[]byte{0x30, 0xFF, 0xFF, 3}, packet.PacketTooLarge}, // longer than the client accepts
			{[]byte{0x30, 5, 0, 2, '+', '/', 0}, packet.TopicNameInvalid},
			{[]byte{0x36, 6, 0, 1, 'a', 0, 1, 0}, packet.MalformedPacket}, // QoS 3
		} {
			if _, err := p.c.Write(x.b); err != nil {
				t.Fatal(err)
			}
			d := expect[*packet.Disconnect](p)
			if d.Code != x.code {
				t.Errorf("%x: %s, want %s", x.b, d, x.code)
			}
			var e *packet.Error
			p, _ = f.accept(packet.Connack{})
			if !errors.As(last, &e) || e.Code != d.Code {
				t.Errorf("%x: got %v, want a packet.Error with %v", x.b, last, d.Code)
			}
		}
		p.send(&packet.Disconnect{Code: packet.ServerMoved, ServerReference: "there:1883", ReasonString: "gone"})
		f.accept(packet.Connack{})
		var r *client.ReasonError
		if !errors.As(last, &r) || r.Server != "there:1883" || r.Reason != "gone" || r.Packet != packet.DISCONNECT {
			t.Errorf("got %v, want a ReasonError for DISCONNECT with server there:1883 and reason gone", last)
		}
		c.Close()
	})
}
