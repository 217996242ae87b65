package broker

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// publication is a message on its way to its subscribers.
type publication struct {
	outgoing // the caller sets only msg
	copies
	matches
	from *session // of the publisher; nil: the broker itself or a program
	kind sess.Kind

	to        *recipients // set by findTargets
	run       []received  // nil, or msg and the messages that go with it; distribute may shorten it
	storedRun bool        // see storeRun
	bypass    bool        // see storeMessage
	oversized bool        // see oversized.go
	matched   bool        // set by distribute: a subscriber gets it, or it is retained; the history does not count

	willOf       *session      // the session whose will it is
	confirmation *confirmation // nil unless the result is unconfirmed

	// These fields are passed to the store. If the result is pending, the store later calls completer with token.
	inbound   store.Inbound
	completer store.Completer
	token     uint64
}

// recipients are the subscribers of a message that are chosen before it is stored.
type recipients struct {
	targets []store.Target // the sessions that get it from the store
	picked  []picked       // the members of shared subscriptions
}

// isFrom reports whether a session has published the message, or has left it as its will [MQTT-3.8.3-3].
func (m *publication) isFrom(s *session) bool { return s == m.from || s == m.willOf }

// isWithheld reports whether the direct deliveries of the message are left to deliverWithheld.
func (m *publication) isWithheld() bool { return m.inbound.Presence }

// count returns the number of messages.
func (m *publication) count() int { return max(1, len(m.run)) }

// distribution is the result of distributing a message that was accepted.
type distribution uint8

const (
	delivered   distribution = iota // a subscriber gets it, or it is retained
	unmatched                       // no subscriber gets it
	pending                         // the store will call the completer
	unconfirmed                     // it is oversized, and the completer is called when its subscribers have answered
)

// refPayloadSize is the minimum size of a payload, in bytes, that is queued by reference instead of being copied.
const refPayloadSize = 4096

// distribute sends a message to all its subscribers.
//
// If the message is retained or goes to durable sessions, the store has to accept it first. If the store refuses, no
// subscriber gets the message, and distribute returns the store's error. If m holds several messages, the result
// describes the last message.
func (w *worker) distribute(m *publication) (distribution, error) {
	if store.IsTracked(m.msg) {
		m.inbound.Tracking = w.trackingOf(m)
	}
	// This branch is not a method of shape, because an interface call would make m escape to the heap.
	if w.b.cluster != nil {
		return w.distributeInCluster(m)
	}
	w.route(m)
	done := true
	if m.concernsStore() {
		var err error
		if done, err = w.commit(m); err != nil {
			return 0, err
		}
	}
	if w.wants(event.Published) {
		for i := range m.count() {
			w.emit(m.publishedEvent(i))
		}
	}
	queued := len(m.to.targets) > 0
	m.matched = w.deliverToAll(m) || m.msg.Retain()
	switch {
	case m.confirmation != nil:
		m.confirmation.Done(0, nil)
		return unconfirmed, nil
	case !done:
		return pending, nil
	case m.inbound.Redelivery && !queued: // only a stored session can take over a stored message
		return unmatched, nil
	case m.inbound.Redelivery || m.matched:
		return delivered, nil
	}
	return unmatched, nil
}

// route prepares a message, and chooses its recipients.
func (w *worker) route(m *publication) {
	expiry, _ := m.msg.Expiry()
	if m.kept != nil {
		expiry = w.remainingExpiry(m.kept)
	}
	m.topic = cmp.Or(m.topic, m.entry.Name())
	w.prepare(&m.outgoing, expiry)
	w.findTargets(m)
	if w.wants(event.Routed) {
		w.emit(w.routedEvent(m, m.to.picked))
	}
}

// concernsStore reports whether the store has to retain, queue or track the message, record its packet identifier, or
// delete a will.
func (m *publication) concernsStore() bool {
	return m.msg.Retain() || len(m.to.targets) > 0 || m.inbound.From != nil || m.inbound.WillOf != nil || m.inbound.Tracking != nil
}

// commit passes a message or a run to the store, and shortens the run to what the store has taken. done is false if the
// store will call the completer later.
func (w *worker) commit(m *publication) (done bool, err error) {
	switch {
	case m.run != nil:
		done, m.bypass, err = w.storeRun(m)
	case m.inbound.Tracking != nil && w.isOversized(m):
		err = store.ErrTooLarge
	case w.isOversized(m):
		m.oversized = true
		done, err = w.storeOversized(m)
	default:
		done, m.bypass, err = w.storeMessage(m)
	}
	if err != nil && len(m.run) <= 1 {
		return false, err
	}
	if err != nil { // the refused message is handled on its own next
		m.run = m.run[:len(m.run)-1]
		done = false
	}
	w.stored += m.count() * int(store.WholeSize(m.msg))
	return done, nil
}

// deliverToAll delivers a message to the recipients that do not get it from the store. It reports whether any
// subscriber counts as a recipient.
func (w *worker) deliverToAll(m *publication) (matched bool) {
	subscriptionsChanged := m.msg.Retain() && !m.oversized && w.b.table.Epoch() != m.epoch
	m.prepareRun()
	w.work += m.count() * len(m.entry.Subs) / deliveriesPerWork
	direct := !m.isWithheld()
	for i := 0; direct && i < len(m.entry.Subs); i++ {
		if w.deliverToSubscriber(&m.entry.Subs[i], m) {
			matched = true
		}
	}
	if subscriptionsChanged {
		w.deliverToNewSubscribers(m)
	}
	if direct && len(m.to.picked) > 0 {
		taken := w.deliverToMembers(m)
		matched = matched || taken
	}
	return matched
}

// findTargets chooses the members of shared subscriptions, and the sessions that get the message from the store. It
// sets m.to, which is valid until the next call.
func (w *worker) findTargets(m *publication) {
	m.to = &w.chosen
	m.to.targets = m.to.targets[:0]
	m.to.picked = m.to.picked[:0]
	for _, g := range m.entry.Groups {
		w.pickMember(g, m)
	}
	if !w.opts.Queue.QoS0 && !m.entry.Forward && (m.msg.QoS() == 0 || m.entry.Durable == 0) {
		return
	}
	for i := range m.entry.Subs {
		w.addTarget(&m.entry.Subs[i], m)
	}
}

// storeMessage passes a message to the store, for the sessions in m.to.targets. done is false if the store will call
// the completer later.
//
// bypass is true if the store cannot take the message and the publisher will not send it again. The caller then
// delivers the message directly to the connected subscribers.
func (w *worker) storeMessage(m *publication) (done, bypass bool, err error) {
	for {
		if m.inbound.Tracking != nil {
			w.listDirect(m)
		}
		done, err = w.b.store.Publish(w.keepForStore(m.msg, &m.copies, w.stampFor(m)), m.to.targets, m.inbound, m.completer, m.token)
		clear(m.to.targets) // but not its length, from which distribute sees that there were targets
		if err != store.ErrMemberEnded {
			break
		}
		w.findTargets(m)
	}
	if err == store.ErrNotRetained { // it is no refusal, so the deliveries go on
		m.completer.Done(m.token, err)
		return false, false, nil
	}
	// A will with QoS 2 is an exception: a store that has failed still has it, and publishes it after the restart.
	if err != nil && m.inbound.Kind(m.msg) != sess.Refusable && m.msg.QoS() < 2 && !m.inbound.NeedsCommit() {
		return true, true, nil
	}
	return done, false, err
}

// deliverToNewSubscribers delivers a retained message to clients that subscribed while it was being stored. They would
// otherwise miss it: they subscribed after it was routed, but before it was retained.
func (w *worker) deliverToNewSubscribers(m *publication) {
	served := make(map[*session]bool, len(m.entry.Subs))
	for _, sub := range m.entry.Subs {
		served[sub.To] = true
	}
	late := *m
	late.matches = w.match(m.msg.Topic())
	late.to = new(recipients)
	late.bypass = false
	for i := range late.entry.Subs {
		sub := &late.entry.Subs[i]
		if served[sub.To] {
			continue
		}
		w.addTarget(sub, &late)
		if store.IsTracked(m.msg) {
			for _, clientID := range w.appendDirect(nil, sub, &late) {
				w.b.store.AddDirect(store.TrackedID(m.msg), clientID)
			}
		}
		if !m.isWithheld() {
			w.deliverToSubscriber(sub, &late)
		}
	}
	if targets := late.to.targets; len(targets) > 0 {
		_, _ = w.b.store.Publish(m.kept, targets, store.Inbound{Redelivery: true}, ignoreResult{}, 0) // only a failed store refuses
	}
}

// viaStore reports whether a subscriber gets a message from the store.
func (w *worker) viaStore(sub *route.Sub[*session], p *packet.Publish) bool {
	return sub.Queues(uint8(p.QoS()), p.Retain(), w.opts.Queue.QoS0)
}

// stampFor returns the stamp with which a message is stored, or nil. Only forwards need one, and a tracked message
// has it already.
func (w *worker) stampFor(m *publication) []byte {
	if m.entry.Forward && len(m.to.targets) > 0 && m.inbound.Tracking == nil {
		return w.stampOf(m.from, m.inbound.Sender)
	}
	return nil
}

// keepForStore returns a copy of p for the store. stamp may be nil.
func (w *worker) keepForStore(p *packet.Publish, c *copies, stamp []byte) *packet.Publish {
	if stamp != nil {
		return w.keepWithStamp(p, c, stamp)
	}
	return w.keep(p, c)
}

// addTarget adds a subscriber to m.to.targets if it gets the message from the store.
func (w *worker) addTarget(sub *route.Sub[*session], m *publication) {
	if sub.Opts&route.Durable == 0 {
		return
	}
	union, copies := m.entry.For(sub, m.isFrom(sub.To))
	if union == nil || !w.viaStore(union, m.msg) || union.To.ended() {
		return
	}
	if !w.mayRead(union.To, m.msg.Topic(), m.readers) || w.historyOmits(union, m) {
		return
	}
	if copies == nil {
		m.to.targets = append(m.to.targets, targetOf(union, m.msg, 0))
	}
	for i := range copies {
		if w.viaStore(&copies[i], m.msg) {
			t := targetOf(&copies[i], m.msg, 0)
			t.SubIDs = m.entry.SeveralIDs(&copies[i])
			m.to.targets = append(m.to.targets, t)
		}
	}
}

// targetOf describes a delivery to one subscriber for the store. group is the tag of the shared subscription, or 0.
func targetOf(sub *route.Sub[*session], p *packet.Publish, group uint32) store.Target {
	q, flags := sendsWith(sub, p, group)
	return store.Target{To: sub.To.store, SubID: sub.ID, Group: group, QoS: q, Flags: flags}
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

// deliverToSubscriber calls deliverCopy for each copy that a session gets. In a run, the copies of one message stay
// together, so that the client can recognize them. The result reports whether the subscriber counts as a recipient.
func (w *worker) deliverToSubscriber(sub *route.Sub[*session], m *publication) (matched bool) {
	if !m.isFrom(sub.To) && m.entry.Overlaps == nil {
		return w.deliverCopy(sub, m)
	}
	union, copies := m.entry.For(sub, m.isFrom(sub.To))
	if copies == nil {
		return union != nil && w.deliverCopy(union, m)
	}
	run := m.run
	for i := range m.count() {
		if run != nil {
			m.run = run[i : i+1]
		}
		for j := range copies {
			if w.deliverCopy(&copies[j], m) {
				matched = true
			}
		}
		w.work += len(copies) / deliveriesPerWork
	}
	m.run = run
	return matched
}

// deliverCopy delivers a message for one subscription, unless the session gets it from the store. If m.bypass is set,
// the store has not taken the message, so a session without a connection loses it. The result reports whether the
// subscriber counts as a recipient.
func (w *worker) deliverCopy(sub *route.Sub[*session], m *publication) bool {
	stored := sub.Opts&route.Durable != 0 && w.viaStore(sub, m.msg) // the first test saves a call
	if stored && m.oversized {
		w.deliverOversized(sub, m)
	}
	if stored && sub.Opts&route.Forward != 0 && w.b.isHistory(sub.To) { // the store has counted what it loses
		return false
	}
	if stored && (m.oversized || !m.bypass) {
		return true
	}
	ok := w.deliver(sub, m, 0)
	if !ok {
		w.b.settleDirect(sub.To, m.msg, outcome.Drop(outcome.Offline, false))
	}
	if stored && !ok && !sub.To.ended() && w.mayRead(sub.To, m.msg.Topic(), m.readers) {
		w.b.recordDrop(sub.To, m.msg, DropDiskFull)
	}
	return ok
}
