package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// picked is the member of a shared subscription that was chosen to get a message.
type picked struct {
	group  *route.Group[*session]
	member route.Sub[*session]
	found  bool
}

// pickMember chooses a member. If it gets the message from the store, it becomes a target, else deliverToMember serves
// it after the store has accepted the message.
func (t *worker) pickMember(g *route.Group[*session], m *publication) {
	p := m.msg
	sub, ok := g.Pick(route.Strategy(t.opts.Shared), t.memberKey(m.from, g), rank)
	for range 8 { // the access rules may allow another member to read the message
		if !ok || t.mayRead(sub.To, p.Topic()) {
			break
		}
		sub, ok = g.Pick(route.Strategy(t.opts.Shared), t.random(), rank)
	}
	if ok && p.QoS() > 0 && sub.QoS > 0 && sub.To.durable() {
		t.addTarget(&sub, nil, p, qos.Shared)
		if l := sub.To.load.Load(); l >= 0 { // an estimate until its own loop updates the load
			sub.To.load.CompareAndSwap(l, l+1)
		}
		return
	}
	t.picked = append(t.picked, picked{g, sub, ok})
}

// deliverToMember delivers to the chosen member, or to another one if it has just disconnected.
func (t *worker) deliverToMember(k *picked, m *publication) bool {
	p := m.msg
	viaStore := func() bool {
		return k.found && m.kept != nil && k.member.To.durable() && p.QoS() > 0 && k.member.QoS > 0
	}
	for range 3 { // Pick prefers members that are connected
		if !k.found || viaStore() {
			break
		}
		if t.deliver(&k.member, nil, p, m.kept, qos.Shared) {
			return true
		}
		k.member, k.found = k.group.Pick(route.Strategy(t.opts.Shared), t.random(), rank)
	}
	if viaStore() {
		t.addTarget(&k.member, nil, p, qos.Shared)
		last := t.targets[len(t.targets)-1:]
		if _, err := t.b.store.Publish(m.kept, last, store.Inbound{Redelivery: true}, ignoreResult{}, 0); err == nil {
			return true
		}
	}
	t.b.recordDrop(nil, p, DropNoMember)
	return false
}

// redistribute gives the messages that s has not processed to other members of its shared subscriptions.
func (t *worker) redistribute(s *session, unprocessed []store.Delivery) {
	for _, d := range unprocessed {
		left, expired := d.Msg.Left(t.now)
		if expired { // [MQTT-3.3.2-5]
			t.b.recordDrop(s, d.Msg, DropExpired)
			continue
		}
		g := t.groupOf(s, d.Msg)
		if g == nil { // s has unsubscribed, or was the last member
			t.b.recordDrop(s, d.Msg, DropNoMember)
			continue
		}
		t.enc.Reset(d.Msg, left)
		t.expiry = left
		t.beginReadCheck(d.Msg.Topic())
		t.targets = t.targets[:0]
		sub, ok := g.Pick(route.Strategy(t.opts.Shared), t.random(), rank)
		t.deliverToMember(&picked{g, sub, ok}, &publication{msg: d.Msg, kept: d.Msg})
	}
}

// groupOf returns the shared subscription through which s got a message, or nil.
func (t *worker) groupOf(s *session, m *packet.Publish) *route.Group[*session] {
	for _, sub := range s.subs() {
		f, err := topic.ParseFilter(sub.filter())
		if err == nil && f.Share != "" && topic.Match(f.Filter, string(m.Topic())) {
			return t.b.table.Group(f)
		}
	}
	return nil
}

// memberKey is what Random and Sticky choose by: a random number, or the publisher.
func (t *worker) memberKey(from *session, g *route.Group[*session]) uint64 {
	if t.opts.Shared == Sticky && from != nil {
		return t.b.hash(from.ClientID())
	}
	return t.random()
}

// random is a xorshift generator. It only has to spread load.
func (t *worker) random() uint64 {
	t.seed ^= t.seed << 13
	t.seed ^= t.seed >> 7
	t.seed ^= t.seed << 17
	return t.seed
}
