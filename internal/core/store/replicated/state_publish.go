package replicated

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// message is kept once, for all queues that have it and as a retained message.
type message struct {
	serial     uint64
	at         int64
	publish    *packet.Publish // with At by this node's clock
	references int32
	unsavedAt  int32 // its index in unsaved.messages, unless it is saved
	saved      bool
}

// target is a session that a message is queued for.
type target struct {
	session *session
	options deliveryOptions
}

func (st *state) newMessage(p *packet.Publish, at int64) *message {
	p.At = st.localSecond(at)
	return &message{serial: st.nextSerial(), at: at, publish: p}
}

func (st *state) localSecond(at int64) uint32 { return uint32((at - st.offset) / 1000) }

func (m *message) size() int { return int(store.MessageSize(m.publish)) }

func (st *state) reference(m *message) {
	if m.references++; m.references == 1 {
		m.unsavedAt = int32(len(st.unsaved.messages))
		st.unsaved.messages = append(st.unsaved.messages, m)
	}
}

// unreference accepts nil.
func (st *state) unreference(m *message) {
	if m == nil {
		return
	}
	switch m.references--; {
	case m.references > 0:
	case m.saved:
		st.unsaved.messages = append(st.unsaved.messages, m)
	default:
		st.unsaved.messages[m.unsavedAt] = nil // its memory is free before the next checkpoint
	}
}

// publish gives a message to the subscriptions that exist at its place in the log. from is nil unless a client has
// published it, and id is 0 unless it has QoS 2.
func (st *state) publish(p *packet.Publish, from *session, id uint16, mayRefuse bool) error {
	a := store.Arrival{Msg: p, Queued: st.rules.QueueQoS0}
	if from != nil {
		a.Publisher = from.clientID
	}
	st.targets = st.targets[:0]
	matched := st.match(&a, from)
	defer clear(st.targets)
	checked := mayRefuse && st.rules.Queue.Policy == sess.Refuse
	if checked {
		if err := st.refusal(p); err != nil {
			return err
		}
	}
	if from != nil && id != 0 {
		put(&from.inbound, id, struct{}{})
		st.unsaved.session(from)
	}
	m := st.newMessage(p, st.now)
	if p.Retain() && !st.rules.NoRetain {
		st.retain(m)
	}
	st.enqueueAll(m, st.targets, checked)
	st.effects.arrivals = append(st.effects.arrivals, a)
	if !matched && !p.Retain() {
		return store.ErrUnmatched
	}
	return nil
}

// match fills st.targets and a.Members, and reports whether any subscription matches.
func (st *state) match(a *store.Arrival, from *session) (matched bool) {
	found := st.matches.Find(a.Msg.Topic())
	var groups []*group
	for _, sub := range found.Subs {
		s, ids := sub.To.session, found.More[sub.To]
		switch {
		case s == nil:
			groups = append(groups, sub.To.group)
			continue
		case s.ended, s == from && sub.Opts&route.NoLocal != 0: // [MQTT-3.8.3-3]
			continue
		case s == from:
			if own, ok := found.Own[sub.To]; ok {
				sub, ids = own.Sub, own.IDs
			}
		}
		matched = true
		o := newOptions(a.Msg, packet.QoS(sub.QoS), sub.ID, sub.Opts&route.RetainAsPublished != 0)
		if len(ids) > 1 {
			o.subID, o.subIDs = 0, new(slices.Sorted(slices.Values(ids)))
		}
		if o.qos > 0 || st.rules.QueueQoS0 {
			st.targets = append(st.targets, target{s, o})
		}
	}
	slices.SortFunc(groups, func(a, b *group) int { return cmp.Compare(a.name, b.name) })
	for _, g := range groups {
		switch t := st.pickMember(g, a.Msg, a.Publisher); {
		case t.options.qos > 0:
			st.targets = append(st.targets, t)
		case t.session.node == nil:
			st.reportDrop(nil, a.Msg, store.NoMember)
		case t.session.handle != nil:
			a.Members = append(a.Members, g.member(t.session))
		}
	}
	return matched || len(groups) > 0
}

func newOptions(p *packet.Publish, granted packet.QoS, subID uint32, retainAsPublished bool) deliveryOptions {
	o := deliveryOptions{qos: min(p.QoS(), granted), subID: subID} // [MQTT-3.8.4-8]
	if p.Retain() && retainAsPublished {                           // [MQTT-3.3.1-13]
		o.flags = store.Retain
	}
	return o
}

func (st *state) pickMember(g *group, p *packet.Publish, publisher string) target {
	s := g.pick(st.rules.Shared, &g.turn, publisher)
	st.unsaved.groups[g.name] = struct{}{}
	sub := s.subs[g.name]
	o := newOptions(p, sub.Options.QoS(), sub.ID, sub.Options.RetainAsPublished())
	o.flags |= store.Shared
	o.group = g.tag
	return target{s, o}
}

// redistribute gives a message of an ended session to another member of the group that it came through.
func (st *state) redistribute(e entry, groups []*group) {
	m := e.message
	for _, g := range groups {
		if cmp.Or(e.group, g.tag) == g.tag && topic.Match(g.filter.Filter, string(m.publish.Topic())) {
			st.enqueueAll(m, []target{st.pickMember(g, m.publish, "")}, false)
			return
		}
	}
	st.reportDrop(nil, m.publish, store.NoMember)
}

// refusal returns an error if an absent client in st.targets has no room for the message.
func (st *state) refusal(p *packet.Publish) error {
	limits, size := &st.rules.Queue, int(store.MessageSize(p))
	for _, t := range st.targets {
		switch s := t.session; {
		case s.node != nil:
		case limits.Full(s.queue.messages, s.queue.bytes, size):
			return &store.QuotaError{ClientID: s.clientID}
		case limits.Over(st.queued, st.queuedBytes, size):
			return &store.QuotaError{ClientID: s.clientID, Total: true}
		}
	}
	return nil
}

// retain replaces or removes the retained message of a topic. [MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7]
func (st *state) retain(m *message) {
	name := string(m.publish.Topic())
	if len(m.publish.Payload()) == 0 {
		st.removeRetained(name)
		return
	}
	if stored, _ := st.retainedIndex.SetRetained(m.publish); !stored {
		st.reportDrop(nil, m.publish, store.RetainedFull)
		st.removeRetained(name)
		return
	}
	st.reference(m)
	st.unreference(st.retained[name])
	st.retained[name] = m
	st.unsaved.retained[name] = struct{}{}
}

func (st *state) removeRetained(name string) {
	if m := st.retained[name]; m != nil {
		st.retainedIndex.RemoveRetained(name)
		st.unreference(m)
		delete(st.retained, name)
		st.unsaved.retained[name] = struct{}{}
	}
}

// correctTimes sets the times of all messages again. A node learns the cluster's time only at the end of the log.
func (st *state) correctTimes() {
	correct := func(m *message) {
		if m != nil && m.publish.At != st.localSecond(m.at) {
			p := *m.publish // others may be reading it
			p.At = st.localSecond(m.at)
			m.publish = &p
		}
	}
	for _, m := range st.retained {
		correct(m)
		st.retainedIndex.SetRetained(m.publish)
	}
	for _, s := range st.sessions {
		for _, e := range s.queue.entries {
			correct(e.message)
		}
		for _, f := range s.inflight {
			correct(f.message)
		}
	}
}
