package broker

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// TapEvent is a control packet that the broker has received or sent, or what it does with a message in between. Its
// slices are valid until the function that got it returns.
type TapEvent struct {
	Kind TapKind
	// Connection identifies the connection. It can be compared, and is zero for messages of the program itself.
	Connection TapConnection
	// Client describes the client as far as it is known: before its CONNECT, only Address and Listener are.
	Client Client
	// Head and Payload together are the packet. Payload is nil for a packet that is not a PUBLISH to a client. A packet
	// that is too large lacks its end.
	Head, Payload []byte
	// Topic is that of a PUBLISH, even if the packet has only a topic alias.
	Topic []byte
	// Token joins MessageRouted and MessageStored of one message on one connection. 0: the message has QoS 0.
	Token uint64
	// To has the first recipients of a MessageRouted, at most 100. Recipients is the number of all. Subscriptions of
	// the program itself are left out.
	To         []Recipient
	Recipients int
	// Absent has the first sessions that miss a MessageRouted, at most 100: their clients are away, and the message or
	// the subscription has QoS 0.
	Absent []string
	// Elsewhere has the first subscribers that are not connected to this node of a cluster, at most 100. The access
	// rules may still exclude them.
	Elsewhere []RemoteSubscriber
	// QoS and Retain are those of the message of a MessageRouted.
	QoS    packet.QoS
	Retain bool
	// Will means that the message of a MessageRouted is the will of Client, of which only ID is known.
	Will bool
	// Err is why a packet cannot be parsed, why the store has refused a message, or why a connection has ended.
	Err error
}

// TapKind is what a TapEvent is about.
type TapKind uint8

// The kinds of events.
const (
	// PacketReceived: a client has sent a packet, which is about to be handled.
	PacketReceived TapKind = iota
	// PacketSent: the packet is queued for the client. The system may still be sending it.
	PacketSent
	// MessageRouted: the recipients of a published message are known. Topic and Payload are those of the message.
	MessageRouted
	// MessageStored: the store has written a message that was published with QoS 1 or 2, or has refused it. A message
	// that need not be stored has no such event.
	MessageStored
	// ConnectionEnded is the last event of a connection.
	ConnectionEnded
	// MessageSetAside and MessageDropped: a forward is about to acknowledge a message that it has not passed on. The
	// event has only Client.ID, Topic, Payload, and the reason in Err.
	MessageSetAside
	MessageDropped
)

// TapConnection identifies a connection in a TapEvent.
type TapConnection struct{ io *transport.Conn }

// Recipient is a session that gets a message.
type Recipient struct {
	ClientID string
	Shared   bool // chosen from the members of a shared subscription
	Stored   bool // it gets the message from the store, even if its client is away
}

// RemoteSubscriber is a subscriber that is not connected to this node.
type RemoteSubscriber struct {
	Name string // a client identifier, or the filter of a shared subscription
	Node string // empty if the client is away, and for a shared subscription
}

// maxRecipients is the length of TapEvent.To.
const maxRecipients = 100

// Tap calls f for all packets of all clients, and for the path of their messages, until stop is called; calls that have
// begun may end later. Passwords and payloads are in the packets. f is called from any goroutine, must return
// immediately, and must not call the broker. Without a tap there is no overhead.
func (b *Broker) Tap(f func(*TapEvent)) (stop func()) {
	return b.taps.add(&tap{f})
}

// Tap reports MessageSetAside or MessageDropped to the taps of the broker.
func (f *Forward) Tap(kind TapKind, topic string, payload []byte, reason string) {
	for _, x := range f.b.taps.load() {
		x.call(&TapEvent{Kind: kind, Client: Client{ID: f.id}, Topic: []byte(topic), Payload: payload, Err: errors.New(reason)})
	}
}

// tap is a function that Tap was called with. Its address identifies it.
type tap struct{ call func(*TapEvent) }

// emit calls all taps. e may be nil if there are none.
func (t *worker) emit(e *TapEvent) {
	for _, x := range t.taps {
		x.call(e)
	}
}

// Functions that run for each packet, such as tapReceived, only check for taps and leave the work to another function,
// so that the compiler inlines them.

// tapClient describes the client of c, which this goroutine owns.
func (c *conn) tapClient() Client {
	who := *c.describe()
	return Client{ID: who.ID, Username: who.Username, Address: who.Address, Listener: who.Listener, Version: c.ver}
}

// tapReceived reports a packet before it is handled. A packet that was handled in part and is handled again is reported
// once.
func (c *conn) tapReceived(t *worker, b []byte, hdr int) {
	if t.taps != nil {
		c.emitReceived(t, b, hdr)
	}
}

// tapSkipRetry keeps the packet that waits from being reported again.
func (c *conn) tapSkipRetry(t *worker) {
	if t.taps != nil {
		c.flags |= flagTapped
	}
}

// tapDiscarded reports the beginning b of a PUBLISH that is skipped. head is the packet without its payload.
func (c *conn) tapDiscarded(t *worker, b, head []byte) {
	if t.taps != nil {
		_, hdr, _ := packet.Frame(head, 0) // its length differs from that in the packet
		c.emitReceived(t, b, len(b)-len(head)+hdr)
	}
}

func (c *conn) emitReceived(t *worker, b []byte, hdr int) {
	if c.flags&flagTapped != 0 {
		c.flags &^= flagTapped
		return
	}
	e := TapEvent{Kind: PacketReceived, Connection: TapConnection{c.io}, Client: c.tapClient(), Head: b}
	if packet.FrameType(b) == packet.PUBLISH && c.state == stOnline {
		var p packet.Publish
		if p.Parse(b, hdr, c.ver) == nil {
			if len(p.Topic()) == 0 && c.s.in != nil {
				c.s.in.Resolve(&p) // it changes only p, which has no topic; failures are for onPublish
			}
			e.Topic = p.Topic()
		}
	}
	t.emit(&e)
}

// tapUnreadable reports the beginning of bytes that are not a packet.
func (c *conn) tapUnreadable(t *worker, b []byte, err error) {
	if t.taps != nil {
		head := b[:min(len(b), 1024)]
		t.emit(&TapEvent{Kind: PacketReceived, Connection: TapConnection{c.io}, Client: c.tapClient(), Head: head, Err: err})
	}
}

// tapAnswers reports the packets in t.answers.
func (c *conn) tapAnswers(t *worker) {
	who := c.tapClient()
	for b := t.answers; len(b) > 0; {
		n, _, err := packet.Frame(b, 0)
		if err != nil || n == 0 {
			return // the broker only sends whole packets
		}
		t.emit(&TapEvent{Kind: PacketSent, Connection: TapConnection{c.io}, Client: who, Head: b[:n]})
		b = b[n:]
	}
}

// tapSent reports a packet that was queued for a connected session. The caller holds s.mu.
func (t *worker) tapSent(s *session, topic, head, payload []byte) {
	e := TapEvent{Kind: PacketSent, Connection: TapConnection{s.io}, Topic: topic, Head: head, Payload: payload}
	e.Client = Client{ID: s.ClientID(), Address: s.io.RemoteAddr(), Listener: s.io.Listener().URL(), Version: s.ver}
	if c, ok := s.io.Data.(*conn); ok {
		if who := c.client.Load(); who != nil {
			e.Client.Username = who.Username
		}
	}
	t.emit(&e)
}

// tapRouted reports who gets a message, if there is a tap. t.picked has the members of shared subscriptions.
func (t *worker) tapRouted(m *publication) {
	if t.taps != nil {
		t.tapRecipients(m)
	}
}

// tapRoutedInCluster is tapRouted for a node, which does not know the members.
func (t *worker) tapRoutedInCluster(m *publication) {
	if t.taps != nil {
		t.beginReadCheck(m.msg.Topic())
		t.tapRecipients(m)
	}
}

func (t *worker) tapRecipients(m *publication) {
	e := TapEvent{
		Kind: MessageRouted, Topic: m.msg.Topic(), Payload: m.msg.Payload(), Token: m.token, To: t.recipients[:0],
		QoS: m.msg.QoS(), Retain: m.msg.Retain(), Will: m.willOf != nil,
	}
	if m.willOf != nil {
		e.Client.ID = m.willOf.ClientID()
	}
	if m.from != nil {
		e.Client.ID = m.from.ClientID()
		m.from.mu.Lock()
		e.Connection = TapConnection{m.from.connection()}
		m.from.mu.Unlock()
	}
	for i := range m.entry.Subs {
		switch sub, _ := m.entry.For(&m.entry.Subs[i], m.isFrom(m.entry.Subs[i].To)); {
		case sub == nil || sub.To.ended():
		case t.viaStore(sub, m.msg):
			if t.mayRead(sub.To, e.Topic) {
				e.To = append(e.To, Recipient{ClientID: sub.To.ClientID(), Stored: true})
			}
		case t.reaches(sub.To, e.Topic):
			e.To = append(e.To, Recipient{ClientID: sub.To.ClientID()})
		case sub.Opts&route.Durable != 0 && len(e.Absent) < maxRecipients && t.mayRead(sub.To, e.Topic):
			e.Absent = append(e.Absent, sub.To.ClientID())
		}
	}
	if t.b.cluster != nil {
		t.b.cluster.SubscribersElsewhere(m.msg, func(s store.Subscriber) bool {
			if s.Misses && len(e.Absent) < maxRecipients {
				e.Absent = append(e.Absent, s.Name)
			} else if !s.Misses && len(e.Elsewhere) < maxRecipients {
				e.Elsewhere = append(e.Elsewhere, RemoteSubscriber{s.Name, s.Node})
			}
			return len(e.Absent)+len(e.Elsewhere) < 2*maxRecipients
		})
	}
	for _, k := range t.picked {
		if k.member != nil {
			e.To = append(e.To, Recipient{k.member.To.ClientID(), true, k.stored})
		}
	}
	t.recipients = e.To[:0]
	e.Recipients = len(e.To)
	e.To = e.To[:min(len(e.To), maxRecipients)]
	t.emit(&e)
}

// reaches reports whether a client is connected and may read messages of a topic, see beginReadCheck.
func (t *worker) reaches(s *session, topic []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.connection() != nil && t.mayReadLocked(s, topic)
}

// tapStored reports the store's answer about a message.
func (c *conn) tapStored(t *worker, token uint64, err error) {
	if t.taps != nil {
		c.emitStored(t, token, err)
	}
}

func (c *conn) emitStored(t *worker, token uint64, err error) {
	t.emit(&TapEvent{Kind: MessageStored, Connection: TapConnection{c.io}, Client: c.tapClient(), Token: token, Err: err})
}

// endedEvent returns the last event of a connection, or nil if there is no tap.
func (c *conn) endedEvent(t *worker, err error) *TapEvent {
	if t.taps == nil {
		return nil
	}
	return &TapEvent{Kind: ConnectionEnded, Connection: TapConnection{c.io}, Client: c.tapClient(), Err: err}
}
