package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestUnacknowledgedMessagesAreKnown checks topic and time of messages that a clean session keeps no copy of: while
// they are in flight, and when they are lost with the session.
func TestUnacknowledgedMessagesAreKnown(t *testing.T) {
	t.Parallel()
	dropped := make(chan string, 100)
	r := start(t, Options{SysInterval: -1, Events: Events{Dropped: func(client, topic string, why DropReason) {
		dropped <- fmt.Sprint(client, " ", topic, " ", why)
	}}})
	s := r.client("s")
	p := r.client("p")
	s.subscribe("#", 2)
	// The cache of routes gets a topic at its second use, and never a very long one.
	topics := []string{"once", "often", "often", "often", "often", strings.Repeat("long", 500), "last"}
	var all []packet.Packet
	for i, name := range topics {
		all = append(all, message(name, "payload", packet.QoS(1+i/4), uint16(i+1)))
	}
	began := time.Now().Truncate(time.Second)
	p.send(all...)
	for range topics {
		expect[*packet.Publish](s)
	}
	s.send(&packet.Ack{Kind: packet.PUBACK, ID: 2}, &packet.Ack{Kind: packet.PUBREC, ID: 5})
	expect[*packet.Ack](s)
	want := slices.Concat(topics[:1], topics[2:4], topics[5:])

	var got []string
	err := r.UnacknowledgedMessages("s", func(m UnacknowledgedMessage) bool {
		got = append(got, m.Topic)
		if m.Published.Before(began.Add(-time.Second)) || time.Until(m.Published) > time.Second {
			t.Errorf("%.10s was published at %v, want about %v", m.Topic, m.Published, began)
		}
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("unacknowledged: %.10q, %v; want %.10q", got, err, want)
	}

	lost := make(chan *packet.Publish, 100)
	defer r.Observe(func(o Observation) {
		if o.Kind == Lost {
			lost <- o.Message.Keep(o.Message.At)
		}
	})()
	p.send(message("observed", "payload", 1, 100))
	expect[*packet.Publish](s)
	s.c.Close()
	wait.Until(t, "all losses are reported", func() bool { return len(dropped) == len(want)+1 })
	for _, name := range append(want, "observed") {
		if got := <-dropped; got != "s "+name+" session ended" {
			t.Errorf("dropped %.30q, want %.10q", got, name)
		}
		m := <-lost
		lacksPayload := name == "observed" && len(m.Payload()) == 0
		if string(m.Topic()) != name || r.wallSecond(m.At).Before(began.Add(-time.Second)) || lacksPayload {
			t.Errorf("an observer got %.40v from %v, want %.10q", m, r.wallSecond(m.At), name)
		}
	}
}
