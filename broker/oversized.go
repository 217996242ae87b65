package broker

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The store on disk needs a multiple of a message's size as memory, again at each start. So a message that is too large
// for the memory limit never enters the store. It only goes to the clients that are connected, and their
// acknowledgements take the place of the commit; see oversized_confirm.go.

// isOversized reports whether a message is too large for the store of a single broker.
func (w *worker) isOversized(m *publication) bool {
	if w.opts.budget().CanStore(len(m.msg.Bytes())) {
		return false
	}
	return w.opts.Durability != "memory" && m.inbound.Kind(m.msg) != sess.Irreplaceable
}

// storeOversized handles a message that is too large for the store.
//
// It returns store.ErrTooLarge if the message would have to be retained or queued, and the publisher can be told so.
// Otherwise it stores an empty message with the same topic and no recipients. That removes an outdated retained
// message, and records the packet identifier of a QoS 2 message. If the publisher has to wait for subscribers,
// m.confirmation does that later.
func (w *worker) storeOversized(m *publication) (done bool, err error) {
	p := m.msg
	canBeTold := p.QoS() > 0 && (m.from == nil || m.from.ver >= packet.V5)
	retained := m.inbound.Retains(p, w.opts.Retain.Disabled)
	refused := canBeTold && (retained || w.needsStore(m))
	clear(m.to.targets)
	if refused {
		return true, store.ErrTooLarge
	}
	empty, err := packet.NewPublish(&Message{Topic: string(p.Topic()), QoS: p.QoS(), Retain: p.Retain()}, w.now)
	if err != nil {
		return true, err
	}
	if canBeTold && len(m.to.targets) > 0 {
		m.confirmation = w.b.newConfirmation(m, empty)
		return false, nil
	}
	done, err = w.b.store.Publish(empty, nil, m.inbound, m.completer, m.token)
	if err != nil && p.QoS() > 0 {
		return true, err
	}
	if retained {
		w.b.recordNotRetained(m.from, p)
	}
	return done, nil
}

// needsStore reports whether any recipient can get the message only from the store, because it is absent or is a
// forward. The message history does not count.
func (w *worker) needsStore(m *publication) bool {
	targets := make(map[store.Session]bool, len(m.to.targets))
	for _, t := range m.to.targets {
		targets[t.To] = true
	}
	for _, sub := range m.entry.Subs {
		if sub.Opts&route.Durable != 0 && targets[sub.To.store] && !w.b.isHistory(sub.To) && !sub.To.isConnectedClient() {
			return true
		}
	}
	return slices.ContainsFunc(m.to.picked, func(k picked) bool { return k.stored && !k.member.To.isConnectedClient() })
}

func (s *session) isConnectedClient() bool { return !s.forward && s.load.Load() >= 0 }

// deliverOversized sends a message that is too large for the store directly to a durable subscriber, or counts the
// loss. The message is not marked as shared, because a handover to another member would store it.
func (w *worker) deliverOversized(sub *route.Sub[*session], m *publication) {
	s := sub.To
	if s.ended() || !w.mayRead(s, m.msg.Topic(), m.readers) || w.historyOmits(sub, m) {
		return
	}
	if s.forward {
		w.b.recordOversized(s, m.msg)
		return
	}
	// The publisher does not wait for itself, because it may acknowledge nothing while it waits.
	if q, _ := sendsWith(sub, m.msg, 0); m.confirmation != nil && q > 0 && s != m.from {
		m.confirmation.await(s, w.keep(m.msg, &m.copies))
	}
	if !w.deliver(sub, m, 0) {
		w.b.recordOversized(s, m.msg)
		w.b.confirmDropped(s, m.kept, true)
	}
}

// largestSafePayload returns the largest payload size that the broker always accepts, or 0 if there is no limit.
func (w *worker) largestSafePayload() int {
	return sess.Limits{Bytes: w.opts.MaxPayloadSize}.Lower(0, w.b.shape.largestStored()).Bytes
}

// dropOversized gives up the oversized messages of a durable session whose connection has ended. They would otherwise
// hold the memory for as long as the client is away.
func (w *worker) dropOversized(s lockedSession) {
	if !s.durable() || s.memory() <= budget.AlwaysStored {
		return
	}
	w.giveUp(s, DropTooLarge, func(x *qos.Slot) bool {
		return x.Flags&qos.Durable == 0 && len(x.Msg.Bytes()) > budget.AlwaysStored
	})
}
