package replicated

import (
	"math/bits"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// queue has the messages of a session until they are acknowledged, or until their packet identifier is recorded.
type queue struct {
	entries         []entry // the first one has a message
	first           uint64  // the serial of entries[0]; those of the others follow
	messages, bytes int
}

type entry struct {
	message *message // nil: it was removed before earlier ones
	deliveryOptions
}

type deliveryOptions struct {
	subIDs *[]uint32 // if there are several
	subID  uint32
	qos    packet.QoS
	flags  uint8
	group  uint16 // the tag of the shared subscription; 0: unknown
}

// flight is a message whose packet identifier the next connection has to use. It has no message after its PUBREC.
type flight struct {
	entry
	id uint16
}

func (q *queue) end() uint64 { return q.first + uint64(len(q.entries)) }

func (e *entry) delivery(serial uint64) store.Delivery {
	return store.Delivery{Msg: e.message.publish, LSN: serial, SubIDs: e.subIDs, SubID: e.subID, QoS: e.qos, Flags: e.flags}
}

// enqueueAll queues a message within the limits. The result does not depend on the order of the sessions. checked
// means that the message was not refused for lack of room, so absent clients must get it.
func (st *state) enqueueAll(m *message, to []target, checked bool) {
	limits, size := &st.rules.Queue, m.size()
	allFull := limits.Over(st.queued, st.queuedBytes, size)
	for _, t := range to {
		switch s := t.session; {
		case limits.Policy == sess.DropOldest:
			for s.queue.messages > 0 && limits.Full(s.queue.messages, s.queue.bytes, size) {
				st.dropOldest(s)
			}
		case checked && s.node == nil:
		case limits.Full(s.queue.messages, s.queue.bytes, size), allFull && s.node == nil:
			st.reportDrop(s, m.publish, store.QueueFull)
			continue
		}
		st.push(t.session, m, t.options)
	}
	for limits.Policy == sess.DropOldest && st.queued > 1 && limits.Over(st.queued-1, st.queuedBytes, 0) {
		st.dropOldest(st.largest.first())
	}
}

func (st *state) dropOldest(s *session) {
	m := st.remove(s, s.queue.first).message
	st.reportDrop(s, m.publish, store.QueueFull)
	st.unreference(m)
}

func (st *state) push(s *session, m *message, o deliveryOptions) {
	st.unsaved.entry(s, s.queue.end())
	s.queue.entries = append(s.queue.entries, entry{m, o})
	st.reference(m)
	st.count(s, +1, m.size())
	if h := s.handle; h != nil && !h.notified {
		h.notified = true
		st.effects.ready = append(st.effects.ready, h)
	}
}

// remove takes an entry out of the queue. The caller gets its reference to the message, which is nil if there was none.
func (st *state) remove(s *session, serial uint64) (e entry) {
	q := &s.queue
	if serial < q.first || serial >= q.end() || q.entries[serial-q.first].message == nil {
		return e
	}
	e, q.entries[serial-q.first] = q.entries[serial-q.first], entry{}
	for len(q.entries) > 0 && q.entries[0].message == nil {
		q.entries, q.first = q.entries[1:], q.first+1
	}
	if len(q.entries) == 0 {
		q.entries = nil
	}
	size := e.message.size()
	st.unsaved.entry(s, serial)
	st.count(s, -1, -size)
	if h := s.handle; h != nil && serial < h.next {
		h.taken, h.takenBytes = h.taken-1, h.takenBytes-size
	}
	return e
}

func (st *state) count(s *session, messages, bytes int) {
	q := &s.queue
	q.messages, q.bytes = q.messages+messages, q.bytes+bytes
	st.queued, st.queuedBytes = st.queued+int64(messages), st.queuedBytes+int64(bytes)
	st.largest.set(s, -int64(bits.Len64(store.QueueWeight(q.messages, q.bytes)))) // by powers of two, which change rarely
}

// sent records the packet identifier of a message. If a full queue has dropped the message since the broker took it,
// the identifier is in use all the same.
func (st *state) sent(s *session, serial uint64, id uint16, q packet.QoS) {
	if _, known := s.inflight[serial]; known {
		return
	}
	if e := st.remove(s, serial); e.message != nil || q == 2 {
		put(&s.inflight, serial, flight{e, id})
	}
}

func (st *state) acknowledge(s *session, serial uint64) {
	if f, ok := s.inflight[serial]; ok {
		delete(s.inflight, serial)
		st.unreference(f.message)
		return
	}
	st.unreference(st.remove(s, serial).message)
}
