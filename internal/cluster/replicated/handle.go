package replicated

import (
	"math"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// handle gives one connection access to its session. It implements store.ClusterSession.
//
// A handle owns the session only while session.handle points to that handle. The log records that a handle writes carry
// the epoch of its connection, so they are ignored once the connection has lost the session.
type handle struct {
	e       *Engine
	state   *state
	session *session
	epoch   uint64
	expiry  uint32 // of the claim
	sink    store.ClusterSink

	// Only the connection sets these; see Announce and SetDeparture.
	presence  string
	departure store.Departure

	cutOff          atomic.Bool
	hasTracked      atomic.Bool  // the broker has got a tracked message from the session
	retainedWaiting atomic.Int32 // calls of QueueRetained that are not applied yet
	retainedBytes   atomic.Int64 // of their messages
	tail            atomic.Uint64

	// Guarded by the engine's lock.
	next              uint64 // the serial from which Next continues
	taken, takenBytes int    // number and size of the queued messages before next
	notified          bool   // Ready was called, and Next has not emptied the queue since
	awaitPubrec       map[uint16]uint64
	fetched           []fetched // in the order of the queue
	reading           bool
	leaving           map[uint64]bool // by serial: they are being handed on, and Next skips them
	hasSetQuota       bool            // SetQuota has written a record
	droppedInFlight   map[uint64]drop // by serial; see state_drops.go
}

func (h *handle) propose(r record, c store.Completer, tok uint64) (done bool) {
	r.epoch = h.epoch
	return h.e.propose(r, c, tok)
}

func (h *handle) Subscribe(subs []store.Sub, c store.Completer, tok uint64) (done bool) {
	return h.propose(record{kind: kindSubscribe, subs: subs}, c, tok)
}

func (h *handle) Unsubscribe(filters []string, c store.Completer, tok uint64) (done bool) {
	return h.propose(record{kind: kindUnsubscribe, filters: filters}, c, tok)
}

func (h *handle) RetainedQueued(sub store.Sub) { h.Subscribe([]store.Sub{sub}, nil, 0) }

func (h *handle) QueueRetained(name string, t store.Target) bool {
	m := h.e.RetainedMessage(name)
	if m == nil {
		return false
	}
	size := store.MessageSize(m)
	h.retainedWaiting.Add(1)
	h.retainedBytes.Add(size)
	r := record{kind: kindQueueRetained, name: name, options: deliveryOptions{subIDs: t.SubIDs, subID: t.SubID, qos: t.QoS, flags: t.Flags}}
	h.propose(r, completion(func(error) {
		h.retainedBytes.Add(-size)
		if h.retainedWaiting.Add(-1) == 0 { // the broker may wait for room, although nothing was queued
			h.sink.Ready()
		}
	}), 0)
	return true
}

// expiredEntry is a message that Next has passed over.
type expiredEntry struct {
	serial       uint64
	msg          *packet.Publish
	possiblySent bool
}

func (h *handle) Next(buf []store.Delivery, now uint32) (n int, more bool) {
	var expired []expiredEntry
	missing := false
	h.e.mu.Lock()
	if q := &h.session.queue; h.session.handle == h {
		for h.next = max(h.next, q.first); n < len(buf) && h.next < q.end(); h.next++ {
			e := &q.entries[h.next-q.first]
			if e.message == nil {
				continue
			}
			p := h.payload(e.message)
			if missing = p == nil && !h.leaving[h.next]; missing {
				break
			}
			h.taken++
			h.takenBytes += e.message.size()
			if h.leaving[h.next] {
				continue
			}
			if store.IsTracked(p) {
				h.hasTracked.Store(true)
			}
			if _, over := p.Left(now); over && !h.session.isHistory() { // [MQTT-3.3.2-5]
				expired = append(expired, expiredEntry{h.next, p, h.session.mayHaveSent(h.next, *e)})
				continue
			}
			buf[n] = e.at(h.next, h.session.resendBelow).delivery(h.next, p)
			n++
		}
		more = h.taken < q.messages
	}
	mustRead := missing && n == 0 // after n messages, the caller may have no room for the next one
	if mustRead {
		h.ask(len(buf))
	}
	h.notified = more
	if !more {
		h.tail.Store(0)
		h.keep(nil)
	}
	h.e.mu.Unlock()
	for _, x := range expired {
		h.Settle(x.serial, store.Expired.Fate(x.possiblySent))
		h.e.o.Dropped(h.session.clientID, x.msg, store.Expired)
	}
	return n, more && !mustRead
}

func (h *handle) Queued() (messages, bytes int) {
	h.e.mu.Lock()
	defer h.e.mu.Unlock()
	if h.session.handle != h {
		return 0, 0
	}
	q := &h.session.queue
	return q.messages - h.taken + int(h.retainedWaiting.Load()), q.bytes - h.takenBytes + int(h.retainedBytes.Load())
}

func (h *handle) Tail() uint64 { return h.tail.Load() }

func (h *handle) Ack(lsn ...uint64) {
	for _, serial := range lsn {
		h.propose(record{kind: kindAck, serial: serial}, nil, 0)
	}
}

func (h *handle) Settle(lsn uint64, f outcome.Fate) {
	h.propose(record{kind: kindAck, serial: lsn, fate: h.fateToRecord(lsn, f)}, nil, 0)
}

func (h *handle) RecordPublish(lsn uint64, id uint16, c store.Completer, tok uint64) (done bool) {
	h.e.mu.Lock()
	put(&h.awaitPubrec, id, lsn)
	h.e.mu.Unlock()
	return h.propose(record{kind: kindSent, serial: lsn, id: id, options: deliveryOptions{qos: 2}}, c, tok)
}

func (h *handle) RecordUnacknowledged(lsn uint64, id, rank uint16) {
	h.propose(record{kind: kindSent, serial: lsn, id: id, rank: rank, options: deliveryOptions{qos: 1}}, nil, 0)
}

func (h *handle) RecordPubrec(id uint16, f outcome.Fate, c store.Completer, tok uint64) (done bool) {
	h.e.mu.Lock()
	serial, waits := h.awaitPubrec[id]
	delete(h.awaitPubrec, id)
	h.e.mu.Unlock()
	return !waits || h.propose(record{kind: kindPubrec, serial: serial, fate: h.fateToRecord(serial, f)}, c, tok)
}

func (h *handle) RecordPubrel(id uint16, c store.Completer, tok uint64) (done bool) {
	return h.propose(record{kind: kindPubrel, id: id}, c, tok)
}

func (h *handle) Detach(expiry uint32, armed bool, c store.Completer, tok uint64) (done bool) {
	d := h.departure
	r := record{kind: kindDetach, expiry: expiry, armed: armed, name: d.Reason, traffic: d.Traffic, presence: h.presence}
	return h.propose(r, c, tok)
}

func (h *handle) Identify(c store.Connection) {
	h.e.adaptToFormat(&c)
	h.propose(record{kind: kindIdentify, connection: c}, nil, 0)
}

// SharedDeliveries implements store.Session. It skips messages from older releases whose group tag is short or missing.
// The returned messages may lack their payloads, because the state moves the messages itself.
func (h *handle) SharedDeliveries(want func(uint32) bool, from uint64) (some []store.Delivery, next uint64) {
	h.e.mu.Lock()
	defer h.e.mu.Unlock()
	q := &h.session.queue
	if h.session.handle != h || q.shared == 0 {
		return nil, 0
	}
	for serial := max(from, h.next, q.first); serial < q.end(); serial++ {
		switch e := &q.entries[serial-q.first]; {
		case e.message == nil || e.group <= math.MaxUint16 || h.leaving[serial] || !want(e.group):
		case len(some) == store.SharedAtOnce(q.messages):
			return some, serial
		default:
			some = append(some, e.delivery(serial, h.state.outline(e.message)))
		}
	}
	return some, 0
}

// reserve prevents Next from returning the message with the given serial. It returns false if Next has already passed
// the message, or if the session is lost.
func (h *handle) reserve(serial uint64) bool {
	h.e.mu.Lock()
	defer h.e.mu.Unlock()
	free := h.session.handle == h && serial >= max(h.next, h.session.queue.first)
	if free {
		put(&h.leaving, serial, true)
	}
	return free
}

func (h *handle) Decline(d store.Delivery) {
	h.propose(record{kind: kindHandOn, serial: d.LSN, forbidden: []uint64{h.session.number}}, nil, 0)
}

// Leave does nothing, because in a cluster the replicated state moves the messages of shared subscriptions to other
// members without the broker's help. For the same reason, End returns no messages.
func (h *handle) Leave() {}

func (h *handle) End(c store.Completer, tok uint64) (shared []store.Delivery, done bool) {
	return nil, h.Detach(0, false, c, tok)
}

// Flush implements store.ClusterSession by writing a record that changes nothing.
func (h *handle) Flush(c store.Completer, tok uint64) (done bool) { return h.Unsubscribe(nil, c, tok) }

func (h *handle) DropWill() { h.propose(record{kind: kindDropWill}, nil, 0) }

// Abandon implements store.ClusterSession. If this handle's claim created the session, Abandon ends the session,
// because the client never learned of it. If the session existed before, Abandon only detaches from it.
func (h *handle) Abandon() {
	if h.epoch == h.session.number {
		h.End(nil, 0)
	} else {
		h.Detach(h.expiry, false, nil, 0)
	}
}

func (h *handle) CutOff() bool { return h.cutOff.Load() }
