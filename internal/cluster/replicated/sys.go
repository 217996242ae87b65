package replicated

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Each node has its own values below $SYS/broker/, so these messages are not published to the whole cluster. If a
// forward on the node subscribes to such a message, a log record queues the message for that forward alone.

// QueueSys implements store.Cluster.
func (e *Engine) QueueSys(m *packet.Publish, forwards []string) {
	for _, id := range forwards {
		e.mu.Lock()
		st := e.state.Load()
		_, wanted := st.sysTarget(m, id, st.node(st.self))
		e.mu.Unlock()
		if wanted {
			e.proposeSys(m, id)
		}
	}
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

// sysTarget returns the target for queuing m for the forward with the given id. m is a $SYS message of the given node.
//
// ok is false if the forward runs on a different node, or has no matching filter with the flag route.Patient. A forward
// that currently runs on no node, because it is between two connections, does get the message.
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
	return target{s, newOptions(m.QoS(), m.Retain(), &subs[i])}, true
}

func (st *state) queueSys(r *record) {
	if t, ok := st.sysTarget(r.msg, r.name, st.writer); ok {
		m := st.newMessage(r.msg, st.now)
		m.publish = store.Stamp{Millis: st.wall, Position: m.serial}.On(r.msg)
		st.enqueueAll(m, []target{t}, sess.Unanswered)
	}
}
