package tap

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/observe/otlp"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestSpans checks which steps make spans, and that all of a message belong together.
func TestSpans(t *testing.T) {
	var got []otlp.Span
	x := NewSpans(func(s otlp.Span) bool { got = append(got, s); return true })
	begin := time.Unix(1e9, 0)
	m := &Message{
		Number: 1, Topic: "a", Publisher: "pub", QoS: 1, Begin: begin, Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
	}
	for i, s := range []Step{
		{Kind: Published, Client: "pub", QoS: 1},
		{Kind: Routed, Recipients: 4, To: make([]broker.Recipient, 4)},
		{Kind: Acknowledged, Client: "pub", QoS: 1},
		{Kind: Sent, Client: "zero"},
		{Kind: Sent, Client: "one", QoS: 1},
		{Kind: Sent, Client: "two", QoS: 2},
		{Kind: Received, Client: "two", QoS: 2},
		{Kind: Received, Client: "one", QoS: 1},
		{Kind: Lost, Client: "lost", Why: "queue full"},
		{Kind: Completed, Client: "two", QoS: 2},
	} {
		s.Message, s.At = m, begin.Add(time.Duration(i)*time.Second)
		x.Step(s)
	}
	var names []string
	for _, s := range got {
		names = append(names, fmt.Sprintf("%s %v %g %g %s",
			s.Name, s.Attributes["messaging.client.id"], s.Begin.Sub(begin).Seconds(), s.End.Sub(begin).Seconds(), s.Err))
		if s.Parent.Trace != "4bf92f3577b34da6a3ce929d0e0e4736" || (s.ID != got[0].ID && s.Parent.Span != got[0].ID) {
			t.Errorf("%s has the parent %v", s.Name, s.Parent)
		}
	}
	want := []string{
		"publish a pub 0 2 ", "deliver a zero 1 3 ", "deliver a one 1 7 ", "deliver a lost 1 8 queue full", "deliver a two 1 9 ",
	}
	if !slices.Equal(names, want) {
		t.Errorf("got %q\nwant %q", names, want)
	}
	if len(x.open) != 0 {
		t.Errorf("%d messages are still open", len(x.open))
	}

	// Messages without a sampled parent have no spans.
	for _, parent := range []string{"", "nonsense", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"} {
		x.Step(Step{Kind: Published, At: begin, Message: &Message{Parent: parent}})
	}
	// The span of an unacknowledged message ends after a while.
	late := *m
	x.Step(Step{Kind: Published, At: begin, Message: &late})
	n := len(got)
	next := *m
	x.Step(Step{Kind: Published, At: begin.Add(2 * followedFor), Message: &next})
	if len(got) != n+1 || got[n].Err == "" || len(x.open) != 1 {
		t.Errorf("%d spans, %d open messages: %+v", len(got), len(x.open), got[n:])
	}
}

// TestChoice checks which clients and filters match.
func TestChoice(t *testing.T) {
	for address, want := range map[string]bool{
		"10.0.0.7": true, "10.0.0.7:1234": true, "10.0.0.0/8": true, "10.0.0.8": false, "11.0.0.0/8": false, "": true,
	} {
		c := Choice{Address: address}
		if err := c.Check(); err != nil {
			t.Errorf("%s: %v", address, err)
		}
		if address != "" && c.wantsAddress("10.0.0.7:1234") != want {
			t.Errorf("%s: want %v", address, want)
		}
	}
	for _, c := range []Choice{{Topic: "a/#/b"}, {Topic: "$share/g/a"}, {Address: "host"}} {
		if c.Check() == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
	for _, x := range []struct {
		a, b string
		want bool
	}{
		{"a/b", "a/b", true}, {"a/+", "a/b", true}, {"a/#", "a", true}, {"#", "a/b", true}, {"a/+", "+/b", true},
		{"a/b", "a/c", false}, {"a", "a/b", false}, {"+", "a/b", false}, {"#", "$SYS/x", false}, {"$SYS/#", "$SYS/x", true},
	} {
		if overlap(x.a, x.b) != x.want || overlap(x.b, x.a) != x.want {
			t.Errorf("%s and %s: want %v", x.a, x.b, x.want)
		}
	}
}

// TestPublishID checks the identifier of packets whose payload is elsewhere, and of damaged ones.
func TestPublishID(t *testing.T) {
	m := packet.Message{Topic: "abc", QoS: 1, Payload: make([]byte, 300)}
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		t.Fatal(err)
	}
	b := packet.AppendPublish(nil, p, packet.V311, packet.PublishOpts{QoS: 1, ID: 0x1234, NoPayload: true})
	if id := publishID(b, headerSize(b)); id != 0x1234 {
		t.Errorf("got the packet identifier %#x, want 0x1234", id)
	}
	for n := range b {
		if id := publishID(b[:n:n], headerSize(b[:n])); n < len(b) && id != 0 && n > 0 {
			t.Errorf("%d bytes have the identifier %x", n, id)
		}
	}
}
