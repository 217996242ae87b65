package replicated

import (
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Recipients implements store.Cluster.
func (e *Engine) Recipients(m *packet.Publish) (all []store.Recipient) {
	const anyQoS = true
	forbidden := e.forbidden(m, func(st *state) []*session { return st.candidates(m, anyQoS) })
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	found := st.matches.Find(m.Topic())
	for i := range found.Subs {
		s := found.Subs[i].To.session
		queues := m.QoS() > 0 // an absent member is chosen only if it keeps the message
		if g := found.Subs[i].To.group; g != nil {
			s = st.nextMember(g, m, forbidden)
		} else if sub, _ := found.For(&found.Subs[i], false); sub != nil {
			queues = sub.Queues(uint8(m.QoS()), m.Retain(), st.rules.QueueQoS0)
		}
		if s == nil || s.ended || s.isForward() || s.isIn(forbidden) {
			continue
		}
		if s.node != nil || queues {
			all = append(all, store.Recipient{ClientID: s.clientID, Connected: s.node != nil})
		}
	}
	return all
}

// HasSubscription implements store.Cluster.
func (e *Engine) HasSubscription(topic []byte) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.state.Load().matches.Find(topic).Subs) > 0
}

// nextMember returns the member of g that would get m, or nil. It does not advance the group's turn.
func (st *state) nextMember(g *group, m *packet.Publish, forbidden []uint64) *session {
	turn := g.turn
	if m.QoS() == 0 {
		turn = g.localTurn
	}
	return st.pick(g, &turn, choiceFor(m, "", forbidden))
}

// noteResult gives the caller of a record that was just applied the details that it has asked for.
func (st *state) noteResult(c store.Completer, r *record) {
	switch c := c.(type) {
	case *pendingWithdrawal:
		c.dropped = r.withdrawal.dropped
	case *releaseTopic:
		st.noteResult(c.completer, r)
	case *store.Receipt:
		for _, t := range st.targets {
			entries := t.session.queue.entries
			last := len(entries) - 1
			if last < 0 || entries[last].message == nil || entries[last].message.serial != st.serial {
				c.Missed = append(c.Missed, t.session.clientID)
			}
		}
	}
}
