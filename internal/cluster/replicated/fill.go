package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A published message is "underway" until it has passed through the log and appears in its queues. A node cannot see
// the underway messages of other nodes, and a lagging node also sees outdated queues. To avoid overfilling a queue,
// every node follows two rules:
//
//  1. It limits its underway messages to its share of the free room that it sees, and to its share of sharedReserve.
//  2. It leaves room for everything that the first rule allows the other nodes.

// sharedReserve is the percentage of a queue that a node keeps free for messages from other nodes that are still on
// their way through the log.
const sharedReserve = 40

// amount is a number of messages and their bytes.
type amount struct{ messages, bytes int }

// queueEstimate holds the figures from which a node predicts how full a queue will become.
type queueEstimate struct {
	limits   sess.Limits
	nodes    int
	queued   amount
	lowest   amount // the shortest that the queue has been since its client connected
	underway amount // from this node
}

// expected computes store.Fill.Expected: how full the queue is likely to become, in percent, with a new message of the
// given size. Each node may fill only a share of the queue with messages that are still on their way through the log.
// The result reaches store.FullFrom when this node has used up its share.
func (o *queueEstimate) expected(size int) int {
	ownPart := store.FullFrom * (o.nodes - 1) * o.limits.Percent(o.underway.messages, o.underway.bytes, 0) / sharedReserve
	return min(100, max(o.percentWith(o.nodes, size), ownPart))
}

// withReserve returns store.Fill.WithReserve. The result reaches store.FullFrom when only the room reserved for the
// other nodes is left.
func (o *queueEstimate) withReserve() int {
	const full = store.FullFrom
	room := max(0, full-o.limits.Percent(o.lowest.messages, o.lowest.bytes, 0))
	reserved := min(sharedReserve, room*(o.nodes-1)/o.nodes)
	return min(100, full*o.percentWith(1, 0)/(full-reserved))
}

// percentWith predicts how full the queue will be, in percent. It adds up the queued messages, one new message of the
// given size, and this node's messages that are still on their way through the log. The last amount is multiplied by
// the parameter times.
func (o *queueEstimate) percentWith(times, size int) int {
	bytes := min(int64(times)*int64(o.underway.bytes), 1<<30)
	return o.limits.Percent(o.queued.messages+times*o.underway.messages, o.queued.bytes+int(bytes), size)
}

// Underway implements store.Cluster.
func (e *Engine) Underway() int {
	empty := queueEstimate{limits: e.o.Rules.Queue, nodes: max(1, int(e.writer.nodes.Load())), underway: e.underway()}
	return empty.expected(0)
}

// Backlog implements store.Cluster.
func (e *Engine) Backlog() int64 { return e.writer.messageBytes.Load() }

func (e *Engine) underway() amount {
	return amount{int(e.writer.messages.Load()), int(min(e.writer.messageBytes.Load(), 1<<30))}
}

// Fills implements store.Cluster.
func (e *Engine) Fills(o store.Offer, all []store.Fill) []store.Fill {
	forbidden := e.forbiddenOffer(o)
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	e.writer.nodes.Store(int64(len(st.nodes)))
	totals := sess.Totals{Messages: st.queued, Bytes: st.queuedBytes, Crowd: o.Crowd}
	ahead := e.underway()
	waitsFor := func(s *session, granted packet.QoS) bool {
		connected := s.node != nil && !s.ended
		return min(o.QoS, granted) > 0 && connected && !s.isForward() && !s.isIn(forbidden)
	}
	fillOf := func(s *session) store.Fill {
		q := &s.queue
		limits := st.limitsOf(s).Within(totals, q.messages, q.bytes)
		subs := s.subs.len()
		size := o.AllCopies(o.Size, subs)
		messages := sess.WithCopies(q.messages, o.AllCopies(1, subs))
		next := queueEstimate{
			limits: limits, nodes: max(1, len(st.nodes)), queued: amount{messages, q.bytes}, lowest: q.lowest,
			underway: amount{o.AllCopies(ahead.messages, subs), o.AllCopies(ahead.bytes, subs)},
		}
		return store.Fill{
			Of: s.clientID, Taken: s.taken,
			Percent: limits.Percent(messages, q.bytes, size), Expected: next.expected(size), WithReserve: next.withReserve(),
		}
	}
	found := st.matches.Find(o.Topic)
	o.Further = countGroups(found.Subs) + found.FurtherCopies()
	for i := range found.Subs {
		s := found.Subs[i].To.session
		g := found.Subs[i].To.group
		if g == nil {
			sub, _ := found.For(&found.Subs[i], s.clientID == o.Publisher)
			if sub != nil && waitsFor(s, packet.QoS(sub.QoS)) {
				all = append(all, fillOf(s))
			}
			continue
		}
		var group store.GroupFill
		for _, s := range g.members {
			if waitsFor(s, s.subs.get(g.name).Options.QoS()) {
				group.Add(fillOf(s))
			} else if s.node != nil && s.isIn(forbidden) {
				group.Partial = true
			}
		}
		if group.Members > 0 {
			all = append(all, group.Fill(g.name))
		}
	}
	return all
}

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
	return e.forbidden(m, func(st *state) []*session { return st.candidates(m, false) })
}

// acknowledged adds an acknowledged message to the client's progress counter. m is nil if a full queue dropped the
// message after it was sent.
func (s *session) acknowledged(m *message) {
	size := 0
	if m != nil {
		size = m.size()
	}
	s.taken += sess.Progress(size)
}
