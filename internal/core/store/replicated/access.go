package replicated

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The state must not depend on the access rules, which each node has for itself. So the node that writes a message to
// the log asks its rules, and the record names the sessions that may not read it. The subscriber's node asks again
// before it sends a message.

func (e *Engine) filters() bool { return e.o.Filters != nil && e.writes(plainFormat) && e.o.Filters() }

// forbidden returns the numbers of those sessions whose clients may not read a message, in order. sessions is called
// with the lock.
func (e *Engine) forbidden(m *packet.Publish, sessions func(*state) []*session) (numbers []uint64) {
	if !e.filters() {
		return nil
	}
	e.mu.Lock()
	var readers []*store.Reader
	for _, s := range sessions(e.state.Load()) {
		if r := s.asReader(); r != nil {
			readers = append(readers, r)
		}
	}
	e.mu.Unlock()
	if len(readers) == 0 {
		return nil
	}
	for _, r := range e.o.Forbidden(m.Topic(), readers) {
		numbers = append(numbers, r.Session)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// asReader returns nil if it is not known who the client is.
func (s *session) asReader() *store.Reader {
	if s.reader == nil && s.connection != (store.Connection{}) {
		s.reader = &store.Reader{ClientID: s.clientID, Connection: s.connection, Session: s.number}
	}
	return s.reader
}

// candidates returns the sessions that a message may be queued or chosen for.
func (st *state) candidates(m *packet.Publish) (all []*session) {
	for _, sub := range st.matches.Find(m.Topic()).Subs {
		if g := sub.To.group; g != nil {
			all = append(all, g.members...)
		} else if sub.Queues(uint8(m.QoS()), m.Retain(), st.rules.QueueQoS0) && !sub.To.ended() {
			all = append(all, sub.To.session)
		}
	}
	return all
}

// Subscribers implements store.Cluster.
func (e *Engine) Subscribers(topic []byte) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.state.Load().matches.Find(topic).Subs)
}

// SubscribersElsewhere implements store.Cluster.
func (e *Engine) SubscribersElsewhere(m *packet.Publish, f func(store.Subscriber) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	for _, sub := range st.matches.Find(m.Topic()).Subs {
		var x store.Subscriber
		switch s := sub.To.session; {
		case sub.To.group != nil:
			x.Name = sub.To.group.name
		case s.ended:
			continue
		case s.node == nil:
			x.Name, x.Misses = s.clientID, !sub.Queues(uint8(m.QoS()), m.Retain(), st.rules.QueueQoS0)
		case s.node.name != st.self:
			x.Name = s.clientID
			x.Node = s.node.name
		default:
			continue
		}
		if !f(x) {
			return
		}
	}
}

// unchecked is a presence message that the state has queued for an absent client, without the access rules. Before
// format 7 it is a will.
type unchecked struct {
	session *session
	serial  uint64
	msg     *packet.Publish
}

// noteUnchecked lets the node of the block check a will that was just given to st.targets.
func (st *state) noteUnchecked(will *packet.Publish) {
	if i, found := slices.BinarySearchFunc(st.broadcasts, st.serial, bySerial); found {
		st.broadcasts[i].unchecked = true
	}
	if st.writer.name != st.self {
		return
	}
	for _, t := range st.targets {
		q := &t.session.queue
		for i := len(q.entries) - 1; t.session.node == nil && i >= 0 && q.entries[i].message != nil; i-- {
			if q.entries[i].message.serial != st.serial {
				break
			}
			st.effects.unchecked = append(st.effects.unchecked, unchecked{t.session, q.first + uint64(i), will})
		}
	}
}

// check withdraws the wills that their clients may not read. Before Recover it only remembers them, because the
// access rules may depend on the catalog.
func (e *Engine) check(wills []unchecked) {
	if len(wills) == 0 {
		return
	}
	e.mu.Lock()
	if !e.recovered {
		e.unchecked = append(e.unchecked, wills...)
		wills = nil
	}
	e.mu.Unlock()
	for _, w := range wills {
		if forbidden := e.forbidden(w.msg, func(*state) []*session { return []*session{w.session} }); forbidden != nil {
			e.propose(record{kind: kindForbid, name: w.session.clientID, serial: w.serial, forbidden: forbidden}, nil, 0)
		}
	}
}
