package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// Observation is something that happened to a message.
type Observation struct {
	Kind ObservationKind
	// Why is the reason the message was lost. It is set only for Lost and Refused.
	Why DropReason
	// ClientID is the publisher of a message that was Published or Refused, and otherwise the subscriber. It is empty
	// if the broker or the embedding program published the message, or if a loss affects no particular session.
	ClientID string
	// Message is valid until the observer returns. For a lost message it may be incomplete. If the message was only on
	// disk, Message is nil or, in a cluster, has no payload. The payload is also missing if the message was sent before
	// Observe was called, and was still unacknowledged when its session ended.
	Message *packet.Publish
}

// ObservationKind is what happened to a message.
type ObservationKind uint8

// Observation kinds.
const (
	// Published: a publisher's message was accepted.
	Published ObservationKind = iota
	// Sent: the message was written to a subscriber. It may be a retained or resent message.
	Sent
	// Lost: a subscriber does not receive the message.
	Lost
	// Refused: a publisher's message was dropped before anyone could receive it.
	Refused
)

// Observe calls f for every message until stop is called; calls in progress may finish later. f may be called from any
// goroutine, must return immediately, and must not call the broker. Without an observer there is no overhead.
func (b *Broker) Observe(f func(Observation)) (stop func()) {
	return b.events.Read(func(e event.Event) {
		x := Observation{Kind: Published, Why: e.Why, ClientID: e.ClientID, Message: e.Message}
		switch e.Kind {
		case event.Sent:
			x.Kind = Sent
		case event.Lost:
			x.Kind = Lost
		case event.Refused:
			x.Kind = Refused
		}
		f(x)
	}, event.Published, event.Sent, event.Lost, event.Refused)
}
