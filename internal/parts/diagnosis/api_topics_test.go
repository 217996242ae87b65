package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func (w *world) publish(c *mqtt.Client, topic, payload string, retain bool) {
	w.T.Helper()
	if _, err := c.Publish(w.T.Context(), &mqtt.Message{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: retain}); err != nil {
		w.T.Fatal(err)
	}
}

// topicsOf lists all pages of topics, each with the number of topics in it.
func topicsOf(w *world, in map[string]any) string {
	w.T.Helper()
	var all []string
	for {
		list := must[TopicList](w, "topics", in)
		for _, x := range list.Items {
			all = append(all, fmt.Sprintf("%s=%d", x.Topic, x.Topics))
		}
		if list.Next == "" {
			return strings.Join(all, " ")
		}
		in["cursor"] = list.Next
	}
}

// TestTopics lists topics with retained messages together with those that have traffic.
func TestTopics(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.Connect("sensor")
	for _, name := range []string{"b/quiet", "a", "a/x/1", "a/x/2", "c-d"} {
		w.publish(c, name, "retained "+name, true)
	}
	must[TopicList](w, "topics", nil) // from now on traffic is collected
	for range 3 {
		w.publish(c, "live/1", strings.Repeat("é", 100), false)
	}
	w.publish(c, "a/x/1", "21", false)
	w.publish(c, "a/x/new", "\xff\x00", false)
	apitest.Eventually(t, func() bool {
		return topicsOf(w, map[string]any{"limit": 2}) == "a=4 b=1 c-d=1 live=1" // a second one below x has no retained message
	})
	for _, x := range []struct {
		in   map[string]any
		want string
	}{
		{map[string]any{"sort": "rate", "limit": 1}, "live=1 a=4 b=1 c-d=1"},
		{map[string]any{"below": "a"}, "a/x=3"},
		{map[string]any{"below": "a/x/", "limit": 1}, "a/x/1=1 a/x/2=1 a/x/new=1"},
		{map[string]any{"filter": "a/#", "limit": 2}, "a=1 a/x/1=1 a/x/2=1 a/x/new=1"},
		{map[string]any{"filter": "a/x/2"}, "a/x/2=1"},
		{map[string]any{"filter": "nothing"}, ""},
		{map[string]any{"search": "X", "limit": 1}, "a/x/1=1 a/x/2=1 a/x/new=1"},
		{map[string]any{"search": "quiet b"}, "b/quiet=1"},
		{map[string]any{"search": "1", "filter": "live/#"}, "live/1=1"},
		{map[string]any{"below": "nothing"}, ""},
	} {
		if got := topicsOf(w, x.in); got != x.want {
			t.Errorf("%v: %s, want %s", x.in, got, x.want)
		}
	}
	in := must[TopicList](w, "topics", map[string]any{"below": "a/x", "payload": 3}).Items
	if x := in[0]; !x.Retained || *x.Payload != "21" || x.Client != "sensor" || x.QoS != 1 || x.Rate <= 0 {
		t.Errorf("got %+v, want the retained payload 21 from sensor, with QoS 1 and a rate", x)
	}
	if x := in[1]; !x.Retained || *x.Payload != "ret" || x.Client != "" || x.Size != 14 || x.Rate != 0 {
		t.Errorf("got %+v, want a retained payload of 14 bytes cut to ret, without client or rate", x)
	}
	if x := in[2]; x.Retained || x.Payload != nil || x.Base64 != "/wA=" {
		t.Errorf("got %+v, want only the base64 payload /wA=, not retained", x)
	}
	if x := must[TopicList](w, "topics", map[string]any{"below": "live", "payload": 5}).Items[0]; *x.Payload != "éé" || x.Size != 200 {
		t.Errorf("got %+v, want a payload of 200 bytes cut to éé", x)
	}
}

// TestTopicHistory collects numbers from the first request on.
func TestTopicHistory(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.Connect("sensor")
	w.publish(c, "s/1", `{"t":1}`, false)
	if all := must[api.Page[TopicField]](w, "topic-history", map[string]any{"filter": "s/+", "field": "t"}).Items; len(all) != 0 {
		t.Errorf("the first request got %+v, want no history", all)
	}
	large := fmt.Sprintf(`{"text":%q,"t":3}`, strings.Repeat("x", 5000))
	for _, payload := range []string{`{"t":2,"u":{"v":7}}`, large} {
		w.publish(c, "s/1", payload, false)
	}
	w.publish(c, "s/2", "5", false)
	var all []TopicField
	apitest.Eventually(t, func() bool {
		all = must[api.Page[TopicField]](w, "topic-history", map[string]any{"filter": "s/+"}).Items
		return len(all) == 3 && len(all[0].Points) == 2
	})
	if x := all[0]; x.Field != "t" || x.Points[0].Value != 2 || x.Value != 3 || x.Points[1].High != 3 ||
		all[1].Field != "u.v" || all[2].Topic != "s/2" {
		t.Errorf("got %+v, want the field t with the values 2 and 3, then u.v, then the topic s/2", all)
	}
	later := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	if x := must[api.Page[TopicField]](w, "topic-history", map[string]any{"filter": "s/1", "field": "t", "from": later}).
		Items; len(x) != 1 || len(x[0].Points) != 0 {
		t.Errorf("from %s: got %+v, want one field without points", later, x)
	}
}

// TestFlows follows messages from their publisher to their subscriber.
func TestFlows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	must[Flows](w, "flows", nil)
	w.Connect("reader", "a/#")
	c := w.Connect("writer")
	w.publish(c, "a/1", "abc", false)
	w.publish(c, "b", "abc", false)
	var f Flows
	apitest.Eventually(t, func() bool {
		f = must[Flows](w, "flows", nil)
		return len(f.Topics) == 2 && len(f.Subscribers) == 1
	})
	if f.Publishers[0].Name != "writer" || f.Publishers[0].RateOut <= 0 || f.Subscribers[0].Name != "reader" ||
		f.Topics[0].Name != "a/1" || len(f.Published) != 2 || len(f.Delivered) != 1 || f.Delivered[0].Rate <= 0 {
		t.Errorf("got %+v, want two flows from writer, and one flow from a/1 to reader", f)
	}
	if f = must[Flows](w, "flows", map[string]any{"open": "topics", "row": "b"}); len(f.Topics) != 1 || len(f.Subscribers) != 0 {
		t.Errorf("the opened row b has %+v, want one topic and no subscribers", f)
	}
}

// TestNobodyWatches checks that traffic is no longer collected when nobody asks.
func TestNobodyWatches(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := observing{broker: w.Broker}
	x := o.begin(time.Now())
	if o.end(x) {
		t.Error("it ends although somebody has just asked")
	}
	x.mu.Lock()
	x.asked = time.Now().Add(-observedFor)
	x.mu.Unlock()
	if !o.end(x) || o.begin(time.Now()) == x {
		t.Error("it does not end")
	}
	close(x.stop)
	o.close()
	if o.begin(time.Now()) != nil {
		t.Error("it begins after the end of the server")
	}
}

// TestWaitingTrafficIsLimited checks that large payloads do not fill the memory while the collector is busy.
func TestWaitingTrafficIsLimited(t *testing.T) {
	x := observation{events: make(chan traffic.Event, 8192), traffic: traffic.New(time.Now(), traffic.MaxBytes)}
	x.maxWaiting = maxWaitingBytes
	x.filters.Store(&[]string{"t"})
	m, err := packet.NewPublish(&packet.Message{Topic: "t", Payload: make([]byte, traffic.MaxJSON)}, 0)
	if err != nil {
		t.Fatal(err)
	}
	for range cap(x.events) {
		x.observe(broker.Observation{Kind: broker.Published, ClientID: "c", Message: m})
	}
	n := len(x.events)
	if bytes := n * traffic.MaxJSON; n == 0 || bytes > maxWaitingBytes+traffic.MaxJSON {
		t.Fatalf("%d bytes wait", bytes)
	}
	for range n {
		e := <-x.events
		x.add(time.Now(), &e)
	}
	x.observe(broker.Observation{Kind: broker.Published, ClientID: "c", Message: m})
	if len(x.events) != 1 {
		t.Error("nothing is collected after the queue was emptied")
	}
}

func TestRatesNameTheirPeriod(t *testing.T) {
	for age, want := range map[time.Duration]bool{20 * time.Second: true, 2 * time.Minute: false} {
		note := sampleNote(Sample{Begin: time.Now().Add(-age), Sampled: 1})
		if strings.HasPrefix(note, "rates cover only the last ") != want {
			t.Errorf("after %v: got the note %q, want one about the period: %v", age, note, want)
		}
	}
}
