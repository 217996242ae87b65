package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// No queue shows a message before the log has it. So a queue is expected to get all that is on its way, and every node
// is assumed to have as much on its way as this one.

// Underway implements store.Cluster.
func (e *Engine) Underway() int {
	if e.socketsFill() {
		return 100
	}
	messages, bytes := e.underway()
	limits := e.o.Rules.Queue
	return limits.Percent(messages, bytes, 0)
}

func (e *Engine) underway() (messages, bytes int) {
	w := &e.writer
	nodes := max(1, w.nodes.Load())
	return int(nodes * w.messages.Load()), int(min(nodes*w.messageBytes.Load(), 1<<30))
}

// Fills implements store.Cluster.
func (e *Engine) Fills(o store.Offer, all []store.Fill) []store.Fill {
	forbidden := e.forbiddenOffer(o)
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	e.writer.nodes.Store(int64(len(st.nodes)))
	totals := sess.Totals{Messages: st.queued, Bytes: st.queuedBytes, Crowd: o.Crowd}
	ahead, aheadBytes := e.underway()
	now := e.now() + st.offset
	expected := func(s *session) bool { return now < s.expectedUntil || (s.since-st.offset)*1e6 < o.Started }
	waitsFor := func(s *session) bool {
		return (s.node != nil || expected(s)) && !s.ended && !s.isForward() && !s.isIn(forbidden)
	}
	sockets := e.socketsFill()
	fillOf := func(s *session, queued bool) store.Fill {
		if !queued {
			return e.socketFill(s)
		}
		q := &s.queue
		limits, subs := st.rules.Queue.Within(totals, q.messages, q.bytes), s.subs.len()
		size := o.AllCopies(o.Size, subs)
		return store.Fill{
			QueueName: store.QueueName{Of: s.clientID}, Taken: s.taken, Away: s.node == nil,
			Percent:  limits.Percent(q.messages, q.bytes, size),
			Expected: limits.Percent(q.messages+o.AllCopies(ahead, subs), q.bytes+o.AllCopies(aheadBytes, subs), size),
		}
	}
	found := st.matches.Find(o.Topic)
	o.Groups = countGroups(found.Subs)
	for i := range found.Subs {
		s, g := found.Subs[i].To.session, found.Subs[i].To.group
		if g == nil {
			sub, _ := found.For(&found.Subs[i], s.clientID == o.Publisher)
			queued := sub != nil && sub.Queues(uint8(o.QoS), false, st.rules.QueueQoS0)
			if sub != nil && waitsFor(s) && (queued || sockets && s.isElsewhere()) {
				all = append(all, fillOf(s, queued))
			}
			continue
		}
		var group store.GroupFill
		for _, s := range g.members {
			switch {
			case !waitsFor(s):
			case min(o.QoS, s.subs.get(g.name).Options.QoS()) > 0:
				group.Add(fillOf(s, true))
			case sockets && s.isElsewhere(): // state.pick does not know its socket, so each member counts
				all = append(all, fillOf(s, false))
			}
		}
		if group.Members > 0 {
			group.Of = g.name
			all = append(all, group.Fill)
		}
	}
	return all
}

// isElsewhere reports whether the client is connected to another node.
func (s *session) isElsewhere() bool { return s.node != nil && s.handle == nil }

func countGroups(subs []route.Sub[*subscriber]) (n int) {
	for i := range subs {
		if subs[i].To.group != nil {
			n++
		}
	}
	return n
}

// forbiddenOffer returns the numbers of the sessions whose clients may not read a message.
func (e *Engine) forbiddenOffer(o store.Offer) []uint64 {
	if !e.filters() {
		return nil
	}
	m, err := packet.NewPublish(&packet.Message{Topic: string(o.Topic), QoS: o.QoS}, 0)
	if err != nil {
		return nil
	}
	return e.forbidden(m, func(st *state) []*session { return st.candidates(m) })
}

// acknowledged counts the progress of a client. m is nil if a full queue has dropped the message since it was sent.
func (s *session) acknowledged(m *message) {
	size := 0
	if m != nil {
		size = m.size()
	}
	s.taken += sess.Progress(size)
}
