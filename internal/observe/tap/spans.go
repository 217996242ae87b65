package tap

import (
	"crypto/rand"
	"encoding/hex"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/otlp"
	"github.com/myelin-mqtt/myelin/packet"
)

// Spans turns the steps of messages that carry a traceparent into OpenTelemetry spans. One span covers the broker's
// work until it acknowledges the message. Each subscriber gets a child span, which ends when the subscriber
// acknowledges the message.
type Spans struct {
	add func(otlp.Span) bool

	mu   sync.Mutex // guards the field below
	open map[*Message]*openSpans
}

// openSpans tracks the unfinished spans of one message.
type openSpans struct {
	broker  otlp.Span
	done    bool      // the span of the broker was added
	routed  time.Time // where the spans of subscribers begin
	waiting int       // recipients without a span; -1: not routed
}

// NewSpans returns Spans that pass each finished span to add.
func NewSpans(add func(otlp.Span) bool) *Spans {
	return &Spans{add: add, open: map[*Message]*openSpans{}}
}

func newID() string {
	var b [8]byte
	rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}

// Step processes a step of a Tracer.
func (x *Spans) Step(s Step) {
	x.mu.Lock()
	defer x.mu.Unlock()
	m := s.Message
	o := x.open[m]
	if o == nil {
		parent, ok := otlp.ParseParent(m.Parent)
		if s.Kind != Published || !ok || !parent.Sampled {
			return
		}
		x.sweep(s.At)
		o = &openSpans{routed: s.At, waiting: -1, broker: otlp.Span{
			Parent: parent, ID: newID(), Name: "publish " + m.Topic, Kind: otlp.Server,
			Begin: s.At, End: s.At, Attributes: attributes(m, m.Publisher),
		}}
		x.open[m] = o
		return
	}
	switch s.Kind {
	case Routed:
		o.routed = s.At
		o.waiting = len(s.To) + s.Absent
		o.broker.Attributes["mqtt.recipients"] = s.Recipients
		if m.QoS == 0 {
			x.finish(o, &s)
		}
	case Acknowledged, Refused:
		x.finish(o, &s)
	case Sent:
		if s.QoS == packet.AtMostOnce {
			x.deliver(o, &s, "")
		}
	case Received:
		if s.Code.Failed() {
			x.deliver(o, &s, s.Code.String())
		} else if s.QoS == packet.AtLeastOnce { // otherwise PUBCOMP follows
			x.deliver(o, &s, "")
		}
	case Completed:
		x.deliver(o, &s, "")
	case Lost, SetAside:
		x.deliver(o, &s, s.Why)
	}
	if o.done && o.waiting <= 0 {
		delete(x.open, m)
	}
}

func attributes(m *Message, client string) map[string]any {
	return map[string]any{
		"messaging.system": "mqtt", "messaging.destination.name": m.Topic, "messaging.client.id": client,
		"messaging.message.body.size": m.Size,
	}
}

// finish ends and exports the span that covers the broker's work on a message. Later calls for that message do nothing.
func (x *Spans) finish(o *openSpans, s *Step) {
	if o.done {
		return
	}
	o.done = true
	o.broker.End = s.At
	o.broker.Err = s.Why
	if s.Code.Failed() {
		o.broker.Err = s.Code.String()
	}
	x.add(o.broker)
}

// deliver exports the span that covers the delivery to one subscriber. The parameter fault is the span's error text, if
// any.
func (x *Spans) deliver(o *openSpans, s *Step, fault string) {
	o.waiting--
	parent := o.broker.Parent
	parent.Span = o.broker.ID
	x.add(otlp.Span{
		Parent: parent, ID: newID(), Name: "deliver " + s.Message.Topic, Kind: otlp.Producer, Begin: o.routed, End: s.At,
		Attributes: attributes(s.Message, s.Client), Err: fault,
	})
}

// sweep gives up on messages that have gone unacknowledged for longer than followedFor. If too many messages are still
// being tracked, it also gives up on the oldest.
func (x *Spans) sweep(now time.Time) {
	var oldest *Message
	for m := range x.open {
		if now.Sub(m.Begin) > followedFor {
			x.giveUp(m, now)
		} else if oldest == nil || m.Number < oldest.Number {
			oldest = m
		}
	}
	if len(x.open) >= maxFollowed {
		x.giveUp(oldest, now)
	}
}

func (x *Spans) giveUp(m *Message, now time.Time) {
	x.finish(x.open[m], &Step{At: now, Why: "not acknowledged"})
	delete(x.open, m)
}
