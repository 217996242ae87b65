package replicated

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Each node has its own values below $SYS/broker/, so they are not published in the log. A record queues one for a
// forward that the node runs, and for no one else.

// QueueSys implements store.Cluster.
func (e *Engine) QueueSys(m *packet.Publish, forwards []string) bool {
	if !e.writes(sysFormat) {
		return false
	}
	for _, id := range forwards {
		e.mu.Lock()
		st := e.state.Load()
		_, wanted := st.sysTarget(m, id, st.node(st.self))
		e.mu.Unlock()
		if wanted {
			e.proposeSys(m, id)
		}
	}
	return true
}

func (e *Engine) proposeSys(m *packet.Publish, id string) {
	if e.room.refusal.Load() != nil {
		e.o.Dropped(id, m, store.DiskFull)
		return
	}
	e.propose(record{kind: kindQueueSys, name: id, msg: m}, completion(func(err error) {
		if err != nil { // the log is too slow, or the node is cut off
			e.o.Dropped(id, m, store.QueueFull)
		}
	}), 0)
}

// sysTarget returns the forward id as the target for m, a $SYS message of the node from. ok is false if the forward
// runs on another node, or has no matching filter with route.Patient. A forward that is between two connections runs on
// no node, and does get the message.
func (st *state) sysTarget(m *packet.Publish, id string, from *node) (_ target, ok bool) {
	s := st.sessions[id]
	if s == nil || (s.node != nil && s.node != from) {
		return target{}, false
	}
	subs := st.matches.Find(m.Topic()).Subs
	i := slices.IndexFunc(subs, func(x route.Sub[*subscriber]) bool { return x.To.session == s && x.Opts&route.Patient != 0 })
	if i < 0 {
		return target{}, false
	}
	return target{s, newOptions(m.QoS(), m.Retain(), &subs[i], nil)}, true
}

func (st *state) queueSys(r *record) error {
	if st.format < sysFormat {
		return store.ErrDamaged
	}
	if t, ok := st.sysTarget(r.msg, r.name, st.writer); ok {
		m := st.newMessage(r.msg, st.now)
		m.publish = store.Stamp{Millis: st.wall, Position: m.serial}.On(r.msg)
		st.enqueueAll(m, []target{t}, sess.Unanswered)
	}
	return nil
}
