package diagnosis

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// reasonsOf returns the reasons of an answer, for a test.
func reasonsOf(d diagnose.Delivery) (all []string) {
	for _, r := range d.Reasons {
		all = append(all, r.Reason)
	}
	return all
}

func wantsReasons(t *testing.T, s *api.Server, in whyIn, gets string, want ...string) diagnose.Delivery {
	t.Helper()
	d, err := new(API).why(asAdmin(context.Background()), s, &in)
	if err != nil {
		t.Fatal(err)
	}
	if got := reasonsOf(d); d.Gets != gets || !slices.Equal(got, want) {
		t.Errorf("%s and %s: got %s %q, want %s %q\n%+v", in.Client, in.Topic, d.Gets, got, gets, want, d)
	}
	for _, r := range d.Reasons {
		if r.Text == "" || strings.Contains(r.Text, "%!") {
			t.Errorf("%s has the text %q", r.Reason, r.Text)
		}
	}
	return d
}

// deaf returns the connection of a client that subscribes, and then reads nothing.
func deaf(t *testing.T, server, id, filter string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(server, "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	b := (&packet.Connect{Version: packet.V5, ClientID: id, CleanStart: true}).Append(nil, packet.V5)
	b = (&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: filter}}}).Append(b, packet.V5)
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestWhy has an example of each reason.
func TestWhy(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Access.Explain = func(q api.AccessQuestion) api.Explanation {
		// As with "subscribe: filter": every subscription is granted, but not every message.
		return api.Explanation{Allowed: !q.Receive || q.Topic != "secret", Rule: "r:1", Before: []api.RuleMismatch{}}
	}
	publish := func(c *mqtt.Client, m packet.Message) {
		t.Helper()
		if _, err := c.Publish(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
	}
	away := func(id string, q packet.QoS, filters ...string) {
		t.Helper()
		c := w.Connect(id)
		for _, f := range filters {
			if _, err := c.Subscribe(t.Context(), func(*mqtt.Received) {}, mqtt.Subscription{Filter: f, QoS: q}); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Disconnect(t.Context()); err != nil {
			t.Fatal(err)
		}
		apitest.Eventually(t, func() bool { i, _ := w.Broker.Session(id); return !i.Connected })
	}
	pub := w.Connect("pub")
	ask := func(client, name, gets string, want ...string) diagnose.Delivery {
		t.Helper()
		return wantsReasons(t, w.Server, whyIn{Client: client, Topic: name}, gets, want...)
	}
	// await waits for a reason that the broker may record after it has answered the client.
	await := func(client, name, reason string) {
		t.Helper()
		apitest.Eventually(t, func() bool {
			d, err := new(API).why(asAdmin(t.Context()), w.Server, &whyIn{Client: client, Topic: name})
			return err == nil && slices.Contains(reasonsOf(d), reason)
		})
	}

	ask("nobody", "home/a", "no", "no session")
	w.Connect("one", "home/a", "Home/B", "secret")
	ask("one", "home/a", "unknown", "nothing published", "subscribed")
	publish(pub, packet.Message{Topic: "home/a"})
	await("one", "home/a", "delivered")
	ask("one", "home/a", "yes", "delivered", "subscribed")
	if d := ask("one", "home/b", "no", "similar topic"); !strings.Contains(d.Reasons[0].Text, "they differ in letter case") {
		t.Errorf("got %+v, want the first reason to mention letter case", d)
	}
	if d := ask("one", "secret", "no", "not permitted"); !strings.HasSuffix(d.Reasons[0].Text, ": r:1") {
		t.Errorf("the rule is missing: %+v", d)
	}
	w.Connect("only", "home/#")
	if d := ask("only", "garden/a", "no", "no subscription"); !strings.Contains(d.Reasons[0].Text, "home/#") {
		t.Errorf("got %+v, want the first reason to mention home/#", d)
	}

	// A client that is away, with a queue of ten messages.
	away("away", 1, "full", "old")
	ask("away", "full", "no", "absent")
	for range 11 {
		publish(pub, packet.Message{Topic: "full", QoS: 1})
	}
	await("away", "full", "queue full")
	if d := ask("away", "full", "no", "queue full", "absent"); d.Reasons[0].Count == 0 || d.Reasons[0].Last.IsZero() {
		t.Errorf("got %+v, want a count and a time for the full queue", d)
	}
	away("late", 1, "old")
	publish(pub, packet.Message{Topic: "old", QoS: 1, HasExpiry: true, Expiry: 1})
	expires := time.Now().Add(2 * time.Second) // the broker counts whole seconds
	away("away0", 0, "zero")
	if d := ask("away0", "zero", "no", "absent"); d.Reasons[0].Hint == "" {
		t.Errorf("got %+v, want a hint in the first reason", d)
	}

	// A client that acknowledges nothing, and accepts one message at a time of at most 100 bytes.
	hold := make(chan struct{})
	defer close(hold)
	slow := w.ConnectWith(mqtt.Options{ClientID: "holds", ReceiveMaximum: 1, MaxPacket: 100})
	if _, err := slow.Subscribe(t.Context(), func(*mqtt.Received) { <-hold }, mqtt.Subscription{Filter: "hold/#", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	publish(pub, packet.Message{Topic: "hold/large", Payload: make([]byte, 200)})
	publish(pub, packet.Message{Topic: "hold/a", QoS: 1})
	publish(pub, packet.Message{Topic: "hold/b", QoS: 1})
	apitest.Eventually(t, func() bool {
		d, err := new(API).why(asAdmin(t.Context()), w.Server, &whyIn{Client: "holds", Topic: "hold/large"})
		return err == nil && slices.Equal(slices.Sorted(slices.Values(reasonsOf(d))), []string{"too large", "waiting"}) // "hold/b" waits
	})
	apitest.Eventually(t, func() bool { // when the acknowledgement is overdue
		d, err := new(API).why(asAdmin(t.Context()), w.Server, &whyIn{Client: "holds", Topic: "hold/a"})
		return err == nil && slices.Equal(reasonsOf(d), []string{"too large", "unacknowledged", "waiting"})
	})
	sent := ask("holds", "hold/a", "some", "too large", "unacknowledged", "waiting").Reasons[1]
	if since := sent.Last.UTC().Format(time.RFC3339); !strings.Contains(sent.Text, since) {
		t.Errorf("got %q, want the time %s in it", sent.Text, since)
	}

	// Messages that expire, and a client that reads nothing.
	time.Sleep(time.Until(expires))
	w.Connect("late")
	await("late", "old", "expired")
	stuck := deaf(t, w.Broker.Addresses()[0], "deaf", "stuck")
	defer stuck.Close()
	apitest.Eventually(t, func() bool {
		publish(pub, packet.Message{Topic: "stuck", Payload: make([]byte, 1<<20)})
		d, err := new(API).why(asAdmin(t.Context()), w.Server, &whyIn{Client: "deaf", Topic: "stuck"})
		return err == nil && slices.Contains(reasonsOf(d), "slow") && slices.Contains(reasonsOf(d), "slow consumer")
	})

	// Options of subscriptions.
	own := w.Connect("own")
	if _, err := own.Subscribe(t.Context(), func(*mqtt.Received) {}, mqtt.Subscription{Filter: "own", NoLocal: true}); err != nil {
		t.Fatal(err)
	}
	wantsReasons(t, w.Server, whyIn{Client: "own", Topic: "own", Publisher: "own"}, "no", "no local")
	if d := ask("own", "own", "unknown", "nothing published", "subscribed"); !strings.Contains(d.Reasons[1].Text, "No Local") {
		t.Errorf("got %+v, want the second reason to mention No Local", d)
	}
	w.Connect("m1", "$share/g/jobs")
	ask("m1", "jobs", "unknown", "nothing published", "subscribed")
	w.Connect("m2", "$share/g/jobs")
	if d := ask("m1", "jobs", "some", "shared"); !strings.Contains(d.Reasons[0].Text, " with m2;") {
		t.Errorf("the other member is missing: %+v", d)
	}

	// A subscription that is refused, and a client that has begun anew.
	deep := strings.Repeat("a/", 100) + "a"
	if codes, _ := own.Subscribe(t.Context(), func(*mqtt.Received) {}, mqtt.Filter(deep, 0)); len(codes) != 1 || !codes[0].Failed() {
		t.Errorf("a filter with 101 levels: %v", codes)
	}
	ask("own", deep, "no", "subscription refused")
	away("fresh", 1, "lost")
	publish(pub, packet.Message{Topic: "lost", QoS: 1})
	w.ConnectWith(mqtt.Options{ClientID: "fresh", CleanStart: true})
	await("fresh", "lost", "session ended")
	ask("fresh", "lost", "no", "session replaced", "session ended", "reconnected")

	// A publisher whose message is refused.
	if _, err := pub.Publish(t.Context(), &packet.Message{Topic: "$SYS/x", QoS: 1}); err == nil {
		t.Error("the broker's own topics are open to clients")
	}
	ask("one", "$SYS/x", "no", "no subscription", "publisher refused")
	if _, err := w.Connect("pub2").Publish(t.Context(), &packet.Message{Topic: "$SYS/x", QoS: 1}); err == nil {
		t.Error("the broker's own topics are open to clients")
	}
	d := ask("one", "$SYS/x", "no", "no subscription", "publisher refused")
	if !strings.Contains(d.Reasons[1].Text, "2 messages from pub2 and 1 other client: ") {
		t.Errorf("got %+v, want 2 refused messages from pub2 and 1 other client", d)
	}
}

// asAdmin gives a request the role that the operation why needs.
func asAdmin(ctx context.Context) context.Context {
	return api.OwnRequest(ctx, api.Sender{Role: api.Admin})
}
