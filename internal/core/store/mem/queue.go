package mem

import (
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// queue is a stored session with its queued messages, in order.
type queue struct {
	e  *Engine
	id string

	mu    sync.Mutex // guards the fields below
	sink  store.Sink // the connection of the session, or nil
	items []store.Delivery
	head  int // index of the first message in items
	bytes int
	ended bool
	ready bool // Ready was called, and Next has not emptied the queue since
}

func (q *queue) attach(s store.Sink) {
	q.mu.Lock()
	q.sink, q.ready = s, false
	q.mu.Unlock()
}

// n returns the number of queued messages.
func (q *queue) n() int { return len(q.items) - q.head }

// refuses returns the error for the publisher of m if the queue is full. It returns nil for a connected session, which
// is merely slow.
func (q *queue) refuses(m *packet.Publish) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := int(store.MessageSize(m)); q.sink == nil {
		switch {
		case q.e.o.Limits.Full(q.n(), q.bytes, n) && !q.e.o.Leaf.Covers(q.id):
			return &store.QuotaError{ClientID: q.id}
		case q.e.over(n):
			return &store.QuotaError{ClientID: q.id, Total: true}
		}
	}
	return nil
}

// QueueRetained implements store.Session. The message is looked up while the queue is locked. A newer message is
// retained before it is queued, so it is either found here or queued afterwards.
func (q *queue) QueueRetained(name string, t store.Target) bool {
	return q.put(nil, name, &t, q.e.lsn.Add(1))
}

// put queues m or, if m is nil, the retained message of name, and notifies the connection.
func (q *queue) put(m *packet.Publish, name string, t *store.Target, lsn uint64) bool {
	var dropped []*packet.Publish
	q.mu.Lock()
	if m == nil {
		m = q.e.RetainedMessage(name)
	}
	if m == nil || q.ended {
		q.mu.Unlock()
		return false
	}
	if name != "" {
		t.QoS = min(t.QoS, m.QoS())
	}
	l, n := &q.e.o.Limits, int(store.MessageSize(m))
	promised := l.Policy == session.Refuse && q.sink == nil // Publish has accepted it, but others may have been faster
	for !promised && l.Full(q.n(), q.bytes, n) && !q.e.o.Leaf.Covers(q.id) {
		if l.Policy != session.DropOldest {
			q.mu.Unlock()
			q.reportDropped(m)
			return true
		}
		dropped = append(dropped, q.pop().Msg)
	}
	if !promised && l.Policy != session.DropOldest && q.sink == nil && q.e.over(n) {
		q.mu.Unlock()
		q.reportDropped(m)
		return true
	}
	was := q.weight()
	q.items = append(q.items, store.Delivery{Msg: m, SubIDs: t.SubIDs, LSN: lsn, SubID: t.SubID, QoS: t.QoS, Flags: t.Flags})
	q.bytes += n
	q.e.queued.Add(1)
	q.e.queuedBytes.Add(int64(n))
	q.e.largest.Update(q, was, q.weight())
	sink := q.sink
	if q.ready {
		sink = nil
	}
	q.ready = q.ready || sink != nil
	q.mu.Unlock()
	if sink != nil {
		sink.Ready()
	}
	for _, m := range dropped {
		q.reportDropped(m)
	}
	q.e.relieve(q)
	return true
}

// reportDropped counts and reports a message for which there was no room. The caller must not hold the lock.
func (q *queue) reportDropped(m *packet.Publish) {
	q.e.dropped.Add(1)
	q.e.o.OnDrop(q.id, m, store.QueueFull)
}

// weight returns the size of the queue for Engine.largest.
func (q *queue) weight() uint64 { return store.QueueWeight(q.n(), q.bytes) }

// over reports whether all queues together have no room for a message of this size.
func (e *Engine) over(size int) bool {
	return e.o.Limits.Over(e.queued.Load(), e.queuedBytes.Load(), size)
}

// relieve drops messages from the largest queues, or from q, until all queues together are within their limits. The
// caller must not hold any lock.
func (e *Engine) relieve(q *queue) {
	l := &e.o.Limits
	if l.Policy != session.DropOldest || !l.Totals() {
		return
	}
	for l.TotalMessages > 0 && e.queued.Load() > l.TotalMessages ||
		l.TotalBytes > 0 && e.queued.Load() > 1 && e.queuedBytes.Load() > l.TotalBytes {
		most, ok := e.largest.Largest()
		if !ok {
			most = q
		}
		if !most.dropOldest() && most == q {
			return // the other queues have been emptied meanwhile
		}
	}
}

// dropOldest drops the oldest message. It returns false if the queue is empty.
func (q *queue) dropOldest() bool {
	q.mu.Lock()
	if q.n() == 0 {
		q.mu.Unlock()
		return false
	}
	m := q.pop().Msg
	q.mu.Unlock()
	q.reportDropped(m)
	return true
}

// pop removes the oldest message. The caller holds the lock and has checked that the queue is not empty.
func (q *queue) pop() store.Delivery {
	was := q.weight()
	d := q.items[q.head]
	q.items[q.head] = store.Delivery{}
	q.head++
	n := int(store.MessageSize(d.Msg))
	q.bytes -= n
	q.e.queued.Add(-1)
	q.e.queuedBytes.Add(int64(-n))
	q.e.largest.Update(q, was, q.weight())
	switch {
	case q.head == len(q.items):
		q.head = 0
		if q.items = q.items[:0]; cap(q.items) > 64 {
			q.items = nil
		}
	case q.head >= 1024 && 2*q.head > len(q.items):
		k := copy(q.items, q.items[q.head:])
		clear(q.items[k:])
		q.items, q.head = q.items[:k], 0
	}
	return d
}

// Next implements store.Session.
func (q *queue) Next(buf []store.Delivery, now uint32) (n int, more bool) {
	var expired []*packet.Publish
	q.mu.Lock()
	for n < len(buf) && q.n() > 0 {
		d := q.pop()
		if _, over := d.Msg.Left(now); over { // [MQTT-3.3.2-5]
			expired = append(expired, d.Msg)
			continue
		}
		buf[n] = d
		n++
	}
	more = q.n() > 0
	q.ready = more
	q.mu.Unlock()
	for _, m := range expired {
		q.e.expired.Add(1)
		q.e.o.OnDrop(q.id, m, store.Expired)
	}
	return n, more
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

// End implements store.Session.
func (q *queue) End(store.Completer, uint64) (shared []store.Delivery, done bool) {
	q.e.mu.Lock()
	if q.e.sessions[q.id] == q {
		delete(q.e.sessions, q.id)
	}
	q.e.mu.Unlock()
	var lost []*packet.Publish
	q.mu.Lock()
	q.ended, q.sink = true, nil
	for q.n() > 0 {
		if d := q.pop(); d.Flags&qos.Shared != 0 {
			shared = append(shared, d)
		} else {
			lost = append(lost, d.Msg)
		}
	}
	q.items = nil
	q.mu.Unlock()
	for _, m := range lost {
		q.e.o.OnDrop(q.id, m, store.SessionEnded)
	}
	return shared, true
}

// SharedDeliveries implements store.Session.
func (q *queue) SharedDeliveries() (shared []store.Delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range q.items[q.head:] {
		if d.Flags&qos.Shared != 0 {
			shared = append(shared, d)
		}
	}
	return shared
}

// The state of subscriptions and QoS 2 messages need not be stored, as nothing survives a restart.

// Subscribe implements store.Session.
func (q *queue) Subscribe([]store.Sub, store.Completer, uint64) bool { return true }

// RetainedQueued implements store.Session.
func (q *queue) RetainedQueued(store.Sub) {}

// Unsubscribe implements store.Session.
func (q *queue) Unsubscribe([]string, store.Completer, uint64) bool { return true }

// Ack implements store.Session.
func (q *queue) Ack(...uint64) {}

// RecordPublish implements store.Session.
func (q *queue) RecordPublish(uint64, uint16, store.Completer, uint64) bool { return true }

// RecordPubrec implements store.Session.
func (q *queue) RecordPubrec(uint16, store.Completer, uint64) bool { return true }

// RecordPubrel implements store.Session.
func (q *queue) RecordPubrel(uint16, store.Completer, uint64) bool { return true }
