package broker

import (
	"bytes"
	"math"
	"math/rand/v2"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A tracked message carries its ID in its stamp, which clients can neither see nor forge. The store records what
// becomes of the copies in its queues. This file tells it about the direct deliveries, and about the fate of each
// message that has left its queue. outcomes.go publishes the results.

var errTopicTooLong = &packet.Error{Code: packet.TopicNameInvalid, Text: "the topic is too long to be tracked"}

// track returns a copy of p that is tracked. sender is the client ID of the publisher, and may be empty.
func (b *Broker) track(p *packet.Publish, sender string) (*packet.Publish, error) {
	if !b.store.CanTrack() {
		return nil, store.ErrCannotTrack
	}
	if len(outcome.Prefix)+len(p.Topic()) > math.MaxUint16 {
		return nil, errTopicTooLong
	}
	now := b.now()
	at := b.wall(now)
	stamp := store.Stamp{Millis: at.UnixMilli(), Publisher: sender, ID: outcome.NewID(at, rand.Uint64())}
	return p.KeepWithNote(uint32(now/1e9), stamp.Append(nil)), nil
}

// trackByRule is like track if a rule asks for it, and otherwise returns p. During a rolling upgrade, it only warns.
func (b *Broker) trackByRule(o *Options, p *packet.Publish, sender string) (*packet.Publish, error) {
	if !o.messages.tracks(p) {
		return p, nil
	}
	tracked, err := b.track(p, sender)
	if err == store.ErrCannotTrack {
		if isDue(&b.outcomes.lastWarning, b.now(), time.Hour) {
			b.log.Warn("messages are sent without tracking", "topic", string(p.Topic()), "err", err)
		}
		return p, nil
	}
	return tracked, err
}

// trackingOf describes a tracked message for the store, except for its direct deliveries.
func (w *worker) trackingOf(m *publication) *store.Tracking {
	p := m.msg
	stamp, _ := store.ParseStamp(p.Note())
	var view Message
	p.View(&view)
	head := outcome.Head{
		ID: stamp.ID, Topic: string(p.Topic()), Published: stamp.Millis, Sender: stamp.Publisher,
		Correlation: bytes.Clone(view.Correlation), Retain: p.Retain(),
	}
	if rule := w.opts.messages.find(p); rule != nil {
		head.Latest = rule.Latest
	}
	if m.from != nil && m.from.ver < packet.V5 {
		head.PacketID = p.ID
	}
	return &store.Tracking{Head: head, MaxSize: w.opts.outcomeLimits().MaxSize}
}

// refusalCounter is the Completer of a tracked message with QoS 0, which a cluster may refuse after the call.
type refusalCounter struct {
	b    *Broker
	from *session
	msg  *packet.Publish
}

// Done implements store.Completer.
func (c refusalCounter) Done(_ uint64, err error) {
	if err == store.ErrLedgerFull {
		c.b.recordStoreRefusal(c.from, c.msg, err)
	}
}

// listDirect completes the tracking of a message whose targets have been chosen. It includes absent subscribers,
// because only the delivery can tell for certain who is connected.
func (w *worker) listDirect(m *publication) {
	t := m.inbound.Tracking
	t.Direct = nil
	t.NoMember = false
	for i := range m.entry.Subs {
		t.Direct = w.appendDirect(t.Direct, &m.entry.Subs[i], m)
	}
	for _, k := range m.to.picked {
		if k.member == nil {
			t.NoMember = true
		} else if !k.stored {
			t.Direct = append(t.Direct, k.member.To.recipientID())
		}
	}
}

// appendDirect appends the client ID of a subscriber once for each copy that it gets directly.
func (w *worker) appendDirect(clientIDs []string, sub *route.Sub[*session], m *publication) []string {
	for c := range m.entry.Copies(sub, m.isFrom(sub.To)) {
		if !w.viaStore(c, m.msg) && !sub.To.ended() && w.mayRead(sub.To, m.msg.Topic(), m.readers) {
			clientIDs = append(clientIDs, sub.To.recipientID())
		}
	}
	return clientIDs
}

// recipientID returns the client ID under which a session gets rows in the ledger. An in-process subscription gets one
// that the ledger ignores.
func (s *session) recipientID() string {
	if v := s.view(); v.reachable && v.io == nil {
		return ForwardPrefix
	}
	return s.ClientID()
}

// outcomeRulesOut reports whether a message is tracked, and the outcome of a session says that it never arrives.
func (b *Broker) outcomeRulesOut(s *session, m *packet.Publish) bool {
	return store.IsTracked(m) && b.store.Ledger().RulesOut(store.TrackedID(m), s.ClientID())
}

// settleDirect reports the fate of a direct delivery, if its message is tracked. m may be nil.
func (b *Broker) settleDirect(s *session, m *packet.Publish, f outcome.Fate) {
	if m != nil && store.IsTracked(m) {
		b.store.SettleDirect(store.TrackedID(m), s.ClientID(), f)
	}
}

// settle reports the fate of a message that the session has taken, from the store or directly. The caller holds s.mu.
func (b *Broker) settle(s *session, x *qos.Slot, f outcome.Fate) {
	if s.store != nil && x.Flags&qos.Durable != 0 {
		s.store.Settle(x.LSN, f)
	} else {
		b.settleDirect(s, x.Msg, f)
	}
}
