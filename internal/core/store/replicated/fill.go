package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// No queue shows a message before the log has it, and a node that is behind sees an old queue. So a node cannot know
// what the others have on their way, and every node keeps to two rules:
//
//  1. What it has on its way takes no more than its part of the room that it sees, and of sharedReserve.
//  2. It leaves room for all that the first rule has allowed the others.

// sharedReserve is how many percent of a queue the messages of all other nodes may take while they are on their way.
const sharedReserve = 40

// amount is a number of messages and their bytes.
type amount struct{ messages, bytes int }

// outlook is what a node knows about a queue.
type outlook struct {
	limits   sess.Limits
	nodes    int
	queued   amount
	lowest   amount // the shortest that the queue has been since its client connected
	underway amount // from this node
}

// expected returns store.Fill.Expected for a message of this size. It reaches store.FullFrom where the first rule ends.
func (o *outlook) expected(size int) int {
	ownPart := store.FullFrom * (o.nodes - 1) * o.limits.Percent(o.underway.messages, o.underway.bytes, 0) / sharedReserve
	return min(100, max(o.percentWith(o.nodes, size), ownPart))
}

// withReserve returns store.Fill.WithReserve. It reaches store.FullFrom where the second rule ends.
func (o *outlook) withReserve() int {
	const full = store.FullFrom
	room := max(0, full-o.limits.Percent(o.lowest.messages, o.lowest.bytes, 0))
	reserved := min(sharedReserve, room*(o.nodes-1)/o.nodes)
	return min(100, full*o.percentWith(1, 0)/(full-reserved))
}

// percentWith returns how full the queue would be with a multiple of what is on its way, and a message of this size.
func (o *outlook) percentWith(times, size int) int {
	bytes := min(int64(times)*int64(o.underway.bytes), 1<<30)
	return o.limits.Percent(o.queued.messages+times*o.underway.messages, o.queued.bytes+int(bytes), size)
}

// Underway implements store.Cluster.
func (e *Engine) Underway() int {
	empty := outlook{limits: e.o.Rules.Queue, nodes: max(1, int(e.writer.nodes.Load())), underway: e.underway()}
	return empty.expected(0)
}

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
		return min(o.QoS, granted) > 0 && s.node != nil && !s.ended && !s.isForward() && !s.isIn(forbidden)
	}
	fillOf := func(s *session) store.Fill {
		q := &s.queue
		limits := st.rules.Queue.Within(totals, q.messages, q.bytes)
		subs := s.subs.len()
		size := o.AllCopies(o.Size, subs)
		next := outlook{
			limits: limits, nodes: max(1, len(st.nodes)), queued: amount{q.messages, q.bytes}, lowest: q.lowest,
			underway: amount{o.AllCopies(ahead.messages, subs), o.AllCopies(ahead.bytes, subs)},
		}
		return store.Fill{
			Of: s.clientID, Taken: s.taken,
			Percent: limits.Percent(q.messages, q.bytes, size), Expected: next.expected(size), WithReserve: next.withReserve(),
		}
	}
	found := st.matches.Find(o.Topic)
	o.Groups = countGroups(found.Subs)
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
			}
		}
		if group.Members > 0 {
			group.Of = g.name
			all = append(all, group.Fill)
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
