package tap

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// traced is a Tracer that gets events of a test.
type traced struct {
	*Tracer
	t     *testing.T
	steps []string
}

func newTraced(t *testing.T) *traced {
	x := &traced{t: t}
	x.Tracer = NewTracer("#", func(s Step) {
		x.steps = append(x.steps, strings.TrimSpace(fmt.Sprintf("%d %v %s", s.Message.Number, s.Kind, s.Client)))
	})
	return x
}

// message reports a PUBLISH. Its payload is its topic.
func (x *traced) message(kind broker.TapKind, client, topic string, o packet.PublishOpts) {
	x.t.Helper()
	p, err := packet.NewPublish(&packet.Message{Topic: topic, Payload: []byte(topic), QoS: o.QoS, Retain: o.Retain}, 0)
	if err != nil {
		x.t.Fatal(err)
	}
	e := broker.TapEvent{Kind: kind, Client: broker.Client{ID: client, Version: packet.V5}, Topic: []byte(topic)}
	if o.NoPayload = kind == broker.PacketSent; o.NoPayload {
		e.Payload = []byte(topic)
	}
	e.Head = packet.AppendPublish(nil, p, packet.V5, o)
	x.Observe(&e)
}

func (x *traced) routed(client, topic string, to ...string) {
	e := broker.TapEvent{
		Kind: broker.MessageRouted, Client: broker.Client{ID: client}, Topic: []byte(topic), Payload: []byte(topic), Recipients: len(to),
	}
	for _, id := range to {
		e.To = append(e.To, broker.Recipient{ClientID: id})
	}
	x.Observe(&e)
}

func (x *traced) want(steps ...string) {
	x.t.Helper()
	if !slices.Equal(x.steps, steps) {
		x.t.Errorf("got %q\nwant %q", x.steps, steps)
	}
	x.steps = nil
}

// TestEqualMessages: of messages with the same topic and payload, a client gets those that were routed to it, a
// retained one if it subscribes, and one again that it has not acknowledged.
func TestEqualMessages(t *testing.T) {
	x := newTraced(t)
	publish := func(o packet.PublishOpts, to ...string) {
		x.message(broker.PacketReceived, "pub", "a", o)
		x.routed("pub", "a", to...)
	}
	publish(packet.PublishOpts{Retain: true})
	publish(packet.PublishOpts{}, "phone")
	x.message(broker.PacketSent, "phone", "a", packet.PublishOpts{QoS: 1, ID: 1})
	x.want("1 published pub", "1 routed", "2 published pub", "2 routed", "2 sent phone")

	x.message(broker.PacketSent, "new", "a", packet.PublishOpts{Retain: true})
	x.want("1 sent new")

	x.Observe(&broker.TapEvent{Kind: broker.ConnectionEnded, Client: broker.Client{ID: "phone"}})
	publish(packet.PublishOpts{}, "phone")
	x.message(broker.PacketSent, "phone", "a", packet.PublishOpts{QoS: 1, ID: 1, Dup: true})
	x.message(broker.PacketSent, "phone", "a", packet.PublishOpts{QoS: 1, ID: 2})
	x.want("3 published pub", "3 routed", "2 sent phone", "3 sent phone")

	x.message(broker.PacketReceived, "pub", "a", packet.PublishOpts{})
	p, _ := packet.NewPublish(&packet.Message{Topic: "a", Payload: []byte("a")}, 0)
	x.ObserveLoss(broker.Observation{Kind: broker.Refused, ClientID: "pub", Message: p})
	x.want("4 published pub", "4 refused pub")

	// The broker reports a message that is too large without its payload.
	x.Observe(&broker.TapEvent{
		Client: broker.Client{ID: "old", Version: packet.V311}, Topic: []byte("a"), Head: []byte{0x30, 0x83, 0x10, 0, 1, 'a'},
	})
	if m := x.messages[len(x.messages)-1]; m.Size != 2048 {
		t.Errorf("the message has %d bytes", m.Size)
	}
}

// TestLossInFlight shows a message that ends with its session, and not an equal one that was acknowledged.
func TestLossInFlight(t *testing.T) {
	x := newTraced(t)
	for id := range uint16(2) {
		x.message(broker.PacketReceived, "pub", "a", packet.PublishOpts{})
		x.routed("pub", "a", "phone")
		x.message(broker.PacketSent, "phone", "a", packet.PublishOpts{QoS: 1, ID: id + 1})
	}
	x.steps = nil
	ack := packet.AppendAck(nil, packet.PUBACK, packet.V5, 1, 0)
	x.Observe(&broker.TapEvent{Client: broker.Client{ID: "phone", Version: packet.V5}, Head: ack})
	p, _ := packet.NewPublish(&packet.Message{Topic: "a", Payload: []byte("a")}, 0)
	x.ObserveLoss(broker.Observation{Kind: broker.Lost, Why: broker.DropSessionEnded, ClientID: "phone", Message: p})
	x.want("1 received phone", "2 lost phone")
}

// TestTracerIsBounded publishes more messages than a Tracer follows, which nobody acknowledges.
func TestTracerIsBounded(t *testing.T) {
	x := newTraced(t)
	for i := range 2 * maxFollowed {
		name := fmt.Sprint(i % 1500)
		x.message(broker.PacketReceived, "pub", name, packet.PublishOpts{QoS: 1, ID: uint16(i%100 + 1)})
		x.routed("pub", name, "phone")
		x.message(broker.PacketSent, "phone", name, packet.PublishOpts{QoS: 1, ID: uint16(i%10 + 1)})
	}
	if len(x.messages) != maxFollowed || len(x.equal) != maxFollowed {
		t.Errorf("%d messages with %d hashes are followed", len(x.messages), len(x.equal))
	}
	x.Observe(&broker.TapEvent{Kind: broker.ConnectionEnded})
	if len(x.inbound)+len(x.outbound)+len(x.last) != 0 {
		t.Errorf("%d, %d and %d messages belong to an ended connection", len(x.inbound), len(x.outbound), len(x.last))
	}
}

// TestWill checks what is said about a will, and about a message that is published again.
func TestWill(t *testing.T) {
	m := &Message{Topic: "home/door", Publisher: "sensor", Will: true, QoS: 1}
	s := Step{Message: m, Client: "sensor"}
	if text := s.text(); text != "home/door, the will of sensor, QoS 1, 0 bytes" {
		t.Errorf("got %q, want it described as the will of sensor", text)
	}
	m.Will = false
	m.Again = true
	if text := s.text(); text != "home/door by sensor, QoS 1, 0 bytes, sent again" {
		t.Errorf("got %q, want it described as sent again by sensor", text)
	}
}
