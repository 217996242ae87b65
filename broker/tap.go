package broker

import (
	"maps"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// TapEvent describes a control packet that the broker has received or sent, or a step in the handling of a message. Its
// slices are valid only until the callback returns.
type TapEvent struct {
	Kind TapKind
	// Connection identifies the connection. It is comparable, and is zero for messages from the embedding program.
	Connection TapConnection
	// Client describes the client. Before the CONNECT, only Address and Listener are set.
	Client Client
	// Head and Payload together are the packet. Payload is nil for a packet that is not a PUBLISH to a client. An
	// oversized packet is truncated.
	Head, Payload []byte
	// Topic is the topic name of a PUBLISH, even if the packet has only a topic alias.
	Topic []byte
	// Token is the same in the MessageRouted and MessageStored events of one message on one connection. It is 0 at QoS
	// 0.
	Token uint64
	// To lists up to 100 recipients of a MessageRouted, and Recipients is their total number. In-process subscriptions
	// are omitted.
	To         []Recipient
	Recipients int
	// Absent lists the first 100 sessions that do not receive a MessageRouted because the client is offline and the
	// message or subscription is QoS 0.
	Absent []string
	// Elsewhere lists the first 100 subscribers that are not connected to this cluster node. The ACL may still
	// exclude them.
	Elsewhere []RemoteSubscriber
	// QoS and Retain describe the message of a MessageRouted.
	QoS    packet.QoS
	Retain bool
	// Will means that the message of a MessageRouted is the will of Client. Only Client.ID is then known.
	Will bool
	// Err is why a packet cannot be parsed, the store refused a message, or a connection closed.
	Err error
}

// TapKind is the type of a TapEvent.
type TapKind uint8

// Event kinds.
const (
	// PacketReceived: a client has sent a packet, which is about to be handled.
	PacketReceived TapKind = iota
	// PacketSent: the packet is queued for the client. The system may still be sending it.
	PacketSent
	// MessageRouted: the recipients of a published message are known. Topic and Payload describe the message.
	MessageRouted
	// MessageStored: the store has written a message that was published with QoS 1 or 2, or has refused it. A message
	// that need not be stored produces no such event.
	MessageStored
	// ConnectionEnded is the last event of a connection.
	ConnectionEnded
	// MessageSetAside and MessageDropped: a forward is about to acknowledge a message that it has not forwarded. The
	// event has only Client.ID, Topic, Payload, and the reason in Err.
	MessageSetAside
	MessageDropped
)

// TapConnection identifies a connection in a TapEvent.
type TapConnection struct{ io *transport.Conn }

// Recipient is a session that receives a message.
//
//	ClientID string
//	Shared   bool // chosen from the members of a shared subscription
//	Stored   bool // it gets the message from the store, even if its client is offline
type Recipient = event.Recipient

// RemoteSubscriber is a subscriber that is not connected to this node.
//
//	Name string // a client ID, or the filter of a shared subscription
//	Node string // empty if the client is offline, and for a shared subscription
type RemoteSubscriber = event.RemoteSubscriber

// maxRecipients is the maximum length of each list of subscribers in a TapEvent.
const maxRecipients = 100

// Tap calls f for every packet of every client, and for each step in handling their messages, until stop is called;
// calls in progress may finish later. The packets include passwords and payloads. f may be called from any goroutine,
// must return immediately, and must not call the broker. Without a tap there is no overhead.
func (b *Broker) Tap(f func(*TapEvent)) (stop func()) {
	return b.events.Read(func(e event.Event) { f(newTapEvent(&e)) }, slices.Collect(maps.Keys(tapKinds))...)
}

// tapKinds has the events that a tap reads.
var tapKinds = map[event.Kind]TapKind{
	event.PacketIn: PacketReceived, event.PacketOut: PacketSent, event.Sent: PacketSent, event.Routed: MessageRouted,
	event.Stored: MessageStored, event.Closed: ConnectionEnded, event.SetAside: MessageSetAside, event.Abandoned: MessageDropped,
}

func newTapEvent(e *event.Event) *TapEvent {
	x := &TapEvent{Kind: tapKinds[e.Kind], Connection: TapConnection{e.Conn}, Head: e.Head, Token: e.Token, Err: e.Err}
	x.Client = Client{ID: e.ClientID, Username: e.Username, Address: e.Address, Version: e.Version}
	if e.Address != "" {
		x.Client.Listener = e.Conn.Listener().URL()
	}
	if e.Message != nil {
		x.Topic = e.Message.Topic()
	}
	switch e.Kind {
	case event.Sent:
		x.Payload = e.Message.Payload()
	case event.Routed:
		p := e.Message
		r := e.Route
		x.Payload = p.Payload()
		x.QoS = p.QoS()
		x.Retain = p.Retain()
		x.Will = r.Will
		x.To = r.To[:min(len(r.To), maxRecipients)]
		x.Recipients = len(r.To)
		x.Absent = r.Absent
		x.Elsewhere = r.Elsewhere
	case event.SetAside, event.Abandoned:
		x.Topic = []byte(e.Topic)
		x.Payload = e.Payload
	}
	return x
}
