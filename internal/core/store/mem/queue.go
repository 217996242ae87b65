package mem

import (
	"sync"
	"sync/atomic"
	"unique"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// queue is a stored session with its queued messages, in order.
type queue struct {
	e  *Engine
	id string

	tail  atomic.Uint64                     // see Tail
	taken atomic.Pointer[map[uint64]uint16] // see takenMessages; nil if it would be empty; the map is guarded by mu
	left  bool                              // see Leave; guarded by Engine.ending

	mu         sync.Mutex // guards the fields below
	sink       store.Sink // the connection of the session, or nil
	items      []store.Delivery
	head       int // index of the first message in items
	bytes      int
	properties int // the bytes of the properties, which are not in bytes
	client     unique.Handle[store.Connection]
	lost       []loss     // unlock reports them
	own        *ownLimits // nil: it has no quota
	earliest   session.Earliest
	detached   uint32 // when its last connection ended, in Unix seconds
	lastID     uint16
	ended      bool
	ready      bool   // Ready was called, and Next has not emptied the queue since
	readyAt    uint32 // when the message that set ready was published
}

func (q *queue) attach(s store.Sink) {
	q.mu.Lock()
	q.sink = s
	q.ready = false
	if s == nil {
		q.detached = q.e.o.Now()
	}
	q.mu.Unlock()
}

// n returns the number of queued messages.
func (q *queue) n() int { return len(q.items) - q.head }

type loss struct {
	m   *packet.Publish
	why store.Reason
}

// unlock releases the lock, and reports the messages that were dropped meanwhile.
func (q *queue) unlock() {
	lost := q.lost
	q.lost = nil
	q.mu.Unlock()
	for _, l := range lost {
		switch l.why {
		case store.QueueFull:
			q.e.dropped.Add(1)
		case store.Expired:
			q.e.expired.Add(1)
		}
		q.e.o.OnDrop(q.id, l.m, l.why)
	}
}

// Fill implements session.Queue. The caller holds the lock.
func (q *queue) Fill() (messages, bytes int) { return q.n(), q.bytes }

// DropOldest implements session.Queue. The caller holds the lock.
func (q *queue) DropOldest() {
	d := q.pop()
	q.lose(&d, store.QueueFull)
}

// DropExpired implements session.Queue. The caller holds the lock.
func (q *queue) DropExpired() {
	now := q.e.o.Now()
	if !q.earliest.Reset(now) {
		return
	}
	q.remove(func(d *store.Delivery) (gone, last bool) {
		if gone = q.earliest.Sift(session.Deadline(d.Msg), now); gone {
			q.lose(d, store.Expired)
		}
		return gone, false
	})
}

// allQueues implements session.Queues. Its underlying queue is a fallback: DropOldest drops from that queue if no queue
// is large enough to be ranked.
type allQueues queue

func (a *allQueues) Fill() (messages, bytes int64) { return a.e.queued.Load(), a.e.wholeBytes() }

func (a *allQueues) Excess() session.Amount { return a.e.excess() }

func (a *allQueues) DropExpired() { a.e.DropExpired() }

func (a *allQueues) DropOldest() bool {
	q, large := a.e.largest.Largest()
	if !large {
		q = (*queue)(a)
	}
	q.mu.Lock()
	defer q.unlock()
	if q.n() == 0 {
		return large // another goroutine has emptied it
	}
	if a.e.lacksMemory(0) && q.isAboutToDeliver() { // a later message trims the other queues
		return false
	}
	q.DropOldest()
	return true
}

// isAboutToDeliver reports whether a connected client has only one message or a short burst, which has just arrived.
// All such bursts may take a further eighth of the memory. The queue is not empty. The caller holds the lock.
func (q *queue) isAboutToDeliver() bool {
	oldest := q.items[q.head].Msg
	if q.sink == nil || q.readyAt+1 < q.e.o.Now() {
		return false
	}
	overdrawn := q.e.wholeBytes() > int64(q.e.o.Memory)/8*3
	return q.n() == 1 || (!overdrawn && q.bytes+q.properties-int(store.WholeSize(oldest)) <= session.ShortBurst)
}

// offer describes m for the limit checks. It sets only the fields that are the same for all queues. The caller must not
// hold any queue's lock.
func (q *queue) offer(m *packet.Publish, kind session.Kind) session.Offer {
	whole := int(store.WholeSize(m))
	o := session.Offer{Size: int(store.MessageSize(m)), Kind: kind, AllFull: q.e.o.Limits.AllFull((*allQueues)(q), whole, kind)}
	if o.AllFull {
		o.EqualShare = q.e.equalShare(whole)
		o.Properties = len(m.Props())
	}
	return o
}

// describe sets the fields of o that depend on this queue. The caller holds the lock.
func (q *queue) describe(o *session.Offer) {
	o.Absent = q.sink == nil
	o.QueuedProperties = q.properties
	o.MaxQueued = q.e.o.Forwards.Room(q.id)
	if q.limits().Full(q.n(), q.bytes, o.Size) {
		q.describeRoom(o)
	}
}

// refuses returns a *store.QuotaError if the queue limits refuse the offered message.
func (q *queue) refuses(o session.Offer) error {
	q.mu.Lock()
	defer q.unlock()
	q.describe(&o)
	if refused, total := q.limits().Refuses(q, o); refused && !q.ended {
		return &store.QuotaError{ClientID: q.id, Total: total}
	}
	return nil
}

// QueueRetained implements store.Session. It looks up the retained message while holding the queue's lock, so that an
// old message is never queued behind its replacement. Publish retains a message before queuing it, so a concurrent
// replacement is either found by the lookup or queued afterwards.
func (q *queue) QueueRetained(name string, t store.Target) bool {
	m := q.e.RetainedMessage(name)
	if m == nil {
		return false
	}
	o := q.offer(m, session.Unanswered)
	q.mu.Lock()
	if m = q.e.RetainedMessage(name); m == nil || q.ended {
		q.unlock()
		return false
	}
	t.QoS = min(t.QoS, m.QoS())
	o.Size = int(store.MessageSize(m))
	q.putAndUnlock(m, &t, o)
	return true
}

// put queues a message within the limits, and notifies the connection.
func (q *queue) put(m *packet.Publish, t *store.Target, o session.Offer) {
	q.mu.Lock()
	q.putAndUnlock(m, t, o)
}

func (q *queue) putAndUnlock(m *packet.Publish, t *store.Target, o session.Offer) {
	var wake store.Sink
	o.QoS = t.QoS
	q.describe(&o)
	switch {
	case q.ended:
	case !q.limits().Admit(q, o):
		q.lost = append(q.lost, loss{m, store.QueueFull})
		if store.IsTracked(m) {
			q.missRow(m)
		}
	default:
		lsn := q.e.lsn.Add(1)
		deadline := session.Deadline(m)
		q.items = append(q.items, store.Delivery{
			Msg: m, SubIDs: t.SubIDs, LSN: lsn, SubID: t.SubID, Group: t.Group, ID: q.nextID(t.QoS), QoS: t.QoS, Flags: t.Flags,
		})
		if store.IsTracked(m) {
			q.openRow(m, lsn)
		}
		q.tail.Store(lsn + 1)
		q.count(+1, m)
		q.earliest.Add(deadline)
		q.e.noteDeadline(deadline)
		if !q.ready && q.sink != nil {
			wake = q.sink
			q.ready = true
			q.readyAt = m.At
		}
	}
	q.unlock()
	if wake != nil {
		wake.Ready()
	}
	if l := &q.e.o.Limits; l.Over(q.e.queued.Load(), q.e.wholeBytes(), 0) {
		l.Trim((*allQueues)(q))
	}
}

// nextID returns the packet identifier for a new message. The caller holds the lock.
func (q *queue) nextID(level packet.QoS) uint16 {
	if level == 0 {
		return 0
	}
	q.lastID = qos.Advance(q.lastID, 1)
	return q.lastID
}

// count updates the counters after m was added to items (messages is 1) or removed from it (messages is -1).
func (q *queue) count(messages int, m *packet.Publish) {
	e := q.e
	before := store.ExcessOf(q.limits(), q.id, q.n()-messages, q.bytes)
	was := store.QueueWeight(q.n()-messages, q.bytes+q.properties, before)
	bytes := messages * int(store.MessageSize(m))
	q.bytes += bytes
	e.queued.Add(int64(messages))
	e.queuedBytes.Add(int64(bytes))
	if properties := len(m.Props()); properties > 0 {
		q.properties += messages * properties
		e.propertyBytes.Add(int64(messages * properties))
	}
	q.recount(before, was)
}

// recount updates the engine's total excess and its ranking. before and was are the queue's former excess and weight.
// The caller holds the lock.
func (q *queue) recount(before session.Amount, was uint64) {
	e := q.e
	after := store.ExcessOf(q.limits(), q.id, q.n(), q.bytes)
	if after != before {
		e.excessMessages.Add(after.Messages - before.Messages)
		e.excessBytes.Add(after.Bytes - before.Bytes)
	}
	e.largest.Update(q, was, store.QueueWeight(q.n(), q.bytes+q.properties, after))
}

// remove calls classify for each queued message in order. The first result of classify says whether to remove the
// message, and the second whether to stop after it. The caller holds the lock.
func (q *queue) remove(classify func(*store.Delivery) (gone, last bool)) {
	const marked = 0 // no message has this number
	end := q.head
	for last := false; end < len(q.items) && !last; end++ {
		var gone bool
		if gone, last = classify(&q.items[end]); gone {
			q.items[end].LSN = marked
		}
	}
	kept := end // the messages that stay move back, so that the others end up at the front
	for i := end - 1; i >= q.head; i-- {
		if q.items[i].LSN != marked {
			kept--
			q.items[i], q.items[kept] = q.items[kept], q.items[i]
		}
	}
	for range kept - q.head {
		q.pop()
	}
}

// pop removes the oldest message. The caller holds the lock and has checked that the queue is not empty.
func (q *queue) pop() store.Delivery {
	d := q.items[q.head]
	q.items[q.head] = store.Delivery{}
	q.head++
	q.count(-1, d.Msg)
	switch {
	case q.head == len(q.items):
		q.head = 0
		q.tail.Store(0)
		if q.items = q.items[:0]; cap(q.items) > 64 {
			q.items = nil
		}
	case q.head >= 1024 && 2*q.head > len(q.items):
		k := copy(q.items, q.items[q.head:])
		clear(q.items[k:])
		q.items = q.items[:k]
		q.head = 0
	}
	return d
}

// Next implements store.Session.
func (q *queue) Next(buf []store.Delivery, now uint32) (n int, more bool) {
	q.mu.Lock()
	for n < len(buf) && q.n() > 0 {
		d := q.pop()
		if _, over := d.Msg.Left(now); over { // [MQTT-3.3.2-5]
			q.lose(&d, store.Expired)
			continue
		}
		if store.IsTracked(d.Msg) {
			q.noteTaken(d.LSN)
		}
		buf[n] = d
		n++
	}
	more = q.n() > 0
	q.ready = more
	q.unlock()
	return n, more
}

// Preview implements store.Previewer.
func (q *queue) Preview(index int) (_ *packet.Publish, lsn uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if index == store.Newest {
		index = q.n() - 1
	}
	if index < 0 || index >= q.n() {
		return nil, 0
	}
	return q.items[q.head+index].Msg, q.items[q.head+index].LSN
}

// Queued implements store.Session.
func (q *queue) Queued() (messages, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.n(), q.bytes
}

// Detach implements store.Session.
func (q *queue) Detach(uint32, bool, store.Completer, uint64) (done bool) {
	q.attach(nil)
	return true
}

// Leave implements store.Session.
func (q *queue) Leave() {
	q.e.ending.Lock()
	q.left = true
	q.e.ending.Unlock()
}

// End implements store.Session.
func (q *queue) End(store.Completer, uint64) (shared []store.Delivery, done bool) {
	return q.end(true), true
}

// end discards the session. If handsOn is set, it returns the messages of shared subscriptions, and drops the rest.
func (q *queue) end(handsOn bool) (shared []store.Delivery) {
	q.e.mu.Lock()
	if q.e.sessions[q.id] == q {
		delete(q.e.sessions, q.id)
	}
	q.e.mu.Unlock()
	q.Leave()
	q.mu.Lock()
	q.ended = true
	q.sink = nil
	for q.n() > 0 {
		if d := q.pop(); d.Flags&store.Shared != 0 && handsOn {
			shared = append(shared, d)
		} else {
			q.lose(&d, store.SessionEnded)
		}
	}
	for lsn := range q.takenMessages() {
		q.e.settle(lsn, store.SessionEnded.Fate(true))
	}
	q.taken.Store(nil)
	q.items = nil
	q.unlock()
	return shared
}

// SharedDeliveries implements store.Session.
func (q *queue) SharedDeliveries(want func(uint32) bool, from uint64) (some []store.Delivery, next uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range q.items[q.head:] {
		switch {
		case d.LSN < from || d.Flags&store.Shared == 0 || !want(d.Group):
		case len(some) == store.SharedAtOnce(q.n()):
			return some, d.LSN
		default:
			some = append(some, d)
		}
	}
	return some, 0
}

// Tail implements store.Session.
func (q *queue) Tail() uint64 { return q.tail.Load() }

// The state of subscriptions and QoS 2 messages need not be stored, as nothing survives a restart.

// Subscribe implements store.Session.
func (q *queue) Subscribe([]store.Sub, store.Completer, uint64) bool { return true }

// Identify implements store.Session.
func (q *queue) Identify(c store.Connection) {
	// Without these fields, the sessions of one user can share an interned Connection.
	c.Address = ""
	c.UserID = ""
	q.mu.Lock()
	q.client = unique.Make(c)
	q.mu.Unlock()
}

// RetainedQueued implements store.Session.
func (q *queue) RetainedQueued(store.Sub) {}

// Unsubscribe implements store.Session.
func (q *queue) Unsubscribe([]string, store.Completer, uint64) bool { return true }

// RecordUnacknowledged implements store.Session.
func (q *queue) RecordUnacknowledged(uint64, uint16, uint16) {}

// RecordPubrel implements store.Session.
func (q *queue) RecordPubrel(uint16, store.Completer, uint64) bool { return true }
