package replicated

import (
	"iter"
	"math/bits"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// queue holds the messages of a session until they are acknowledged, or until their packet identifier is recorded.
//
// entries[i] has the serial first+i. Removing an entry from the middle leaves a gap, an entry without a message, so
// that the serials stay the same. entries[0] is never a gap, and the counters leave gaps out.
type queue struct {
	entries         []entry
	first           uint64
	messages, bytes int
	shared          int32 // messages of shared subscriptions
	earliest        sess.Earliest
	lowest          amount // see queueEstimate; differs from node to node
}

type entry struct {
	message          *message // nil: it was removed before earlier ones
	*deliveryOptions          // shared with other entries, and never changed
}

type deliveryOptions struct {
	subIDs *[]uint32 // if there are several
	subID  uint32
	id     uint16 // the packet identifier, if flags has store.Resend
	qos    packet.QoS
	flags  uint8
	group  uint32 // see group.owns
}

// optionSets interns delivery options, so that queue entries share them.
type optionSets [251]*deliveryOptions

func (sets *optionSets) of(o deliveryOptions) *deliveryOptions {
	slot := &sets[(o.subID<<10^o.group^uint32(o.id)^uint32(o.flags)<<2^uint32(o.qos))%uint32(len(sets))]
	if *slot == nil || **slot != o {
		*slot = new(o)
	}
	return *slot
}

// flight is an in-flight message with the packet identifier that the next connection has to reuse. After the PUBREC,
// its entry is empty.
type flight struct {
	entry
	id, rank uint16
}

func (q *queue) end() uint64 { return q.first + uint64(len(q.entries)) }

func (o deliveryOptions) delivery(serial uint64, p *packet.Publish) store.Delivery {
	return store.Delivery{
		Msg: p, LSN: serial, SubIDs: o.subIDs, SubID: o.subID, Group: o.group, ID: o.packetID(serial), QoS: o.qos, Flags: o.flags,
	}
}

// refusal returns a *store.QuotaError if a full queue among st.targets refuses p. Its side effects do not depend on the
// order of the sessions.
func (st *state) refusal(p *packet.Publish, kind sess.Kind) (err error) {
	if !st.rules.Queue.MayRefuse(kind) {
		return nil
	}
	o := st.offer(int(store.MessageSize(p)), kind)
	for _, t := range st.targets {
		o := o
		st.addTo(&o, t.session)
		limits := st.limitsOf(t.session)
		if refused, total := limits.Refuses(st.queueOf(t.session, o), o); refused && err == nil {
			err = &store.QuotaError{ClientID: t.session.clientID, Total: total}
		}
	}
	return err
}

// offer describes a message for the limit checks of all its queues. Every queue sees the same free room, so the order
// of the queues does not matter.
func (st *state) offer(size int, kind sess.Kind) sess.Offer {
	st.offered = size
	allFull := st.rules.Queue.AllFull((*allQueues)(st), size, kind)
	o := sess.Offer{Size: size, Kind: kind, AllFull: allFull}
	st.describeRoom(&o)
	return o
}

// addTo sets the fields of o that depend on the session s.
func (st *state) addTo(o *sess.Offer, s *session) {
	o.Absent = s.node == nil
	if !sess.UsesBurstRoom(s.clientID) {
		o.FreeAfterGrace = sess.Room{}
	}
	o.MaxQueued = s.connection.MaxQueued
	o.History = o.MaxQueued > 0 && st.exemptsHistory() && s.isHistory()
}

// enqueueAll queues a message for each target, within the queue limits. The order of the targets does not affect the
// result.
func (st *state) enqueueAll(m *message, to []target, kind sess.Kind) {
	o := st.offer(m.size(), kind)
	st.work += len(to)
	for _, t := range to {
		st.catchUp(t.session)
		st.enqueue(m, t, o)
	}
	st.trim(len(to))
}

// enqueue adds m to one queue within that queue's limits, and reports whether m was queued. Call openCopy or moveCopy
// before, and trim afterwards.
func (st *state) enqueue(m *message, t target, o sess.Offer) (queued bool) {
	st.addTo(&o, t.session)
	o.QoS = t.options.qos
	st.shrinkInFormat1(t.session, o.Size)
	limits := st.limitsOf(t.session)
	queued = limits.Admit(st.queueOf(t.session, o), o)
	if queued {
		st.push(t.session, m, t.options)
	} else {
		st.reportLoss(t.session, m, store.QueueFull)
		st.closeCopy(t.session, m, store.QueueFull.Fate(false))
	}
	return queued
}

// trim drops messages until the queues are within their total limits. added is the number of messages just queued. If
// the queues are far above the limits, as after a change of the rules, the work is spread over several blocks.
func (st *state) trim(added int) {
	st.offered = 0
	st.trimmable = added + 1 + max(0, st.limit-st.work)/removalWork
	st.rules.Queue.Trim((*allQueues)(st))
}

// oneQueue implements session.Queue.
type oneQueue struct {
	*state
	s     *session
	offer sess.Offer
}

// queueOf returns the queue of s as a session.Queue, for checking the offer o. The result is valid until the next call.
func (st *state) queueOf(s *session, o sess.Offer) *oneQueue {
	st.scratch = oneQueue{st, s, o}
	return &st.scratch
}

func (q *oneQueue) Fill() (messages, bytes int) { return q.s.queue.messages, q.s.queue.bytes }

func (q *oneQueue) DropOldest() { q.drop(q.s, q.s.queue.first, store.QueueFull) }

// allQueues implements session.Queues, without the histories.
type allQueues state

func (a *allQueues) Fill() (messages, bytes int64) {
	if !(*state)(a).exemptsHistory() {
		return a.queued, a.queuedBytes
	}
	return a.queued - a.historyQueued, a.queuedBytes - a.historyBytes
}

func (a *allQueues) Excess() sess.Amount { return a.excess }

func (a *allQueues) DropOldest() bool {
	st := (*state)(a)
	if a.trimmable == 0 && st.worksInSteps() {
		a.interrupted = true
		return false
	}
	s := a.largest.first()
	// Histories are not trimmed. Fill does not count them, so some other queue must have messages.
	if st.exemptsHistory() && s.isHistory() {
		key := a.largest.rankOf(s).key
		a.largest.set(s, 0)
		defer a.largest.set(s, key)
		return a.DropOldest()
	}
	a.trimmable--
	st.drop(s, s.queue.first, store.QueueFull)
	return true
}

// all yields the entries with their serials. The caller may remove and add entries during the iteration. Added entries
// are not yielded.
func (q *queue) all() iter.Seq2[uint64, entry] {
	return func(yield func(uint64, entry) bool) {
		for serial, end := q.first, q.end(); serial < end; serial = max(serial+1, q.first) {
			if e := q.entries[serial-q.first]; e.message != nil && !yield(serial, e) {
				return
			}
		}
	}
}

// drop removes a queued message and reports it as lost.
func (st *state) drop(s *session, serial uint64, why store.Reason) {
	h := s.handle
	taken := h != nil && serial < h.next && !h.leaving[serial]
	e := st.remove(s, serial)
	m := e.message
	st.spend(removalWork)
	mayBeUnderway := s.node != nil && why != store.Withdrawn // only the client's node knows
	st.closeCopy(s, m, why.Fate(e.possiblySent || mayBeUnderway))
	if why == store.QueueFull && s.node != nil && st.settlesDrops() {
		st.dropForConnected(s, serial, m, taken)
	} else {
		st.reportLoss(s, m, why)
	}
	st.unreference(m)
}

func (st *state) push(s *session, m *message, o deliveryOptions) {
	st.unsaved.entry(s, s.queue.end())
	if n := len(s.queue.entries); n >= 16 && n == cap(s.queue.entries) { // the queues of a broadcast must not all grow in one block
		s.queue.entries = append(make([]entry, 0, n+n/4+int(s.number%64)*n/128), s.queue.entries...)
	}
	e := entry{m, st.options.of(o)}
	s.queue.entries = append(s.queue.entries, e)
	st.reference(m)
	st.count(s, +1, &e)
	if h := s.handle; h != nil {
		h.tail.Store(s.queue.end())
		if !h.notified {
			h.notified = true
			st.effects.ready = append(st.effects.ready, h)
		}
	}
}

// removed is an entry that has left its session.
type removed struct {
	entry
	possiblySent bool // it was in flight, or a connection that was lost may have sent it
}

// remove takes an entry out of the queue and returns it. The caller takes over the entry's reference to its message,
// and calls closeCopy or moveCopy unless the message stays with the session. If no entry has the given serial,
// e.message is nil.
func (st *state) remove(s *session, serial uint64) (e removed) {
	q := &s.queue
	if serial < q.first || serial >= q.end() || q.entries[serial-q.first].message == nil {
		return e
	}
	e.entry = q.entries[serial-q.first]
	e.possiblySent = s.mayHaveSent(serial, e.entry)
	q.entries[serial-q.first] = entry{}
	for len(q.entries) > 0 && q.entries[0].message == nil {
		q.entries = q.entries[1:]
		q.first++
	}
	if len(q.entries) == 0 {
		q.entries = nil
	}
	st.unsaved.entry(s, serial)
	st.count(s, -1, &e.entry)
	if st.compactsQueues() && s.node == nil && !s.ended && len(q.entries) > 2*q.messages+64 {
		put(&st.sparse, s, true)
	}
	if h := s.handle; h != nil {
		delete(h.leaving, serial)
		if serial < h.next {
			h.taken--
			h.takenBytes -= e.message.size()
		}
	}
	return e
}

// compact closes the gaps that removed entries have left in the queues of absent clients. Otherwise gaps would
// accumulate for as long as an old message stays at the front of a queue.
func (st *state) compact() {
	for s := range st.sparse { // each changes only itself
		for serial := range s.queue.all() {
			if s.node != nil || s.ended || st.expiry == pass(s.number) { // the sweep may drop the rest, too
				break
			}
			e := st.remove(s, serial)
			st.push(s, e.message, e.at(serial, s.resendBelow))
			st.unreference(e.message)
		}
	}
	st.sparse = nil
}

// count updates the counters and rankings for an entry that was added to the queue of s (messages is 1) or removed from
// it (messages is -1).
func (st *state) count(s *session, messages int, e *entry) {
	q := &s.queue
	bytes := messages * e.message.size()
	if e.flags&store.Shared != 0 {
		q.shared += int32(messages)
		if q.shared == 1 && messages > 0 {
			st.noteHolder(s)
		}
	}
	if messages > 0 {
		deadline := e.message.deadline()
		q.earliest.Add(deadline)
		st.earliest.Add(deadline)
	}
	before := st.excessOf(s)
	q.messages += messages
	q.bytes += bytes
	q.lowest = amount{min(q.lowest.messages, q.messages), min(q.lowest.bytes, q.bytes)}
	if !s.ended {
		st.countInAll(s, messages, bytes)
		after := st.excessOf(s)
		st.excess = st.excess.Minus(before).Plus(after)
		st.rankQueue(s, after)
	}
}

// rankQueue updates the place of s in the ranking of the largest queues. The weight is rounded to a power of two, so
// that the rank changes rarely.
func (st *state) rankQueue(s *session, excess sess.Amount) {
	weight := store.QueueWeight(s.queue.messages, s.queue.bytes, excess)
	st.largest.set(s, -int64(bits.Len64(weight)))
}

// countInAll adds messages and bytes, which may be negative, to the totals of all queues.
func (st *state) countInAll(s *session, messages, bytes int) {
	st.queued += int64(messages)
	st.queuedBytes += int64(bytes)
	if s.isHistory() {
		st.historyQueued += int64(messages)
		st.historyBytes += int64(bytes)
	}
}
