package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// requestWithin sends a request in the background, and returns its error.
func requestWithin(t *testing.T, c *client.Client, timeout time.Duration, m client.Message) <-chan error {
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := c.Request(ctx, &m)
		result <- err
	}()
	return result
}

func wantTimeout(t *testing.T, err error, isUnsent bool) {
	t.Helper()
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrNotSent) != isUnsent {
		t.Errorf("got %v, want a timeout for which ErrNotSent is %t", err, isUnsent)
	}
}

// wantNothingBeforeMarker publishes a message, and checks that the server gets no other one first.
func wantNothingBeforeMarker(t *testing.T, c *client.Client, p *peer) {
	t.Helper()
	if err := c.PublishAsync(t.Context(), &client.Message{Topic: "marker", QoS: 1}, nil); err != nil {
		t.Fatal(err)
	}
	for {
		x := p.next()
		if x == nil {
			t.Fatal("the connection has ended")
		}
		if m, ok := x.(*packet.Publish); ok {
			if string(m.Topic()) != "marker" {
				t.Errorf("got %s, want only the marker", m)
			}
			return
		}
	}
}

func TestRequestExpiresWithItsDeadline(t *testing.T) {
	for _, x := range []struct {
		timeout   time.Duration
		own, want uint32
	}{
		{5 * time.Second, 0, 4}, {4999 * time.Millisecond, 0, 4}, {2500 * time.Millisecond, 0, 2},
		{time.Second, 0, 2}, {time.Second, 60, 60},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
			defer c.Close()
			result := requestWithin(t, c, x.timeout, client.Message{Topic: "ask", QoS: 1, Expiry: x.own, HasExpiry: x.own > 0})
			grantSubscribe(p)
			if got, _ := expect[*packet.Publish](p).Expiry(); got != x.want {
				t.Errorf("%+v: got the expiry interval %d", x, got)
			}
			wantTimeout(t, <-result, false)
		})
	}
}

func TestRetainedRequestDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
		defer c.Close()
		result := requestWithin(t, c, time.Second, client.Message{Topic: "setpoint", QoS: 1, Retain: true})
		grantSubscribe(p)
		if got, expires := expect[*packet.Publish](p).Expiry(); expires {
			t.Errorf("got the expiry interval %d", got)
		}
		wantTimeout(t, <-result, false)
	})
}

func TestUnsentRequestIsWithdrawn(t *testing.T) {
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		synctest.Test(t, func(t *testing.T) {
			s := &memory{}
			o := client.Options{Version: v, ClientID: "c", SessionExpiry: time.Hour, Store: s, MaxInflight: 1}
			_, c, p := connectToFake(t, o, packet.Connack{})
			defer c.Close()
			if err := c.PublishAsync(t.Context(), &client.Message{Topic: "first", QoS: 1}, nil); err != nil {
				t.Fatal(err)
			}
			first := expect[*packet.Publish](p)
			result := requestWithin(t, c, time.Second, client.Message{Topic: "ask", QoS: 2, Expiry: 60, HasExpiry: true})
			grantSubscribe(p)
			wantTimeout(t, <-result, true)
			if len(s.s.Out) != 1 {
				t.Errorf("%v: the store has %d messages, want only the first", v, len(s.s.Out))
			}
			expect[*packet.Unsubscribe](p)
			p.send(&packet.Ack{Kind: packet.PUBACK, ID: first.ID})
			wantNothingBeforeMarker(t, c, p)
		})
	}
}

func TestRequestAcrossAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, p := connectToFake(t, client.Options{ConnectTimeout: time.Hour}, packet.Connack{})
		defer c.Close()
		m := client.Message{Topic: "ask", QoS: 1, Expiry: 60, HasExpiry: true}
		wantTimeout(t, <-requestWithin(t, c, 0, m), true)
		result := requestWithin(t, c, time.Second, m)
		grantSubscribe(p)
		expect[*packet.Publish](p)
		p.c.Close()
		wantTimeout(t, <-result, false)
		wantTimeout(t, <-requestWithin(t, c, time.Second, m), true)
		p, _ = f.accept(packet.Connack{}) // a new session need not get the first request again
		wantNothingBeforeMarker(t, c, p)
	})
}

// fleetACL has the roles of docs/start/fleet.md.
type fleetACL struct{}

func (fleetACL) Epoch() uint32 { return 0 }

func (fleetACL) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	publishes, reads := "sensors/"+q.Client.Username+"/", "commands/"+q.Client.Username+"/"
	if q.Client.Username == "backend" {
		publishes, reads = "commands/", "sensors/"
	}
	if (q.Action == broker.Publish && strings.HasPrefix(q.Topic, publishes)) ||
		(q.Action != broker.Publish && strings.HasPrefix(q.Topic, reads)) {
		return broker.Allow
	}
	return broker.Deny
}

func filtersOf(b *broker.Broker, clientID string) (all []string) {
	_ = b.SubscriptionsOf(clientID, func(s broker.SubscriptionInfo) bool {
		all = append(all, s.Filter)
		return true
	})
	return all
}

func echoRequest(m *client.Received) *client.Message {
	return &client.Message{Payload: m.Payload, QoS: 1}
}

// TestResponseTopic lets two backends share a response topic, with and without a subscription of their own.
func TestResponseTopic(t *testing.T) {
	const to = "sensors/s1/response"
	for _, own := range []string{"", "sensors/#", to} {
		b, url := serve(t, broker.Options{Authorizer: fleetACL{}})
		device := connect(t, url, client.Options{Username: "s1"})
		if err := device.Respond(ctx(t), client.Filter("commands/s1/#", 1), echoRequest); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for _, id := range []string{"one", "two"} {
			c := connect(t, url, client.Options{ClientID: id, Username: "backend", SessionExpiry: time.Hour})
			if _, err := c.Request(ctx(t), &client.Message{Topic: "commands/s1/get"}); !errors.Is(err, client.ErrNotSent) {
				t.Errorf("got %v, want the default response topic to be denied", err)
			}
			if own != "" {
				subscribe(t, c, func(*client.Received) {}, client.Filter(own, 1))
			}
			for i := range 3 {
				all.Go(func() {
					for j := range 20 {
						want := fmt.Sprint(id, i, j)
						m := &client.Message{Topic: "commands/s1/get", ResponseTopic: to, Payload: []byte(want), QoS: 1}
						a, err := c.Request(ctx(t), m)
						if err != nil || string(a.Payload) != want || a.Topic != to {
							t.Errorf("with the filter %q: got %v and %v, want %s", own, a, err, want)
							return
						}
					}
				})
			}
		}
		all.Wait()
		wait.Until(t, "only the filter "+own, func() bool { return strings.Join(filtersOf(b, "one"), " ") == own })
	}
}

func TestRequestLeavesNoSubscription(t *testing.T) {
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		b, url := serve(t, broker.Options{})
		if err := connect(t, url, client.Options{Version: v}).Respond(ctx(t), client.Filter("ask", 1), echoRequest); err != nil {
			t.Fatal(err)
		}
		topics := map[string]bool{}
		for _, isResumed := range []bool{false, true} {
			c := connect(t, url, client.Options{Version: v, ClientID: "c", SessionExpiry: time.Hour})
			a, err := c.Request(ctx(t), &client.Message{Topic: "ask", QoS: 1})
			if err != nil {
				t.Fatal(err)
			}
			topics[a.Topic] = true
			if !isResumed {
				wantTimeout(t, <-requestWithin(t, c, 0, client.Message{Topic: "ask", ResponseTopic: "late"}), true)
			}
			c.Close()
			if !isResumed || v == packet.V5 { // only then does the client know that the subscription is its own
				wait.Until(t, "no subscription", func() bool { return len(filtersOf(b, "c")) == 0 })
			}
		}
		if len(topics) != 1 { // or each crash during a request would leave another subscription
			t.Errorf("%v: got the response topics %v, want the same for each run", v, topics)
		}
	}
}

func TestRequestKeepsTheSubscriptionOfAResumedSession(t *testing.T) {
	b, url := serve(t, broker.Options{})
	if err := connect(t, url, client.Options{}).Respond(ctx(t), client.Filter("ask", 1), echoRequest); err != nil {
		t.Fatal(err)
	}
	o := client.Options{ClientID: "recorder", SessionExpiry: time.Hour}
	c := connect(t, url, o)
	if _, err := c.Subscribe(ctx(t), func(*client.Received) {}, client.Filter("state", 1)); err != nil {
		t.Fatal(err)
	}
	c.Close()
	var hasReading atomic.Bool
	o.OnMessage = func(m *client.Received) { hasReading.Store(string(m.Payload) == "reading") }
	c = connect(t, url, o)
	if _, err := c.Request(ctx(t), &client.Message{Topic: "ask", ResponseTopic: "state", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	if err := b.Publish(ctx(t), broker.Message{Topic: "state", Payload: []byte("reading"), QoS: 1}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the reading", hasReading.Load)
}

func TestOwnCorrelation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
		defer c.Close()
		m := client.Message{Topic: "ask", Correlation: []byte("order-7")}
		result := requestWithin(t, c, time.Minute, m)
		grantSubscribe(p)
		request := expect[*packet.Publish](p).Message()
		if err := <-requestWithin(t, c, time.Minute, m); !errors.Is(err, client.ErrNotSent) {
			t.Errorf("got %v, want a second request with that correlation to be refused", err)
		}
		p.sendMessage(client.Message{Topic: request.ResponseTopic, Correlation: m.Correlation}, packet.PublishOpts{})
		if err := <-result; err != nil || string(request.Correlation) != "order-7" {
			t.Errorf("got %v and the correlation %q", err, request.Correlation)
		}
	})
}

func TestSubscribeBehindUnsubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
		defer c.Close()
		h, got := inbox()
		go c.Unsubscribe(t.Context(), "a")
		u := expect[*packet.Unsubscribe](p)
		go c.Subscribe(t.Context(), h, client.Filter("a", 0))
		s := expect[*packet.Subscribe](p)
		p.send(&packet.Unsuback{ID: u.ID, Codes: []packet.Reason{0}})
		p.send(&packet.Suback{ID: s.ID, Codes: []packet.Reason{0}})
		p.sendMessage(client.Message{Topic: "a"}, packet.PublishOpts{})
		next(t, got)
	})
}

func TestResentMessagesReportTheirResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		o := client.Options{ClientID: "c", SessionExpiry: time.Hour, Store: &memory{}}
		o.OnResent = func(m *client.Message, r client.Receipt, err error) {
			got = append(got, fmt.Sprintf("%s/%s/%d %#x %t", m.Topic, m.Payload, m.QoS, byte(r.Code), err == nil))
		}
		_, c, p := connectToFake(t, o, packet.Connack{})
		for i, q := range []packet.QoS{2, 1, 1, 1} {
			m := &client.Message{Topic: fmt.Sprint("t", i), Payload: []byte("x"), QoS: q}
			if err := c.PublishAsync(t.Context(), m, nil); err != nil {
				t.Fatal(err)
			}
			expect[*packet.Publish](p)
		}
		p.send(&packet.Ack{Kind: packet.PUBREC, ID: 1})
		expect[*packet.Ack](p)
		c.Close()

		_, c, p = connectToFake(t, o, packet.Connack{SessionPresent: true})
		for range 4 {
			p.next()
		}
		p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: 1})
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: 2, Code: packet.NoMatchingSubscribers})
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: 3, Code: packet.NotAuthorized})
		synctest.Wait()
		c.Close()

		_, c, p = connectToFake(t, o, packet.Connack{SessionPresent: true})
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: expect[*packet.Publish](p).ID})
		synctest.Wait()
		c.Close()
		if want := "[//2 0x0 true t1/x/1 0x10 true t2/x/1 0x87 false t3/x/1 0x0 true]"; fmt.Sprint(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
