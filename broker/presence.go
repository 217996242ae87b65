package broker

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Presence messages say who is online; see Options.SysClients. A single broker publishes them while the connection owns
// its session, so those of the next connection come later. In a cluster the store publishes them. No client waits for
// them.

// hasPresence reports whether a connection with a session gets presence messages. The program's own clients do not.
func (c *conn) hasPresence(w *worker, s *session) bool {
	return w.opts.SysClients && !isPrivate(c.io.Listener().URL()) && !ownclient.Is(s.ClientID())
}

// endReason returns the reason of an "offline" message.
func (c *conn) endReason(err error) string {
	closed, byBroker := errors.AsType[*closeError](err)
	switch {
	case errors.Is(err, errDisconnected):
		return cause.ReasonDisconnected
	case byBroker && closed.code == packet.SessionTakenOver:
		return store.TakenOver
	case byBroker && closed.code == packet.KeepAliveTimeout:
		return cause.ReasonKeepAlive
	case byBroker && closed.code != packet.ServerShuttingDown:
		return cause.ReasonClosedBy + closed.text
	case c.b.draining.Load():
		return "broker stopped"
	}
	return store.ConnectionLost
}

func (node) sayOnline(_ *worker, c *conn) { c.s.inCluster().Announce() }

func (x single) sayOnline(w *worker, c *conn) {
	who := c.describe()
	name := store.PresenceTopic(c.s.ClientID())
	w.publishPresence(store.Online(name, x.b.store.RetainedMessage(name), who.ID, who.Username, who.Address, x.b.wall(w.nowNano)))
}

// sayOffline does nothing unless last says that its client is online.
func (w *worker) sayOffline(last *packet.Publish, reason string) {
	if p := store.Offline(last, reason, w.b.wall(w.nowNano)); p != nil {
		w.publishPresence(p)
	}
}

// publishPresence publishes like a will, which neither a full queue nor a full disk refuses.
func (w *worker) publishPresence(p *packet.Publish) {
	p.At, p.Nano = w.now, w.nowFraction()
	m := publication{msg: p, copies: copies{kept: p}, entry: w.find(p.Topic()), kind: sess.Irreplaceable}
	// An "offline" that is only retained may wait for another write to the disk, because a crash has the same result.
	m.inbound = store.Inbound{Presence: true, Unawaited: !store.SaysOnline(p) && m.entry.Durable == 0 && len(m.entry.Groups) == 0}
	w.withholdPresence(m)
}

// recoverPresence does nothing, because the store of a cluster publishes the presence messages.
func (node) recoverPresence() {}

func (x single) recoverPresence() {
	b := x.b
	w := b.borrow()
	defer b.giveBack(w)
	b.eachPresence(func(m *packet.Publish) { w.sayOffline(m, store.BrokerFailed) })
}

// forgetPresence removes the messages that are left when the option was turned off. Those that say "online" are from
// other nodes, which still have it.
func (b *Broker) forgetPresence() {
	if b.options().SysClients {
		return
	}
	b.eachPresence(func(m *packet.Publish) {
		if !store.SaysOnline(m) {
			b.store.ExpireRetained(m)
		}
	})
}

// eachPresence calls f for the retained presence messages. f may change them.
func (b *Broker) eachPresence(f func(*packet.Publish)) {
	for c, more := b.store.Retained(store.AllPresence), true; more; {
		var some []*packet.Publish
		more = c.Next(retainedNodes, func(_ string, m *packet.Publish) bool {
			some = append(some, m)
			return true
		})
		for _, m := range some {
			f(m)
		}
	}
}
