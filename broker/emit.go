package broker

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The broker tells its diagnostics what happens through one stream of events. Wherever an event may have no reader,
// the code asks first, which costs the test of a bit:
//
//	if w.wants(event.Sent) {
//		w.emit(sentEvent(s, p, w.head))
//	}
//
// This file builds the events for packets and messages. report.go builds the events for connections and subscriptions.

func (w *worker) wants(k event.Kind) bool { return w.readers.Want(k) }
func (w *worker) emit(e event.Event)      { w.readers.Emit(e) }

// emit sends an event to its readers. Code that has a worker uses worker.emit instead.
func (b *Broker) emit(e event.Event) { b.events.Readers().Emit(e) }

// event returns an event of kind k that is filled in with the client's details. Before the CONNACK is sent, only the
// goroutine that owns c may call this method.
func (c *conn) event(k event.Kind) event.Event {
	who := c.describe()
	return event.Event{Kind: k, ClientID: who.ID, Username: who.Username, Address: who.Address, Conn: c.io, Version: c.ver}
}

// topicEvent returns an event about a topic name or filter of the client.
func (c *conn) topicEvent(k event.Kind, name string) event.Event {
	e := c.event(k)
	e.Topic = name
	return e
}

// deniedEvent returns the event for a message or a will that the access rules forbid.
func (c *conn) deniedEvent(name string, q packet.QoS, retain bool) event.Event {
	e := c.topicEvent(event.PublishDenied, name)
	e.QoS = q
	e.Retain = retain
	return e
}

// packetEvent returns an event about a packet from the client or to it.
func (c *conn) packetEvent(k event.Kind, b []byte) event.Event {
	e := c.event(k)
	e.Head = b
	return e
}

// receivedEvent returns the event for an incoming packet that has not been handled yet.
func (c *conn) receivedEvent(b []byte, hdr int) event.Event {
	e := c.packetEvent(event.PacketIn, b)
	if packet.FrameType(b) != packet.PUBLISH || c.state != stOnline {
		return e
	}
	p := new(packet.Publish)
	if p.Parse(b, hdr, c.ver) == nil {
		if len(p.Topic()) == 0 && c.s.in != nil {
			c.s.in.Resolve(p) // it changes only p, which has no topic; failures are for onPublish
		}
		e.Message = p
	}
	return e
}

// unreadableEvent returns the event for input that is not a valid packet.
func (c *conn) unreadableEvent(b []byte, err error) event.Event {
	e := c.packetEvent(event.PacketIn, b[:min(len(b), 1024)])
	e.Err = err
	return e
}

// emitAnswers emits an event for each packet in w.answers.
func (c *conn) emitAnswers(w *worker) {
	for b := w.answers; len(b) > 0; {
		n, _, err := packet.Frame(b, 0)
		if err != nil || n == 0 {
			return // the broker only sends whole packets
		}
		w.emit(c.packetEvent(event.PacketOut, b[:n]))
		b = b[n:]
	}
}

// messageEvent returns an event about a message from a session or to it. s may be nil.
func messageEvent(k event.Kind, s *session, p *packet.Publish) event.Event {
	e := event.Event{Kind: k, Message: p}
	if s != nil {
		e.ClientID = s.ClientID()
	}
	return e
}

// Checked events are sampled, to keep them cheap. In each second, a worker emits an event for each of its first
// sampleCheckedFrom messages. After that it emits one event per topic, up to a total of maxChecked.
const (
	sampleCheckedFrom = 128
	maxChecked        = 1024
)

// wantsChecked reports whether the sampling allows a Checked event for a message with this route.
func (w *worker) wantsChecked(to *route.Entry[*session]) bool {
	return to.Mark != w.now && w.checkedEvents < maxChecked
}

// checkedEvent returns the event for a message that has passed all checks, and counts it towards maxChecked. from may
// be nil.
func (w *worker) checkedEvent(from *session, p *packet.Publish, to *route.Entry[*session]) event.Event {
	w.checkedEvents++
	if w.checkedEvents >= sampleCheckedFrom {
		to.Mark = w.now
	}
	e := messageEvent(event.Checked, from, p)
	e.Sampled = w.checkedEvents >= sampleCheckedFrom
	e.Incomplete = w.checkedEvents == maxChecked
	return e
}

// routedEvent returns the event that lists the recipients of a message. members are the chosen members of shared
// subscriptions. The caller must have set m.readers.
func (w *worker) routedEvent(m *publication, members []picked) event.Event {
	e := messageEvent(event.Routed, cmp.Or(m.from, m.willOf), m.msg)
	if m.from != nil {
		e.Conn = m.from.view().io
	}
	r := &w.routed
	name := m.msg.Topic()
	*r = event.Route{To: r.To[:0], Will: m.willOf != nil}
	for i := range m.entry.Subs {
		switch sub, _ := m.entry.For(&m.entry.Subs[i], m.isFrom(m.entry.Subs[i].To)); {
		case sub == nil || sub.To.ended() || w.historyOmits(sub, m):
		case w.viaStore(sub, m.msg):
			if w.mayRead(sub.To, name, m.readers) {
				r.To = append(r.To, Recipient{ClientID: sub.To.ClientID(), Stored: true})
			}
		case w.reaches(sub.To, name, m.readers):
			r.To = append(r.To, Recipient{ClientID: sub.To.ClientID()})
		case sub.Opts&route.Durable != 0 && len(r.Absent) < maxRecipients && w.mayRead(sub.To, name, m.readers):
			r.Absent = append(r.Absent, sub.To.ClientID())
		}
	}
	if w.b.cluster != nil {
		w.b.cluster.SubscribersElsewhere(m.msg, func(s store.Subscriber) bool {
			if s.Misses && len(r.Absent) < maxRecipients {
				r.Absent = append(r.Absent, s.Name)
			} else if !s.Misses && len(r.Elsewhere) < maxRecipients {
				r.Elsewhere = append(r.Elsewhere, RemoteSubscriber{Name: s.Name, Node: s.Node})
			}
			return len(r.Absent)+len(r.Elsewhere) < 2*maxRecipients
		})
	}
	for _, k := range members {
		if k.member != nil {
			r.To = append(r.To, Recipient{ClientID: k.member.To.ClientID(), Shared: true, Stored: k.stored})
		}
	}
	e.Token = m.token
	e.Route = r
	return e
}

// reaches reports whether a client is connected and may read messages of a topic.
func (w *worker) reaches(s *session, topic []byte, check readCheck) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.connection() != nil && w.mayReadLocked(s, topic, check)
}

// publishedEvent returns the Published event for message i of the publication.
func (m *publication) publishedEvent(i int) event.Event {
	if i == 0 {
		return messageEvent(event.Published, m.from, m.msg)
	}
	return messageEvent(event.Published, m.from, &m.run[i].Publish)
}

// sentEvent returns the event for a message that is sent to a connected session. head is the packet without its
// payload. The caller holds s.mu.
func sentEvent(s *session, p *packet.Publish, head []byte) event.Event {
	e := s.io.Data.(*conn).packetEvent(event.Sent, head)
	e.Message = p
	return e
}

// storedEvent returns the event for the store's result for a message that the client has published.
func (c *conn) storedEvent(r storeResult) event.Event {
	e := c.event(event.Stored)
	e.Token = r.token
	e.Err = r.err
	return e
}
