package client_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

var versions = []packet.Version{packet.V311, packet.V5}

func TestRoundTrip(t *testing.T) {
	_, url := serve(t, broker.Options{})
	for _, v := range versions {
		for q := packet.QoS(0); q <= 2; q++ {
			t.Run(fmt.Sprint(v, q), func(t *testing.T) {
				c := connect(t, url, client.Options{Version: v})
				h, got := inbox()
				codes, err := c.Subscribe(ctx(t), h, client.Filter("a/+", q))
				if err != nil || len(codes) != 1 || codes[0] != packet.Reason(q) {
					t.Fatalf("%v, %v", codes, err)
				}
				for i := range 100 {
					if r := publish(t, c, "a/b", fmt.Sprint(i), q); r.Code.Failed() || (r.PacketID == 0) != (q == 0) {
						t.Fatalf("got receipt %+v at QoS %d, want success, with a packet identifier only above QoS 0", r, q)
					}
				}
				for i := range 100 {
					if m := next(t, got); string(m.Payload) != fmt.Sprint(i) || m.Topic != "a/b" || m.QoS != q || m.Dup || m.At.IsZero() {
						t.Fatalf("got %+v, want payload %d on a/b at QoS %d, with a time and without DUP", m, i, q)
					}
				}
				if err := c.Unsubscribe(ctx(t), "a/+"); err != nil {
					t.Fatal(err)
				}
				publish(t, c, "a/b", "late", q)
				if err := c.Disconnect(ctx(t)); err != nil {
					t.Fatal(err)
				}
				none(t, got)
				if s := c.Stats(); s.Unhandled != 0 || s.Inflight != 0 || s.Unwanted != 0 || s.Arrived != 100 || s.Sent != 101 {
					t.Errorf("got %+v, want 100 arrived, 101 sent, and none unhandled, in flight or unwanted", s)
				}
			})
		}
	}
}

func TestAsyncOrder(t *testing.T) {
	_, url := serve(t, broker.Options{Queue: broker.QueueOptions{MaxMessages: 1 << 20}})
	for q := packet.QoS(0); q <= 2; q++ {
		c := connect(t, url, client.Options{})
		h, got := inbox()
		subscribe(t, c, h, client.Filter("x", 2))
		const n = 5000
		acked := make(chan error, n)
		for i := range n {
			m := client.Message{Topic: "x", Payload: []byte(fmt.Sprint(i)), QoS: q}
			if err := c.PublishAsync(ctx(t), &m, func(_ client.Receipt, err error) { acked <- err }); err != nil {
				t.Fatal(err)
			}
		}
		for i := range n {
			if m := next(t, got); string(m.Payload) != fmt.Sprint(i) {
				t.Fatalf("QoS %d: %s, want %d", q, m.Payload, i)
			}
		}
		for range n {
			if err := <-acked; err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestReconnect checks that messages in flight and subscriptions survive a broken connection, whether or not the server
// has kept the session.
func TestReconnect(t *testing.T) {
	for _, v := range versions {
		for _, expiry := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprint(v, expiry), func(t *testing.T) {
				b, url := serve(t, broker.Options{})
				states := make(chan client.StateEvent, 1000)
				back := make(chan bool, 1000)
				c := connect(t, url, client.Options{
					Version: v, ClientID: "dev", SessionExpiry: expiry, OnState: func(e client.StateEvent) {
						states <- e
						if e.State == client.Connected {
							back <- true
						}
					},
				})
				h, got := inbox()
				subscribe(t, c, h, client.Filter("r", 1))
				for i := range 5 {
					<-back
					for !b.Disconnect("dev", packet.AdministrativeAction) {
					}
					publish(t, c, "r", fmt.Sprint(i), 1)
					m := next(t, got)
					for m.Dup && string(m.Payload) == fmt.Sprint(i-1) { // its PUBACK was lost
						m = next(t, got)
					}
					if string(m.Payload) != fmt.Sprint(i) {
						t.Fatalf("%s, want %d", m.Payload, i)
					}
				}
				<-back
				c.Close()
				var lost *client.ReasonError
				connects := 0
				waits := 0
				for len(states) > 0 {
					e := <-states
					switch e.State {
					case client.Connected:
						if e.SessionPresent != (connects > 0 && expiry > 0) {
							t.Errorf("connection %d: session present is %t", connects, e.SessionPresent)
						}
						connects++
					case client.Waiting:
						if v == packet.V5 && !errors.As(e.Err, &lost) {
							t.Errorf("why: %v", e.Err)
						}
						waits++
					}
				}
				if connects != 6 || waits != connects-1 {
					t.Errorf("%d connects, %d waits", connects, waits)
				}
			})
		}
	}
}

func TestRequests(t *testing.T) {
	_, url := serve(t, broker.Options{})
	for _, v := range versions {
		t.Run(v.String(), func(t *testing.T) {
			dev := connect(t, url, client.Options{Version: v})
			err := dev.Respond(ctx(t), client.Filter("heater/+", 1), func(m *client.Received) *client.Message {
				return &client.Message{Payload: append([]byte("re "), m.Payload...), QoS: 1}
			})
			if err != nil {
				t.Fatal(err)
			}
			c := connect(t, url, client.Options{Version: v})
			for i := range 20 {
				a, err := c.Request(ctx(t), &client.Message{Topic: "heater/7", Payload: []byte(fmt.Sprint(i)), QoS: 1})
				if err != nil || string(a.Payload) != fmt.Sprint("re ", i) {
					t.Fatalf("%v, %v", a, err)
				}
			}
		})
	}
	c := connect(t, url, client.Options{})
	for _, q := range []packet.QoS{1, 2} {
		var r *client.ReasonError
		if _, err := c.Request(ctx(t), &client.Message{Topic: "nobody", QoS: q}); !errors.As(err, &r) ||
			r.Code != packet.NoMatchingSubscribers {
			t.Errorf("nobody answers at %s: %v", q, err)
		}
	}
}

// TestResponseIsNotLent checks that the next message does not overwrite the result of Request.
func TestResponseIsNotLent(t *testing.T) {
	_, url := serve(t, broker.Options{})
	for _, v := range versions {
		name := v.String()
		echo := func(m *client.Received) *client.Message { return &client.Message{Payload: m.Payload} }
		if err := connect(t, url, client.Options{Version: v}).Respond(ctx(t), client.Filter(name, 0), echo); err != nil {
			t.Fatal(err)
		}
		c := connect(t, url, client.Options{Version: v, Inline: true, Lend: true})
		request := func(payload string) *client.Received {
			a, err := c.Request(ctx(t), &client.Message{Topic: name, Payload: []byte(payload)})
			if err != nil {
				t.Fatal(err)
			}
			return a
		}
		if a, b := request("one"), request("two"); string(a.Payload) != "one" || string(b.Payload) != "two" {
			t.Errorf("%s: the responses are %q and %q", v, a.Payload, b.Payload)
		}
	}
}

// TestVersion31 checks that MQTT 3.1 works like the other versions, with an identifier that every server accepts.
func TestVersion31(t *testing.T) {
	_, url := serve(t, broker.Options{})
	c := connect(t, url, client.Options{Version: packet.V31})
	s, _ := c.Session()
	if s.Version != packet.V31 || s.ClientID == "" || len(s.ClientID) > 23 {
		t.Errorf("version %s, client %q", s.Version, s.ClientID)
	}
	h, got := inbox()
	subscribe(t, c, h, client.Filter("a", 2))
	publish(t, c, "a", "x", 2)
	if m := next(t, got); string(m.Payload) != "x" || m.QoS != 2 {
		t.Errorf("%q at QoS %d", m.Payload, m.QoS)
	}
}

// TestSubscriptionIdentifier checks that the caller's identifier is sent, that the client does not assign it again, and
// that messages reach their handlers.
func TestSubscriptionIdentifier(t *testing.T) {
	_, url := serve(t, broker.Options{})
	c := connect(t, url, client.Options{Version: packet.V5})
	chosen, fromChosen := inbox()
	other, fromOther := inbox()
	subscribe(t, c, chosen, client.Subscription{Filter: "a", ID: 1})
	subscribe(t, c, other, client.Filter("b", 0))
	subscribe(t, c, chosen, client.Subscription{Filter: "a", ID: 1}) // once more
	publish(t, c, "a", "x", 1)
	publish(t, c, "b", "x", 1)
	if m := next(t, fromChosen); m.Topic != "a" || !slices.Equal(m.SubscriptionIDs, []uint32{1}) {
		t.Errorf("got topic %s with identifiers %d, want a with [1]", m.Topic, m.SubscriptionIDs)
	}
	if m := next(t, fromOther); m.Topic != "b" || slices.Contains(m.SubscriptionIDs, 1) {
		t.Errorf("got topic %s with identifiers %d, want b without identifier 1", m.Topic, m.SubscriptionIDs)
	}
	for _, subs := range [][]client.Subscription{
		{{Filter: "c", ID: 1}}, {{Filter: "c", ID: 1 << 28}}, {{Filter: "c", ID: 7}, {Filter: "d", ID: 8}},
	} {
		if _, err := c.Subscribe(ctx(t), chosen, subs...); err == nil {
			t.Errorf("%+v was accepted", subs)
		}
	}
}
