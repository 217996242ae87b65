package broker

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// publication is a message on its way to its subscribers.
type publication struct {
	msg *packet.Publish // may be a view into the loop's read buffer
	copies
	entry *route.Entry[*session] // the subscriptions that match
	from  *session               // of the publisher; nil: the broker itself or a program
	kind  sess.Kind

	run       []received // nil, or msg and the messages that go with it; distribute may shorten it
	storedRun bool       // see storeRun

	willOf *session // the session whose will it is

	// For the store. completer gets token if the outcome is pending.
	inbound   store.Inbound
	completer store.Completer
	token     uint64
}

// isFrom reports whether a session has published the message, or has left it as its will [MQTT-3.8.3-3].
func (m *publication) isFrom(s *session) bool { return s == m.from || s == m.willOf }

// outcome is what has become of a publication that was not refused.
type outcome uint8

const (
	delivered outcome = iota // a subscriber gets it, or it is retained
	unmatched                // no subscriber gets it
	pending                  // the store will call the completer
)

// refPayloadSize is the size from which payloads are queued by reference instead of being copied.
const refPayloadSize = 4096

// distribute sends a message to everyone who has subscribed to it. Sessions that outlive their connections, and
// retained messages, come first: the store has to accept the message for them. If it refuses, no subscriber gets the
// message, and distribute returns the store's error. For a run, the outcome is that of its last message.
func (t *worker) distribute(m *publication) (outcome, error) {
	if t.b.cluster != nil { // not a method of shape, through which m would move to the heap
		return t.distributeInCluster(m)
	}
	p := m.msg
	expiry, _ := p.Expiry()
	if m.kept != nil {
		expiry = t.remainingExpiry(m.kept)
	}
	m.topic = cmp.Or(m.topic, m.entry.Name())
	t.beginMessage(p, expiry)

	t.findTargets(m)
	t.tapRouted(m)
	done, bypass, outdated := true, false, false
	if p.Retain() || len(t.targets) > 0 || m.inbound.From != nil || m.inbound.WillOf != nil {
		var err error
		if m.run != nil {
			done, bypass, err = t.storeRun(m)
		} else {
			done, bypass, err = t.storeMessage(m)
		}
		if err != nil && len(m.run) <= 1 {
			return 0, err
		}
		if err != nil { // the refused message is handled on its own next
			m.run, done = m.run[:len(m.run)-1], false
		}
		outdated = p.Retain() && t.b.table.Epoch() != t.epoch
	}
	for i := range m.run {
		x := &m.run[i]
		expiry, _ = x.Expiry()
		x.enc.Reset(&x.Publish, expiry)
	}
	t.work += max(1, len(m.run)) * len(m.entry.Subs) / deliveriesPerWork
	t.observePublished(m)

	matched := p.Retain() || len(t.targets) > 0
	for i := range m.entry.Subs {
		if t.deliverToSubscriber(&m.entry.Subs[i], m, bypass) {
			matched = true
		}
	}
	if outdated {
		t.deliverToNewcomers(m)
	}
	if len(t.picked) > 0 && t.deliverToMembers(m, bypass) {
		matched = true
	}
	switch {
	case !done:
		return pending, nil
	case !matched:
		return unmatched, nil
	}
	return delivered, nil
}

// beginMessage prepares the worker to send a message, of whose expiry interval this much is left.
func (t *worker) beginMessage(p *packet.Publish, expiry uint32) {
	t.enc.Reset(p, expiry)
	t.expiry = expiry
	t.beginReadCheck(p.Topic())
}

// findTargets chooses the members of shared subscriptions, and puts the sessions that get the message from the store
// into t.targets.
func (t *worker) findTargets(m *publication) {
	t.targets, t.picked = t.targets[:0], t.picked[:0]
	for _, g := range m.entry.Groups {
		t.pickMember(g, m)
	}
	if !t.opts.Queue.QoS0 && !m.entry.Forward && (m.msg.QoS() == 0 || m.entry.Durable == 0) {
		return
	}
	for i := range m.entry.Subs {
		t.addTarget(&m.entry.Subs[i], m)
	}
}

// storeMessage gives the message to the store, with t.targets. bypass means that the store cannot take a message that
// its publisher will not send again. It is delivered directly to those who are connected.
func (t *worker) storeMessage(m *publication) (done, bypass bool, err error) {
	for {
		done, err = t.b.store.Publish(t.keepForStore(m, m.msg, &m.copies), t.targets, m.inbound, m.completer, m.token)
		clear(t.targets) // but not its length, from which distribute sees that there were targets
		if err != store.ErrMemberEnded {
			break
		}
		t.findTargets(m)
	}
	// A will with QoS 2 is an exception: a store that has failed still has it, and publishes it after the restart.
	if err != nil && m.inbound.Kind(m.msg) != sess.Refusable && m.msg.QoS() < 2 {
		return true, true, nil
	}
	return done, false, err
}

// deliverToNewcomers delivers a retained message to those who have subscribed while it was stored. They would otherwise
// miss it: they came too late for the first search, and too early to find the message retained.
func (t *worker) deliverToNewcomers(m *publication) {
	served := make(map[*session]bool, len(m.entry.Subs))
	for _, sub := range m.entry.Subs {
		served[sub.To] = true
	}
	m.entry, t.targets = t.find(m.msg.Topic()), t.targets[:0]
	for i := range m.entry.Subs {
		if sub := &m.entry.Subs[i]; !served[sub.To] {
			t.addTarget(sub, m)
			t.deliverToSubscriber(sub, m, false)
		}
	}
	if len(t.targets) > 0 {
		_, _ = t.b.store.Publish(m.kept, t.targets, store.Inbound{Redelivery: true}, ignoreResult{}, 0) // only a failed store refuses
		clear(t.targets)
	}
}

// viaStore reports whether a subscriber gets a message from the store.
func (t *worker) viaStore(sub *route.Sub[*session], p *packet.Publish) bool {
	return sub.Queues(uint8(p.QoS()), p.Retain(), t.opts.Queue.QoS0)
}

// keepForStore is keep for a message of m that the store gets.
func (t *worker) keepForStore(m *publication, p *packet.Publish, c *copies) *packet.Publish {
	if m.entry.Forward && len(t.targets) > 0 {
		return t.keepStamped(p, c, m.from)
	}
	return t.keep(p, c)
}

// addTarget adds a subscriber to t.targets if it gets the message from the store.
func (t *worker) addTarget(sub *route.Sub[*session], m *publication) {
	if sub.Opts&route.Durable == 0 {
		return
	}
	sub, ids := m.entry.For(sub, m.isFrom(sub.To))
	if sub != nil && t.viaStore(sub, m.msg) && !sub.To.ended() && t.mayRead(sub.To, m.msg.Topic()) {
		t.targets = append(t.targets, targetOf(sub, ids, m.msg, 0))
	}
}

// targetOf returns how a subscriber gets a message from the store. group is 0 unless it is a member.
func targetOf(sub *route.Sub[*session], ids []uint32, p *packet.Publish, group uint32) store.Target {
	q, flags := sendsWith(sub, p, group)
	return store.Target{To: sub.To.store, SubID: sub.ID, SubIDs: several(ids), Group: group, QoS: q, Flags: flags}
}

// sendsWith returns the QoS and the flags with which a subscriber gets a message.
func sendsWith(sub *route.Sub[*session], p *packet.Publish, group uint32) (_ packet.QoS, flags uint8) {
	q, retain := sub.Sends(uint8(p.QoS()), p.Retain())
	if retain {
		flags = qos.Retain
	}
	if group != 0 {
		flags |= qos.Shared
	}
	return packet.QoS(q), flags
}

// several returns subscription identifiers that outlive the call, or nil unless there are several.
func several(ids []uint32) *[]uint32 {
	if len(ids) > 1 {
		return new(ids)
	}
	return nil
}

// deliverToSubscriber delivers a message to one session, unless the store does. With bypass the store does not, and
// sessions without a connection lose the message.
func (t *worker) deliverToSubscriber(sub *route.Sub[*session], m *publication, bypass bool) bool {
	var ids []uint32
	if m.isFrom(sub.To) || m.entry.More != nil {
		if sub, ids = m.entry.For(sub, m.isFrom(sub.To)); sub == nil {
			return false
		}
	}
	stored := sub.Opts&route.Durable != 0 && t.viaStore(sub, m.msg) // the first test saves a call
	if stored && (!bypass || t.b.isHistory(sub.To)) {               // the store has counted what the history loses
		return true
	}
	ok := t.deliver(sub, ids, m, 0)
	if stored && !ok && !sub.To.ended() && t.mayRead(sub.To, m.msg.Topic()) {
		t.b.recordDrop(sub.To, m.msg, DropDiskFull)
	}
	return ok
}
