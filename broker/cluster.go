package broker

import (
	"bytes"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// In a cluster the store has all sessions, and the broker only those whose clients are connected to it. It takes a
// session from the store at the CONNECT, and forgets it when the connection ends. The store finds the subscribers that
// get a message with QoS 1 or 2, and the broker those with QoS 0.

// NewNode is New for a node of a cluster, whose store open returns. It is for `myelin serve`, and other modules cannot
// use it.
func NewNode(o Options, open func(store.Node) (store.Cluster, error)) (*Broker, error) {
	o.openCluster = open
	return New(o)
}

// node returns what the store of a cluster needs from the broker.
func (b *Broker) node(o *Options) store.Node {
	return store.Node{
		Rules: store.Rules{
			Queue: o.limits(), QueueQoS0: o.Queue.QoS0, Shared: route.Strategy(o.Shared),
			MaxRetained: o.Retain.MaxMessages, MaxRetainedBytes: o.Retain.MaxBytes, NoRetain: o.Retain.Disabled,
		},
		Now: b.now, Deliver: b.deliverArrivals, Dropped: b.storeDropped, Disconnect: b.disconnectHere,
		Expired: func() { b.stats.sessionsExpired.Add(1) },
	}
}

// completeClaim adds what a cluster has to know about the connection.
func (c *conn) completeClaim(t *worker, r *store.ClaimRequest) {
	who := c.describe()
	r.Connection = store.Connection{Username: who.Username, Address: who.Address, Listener: who.Listener, Version: c.ver}
	if r.CheckUser = c.userTag(t) != anyUser; r.CheckUser {
		r.User = who.Username
	}
	if r.Will != nil && bytes.HasPrefix(r.Will.Msg.Topic(), sysPrefix) { // each node has its own $SYS
		r.Will = nil
	}
}

// Evict implements store.ClusterSink.
func (k *storeSink) Evict() { k.c.signal(sigEvict) }

// HungUp implements store.ClusterSink.
func (k *storeSink) HungUp() bool { return k.c.io.HungUp() }

// refuseGivenUp refuses a CONNECT whose client has hung up, if it would evict a client that has not. A node that has
// stalled finds several attempts of one client, and reads them in any order.
func (c *conn) refuseGivenUp(t *worker) error {
	if owner := c.b.registry.connected(c.connect.id); owner != nil && c.io.HungUp() && !owner.io.HungUp() {
		return c.refuseConnect(t, packet.ServerUnavailable, "the client has hung up, and has another connection")
	}
	return nil
}

func (s *session) inCluster() store.ClusterSession { return s.store.(store.ClusterSession) }

// returnSession gives a session back to the cluster when its connection has ended.
func (b *Broker) returnSession(t *worker, s *session, w store.Completer) (done bool) {
	expiry := s.expiry.Load()
	if s.will != nil && min(s.will.Delay, expiry) == 0 {
		b.publishWill(t, s, true)
	}
	s.mu.Lock()
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool { // [MQTT-4.4.0-1]
		if id != 0 && x.QoS == 1 && x.Flags&qos.Durable != 0 {
			s.inCluster().RecordUnacknowledged(x.LSN, id)
		}
		return true
	})
	s.mu.Unlock()
	b.forgetSession(s)
	return s.store.Detach(expiry, s.will != nil, w, 0)
}

// forgetSession removes a session from this node.
func (b *Broker) forgetSession(s *session) {
	s.mu.Lock()
	s.load.Store(route.Never)
	if s.liveState != nil {
		s.out = sess.Out{}
		b.memoryQueues.update(s)
	}
	s.mu.Unlock()
	b.forgetSubscriptions(s)
}

// awaitsSubscription reports whether a PUBLISH has to wait for an earlier SUBSCRIBE. Clients send a request
// without waiting for the SUBACK, and would miss the response.
func (c *conn) awaitsSubscription() bool {
	return c.b.cluster != nil && c.calls != nil && c.calls.subscribes > 0
}

// answerPingInOrder sends a PINGRESP when the client's earlier packets have taken effect. Clients use it to learn that,
// for example after a retained message with QoS 0. The ping of an idle client does not use the log.
func (c *conn) answerPingInOrder(t *worker) error {
	published := c.flags&flagPublishStored != 0
	c.flags &^= flagPublishStored
	if !published && (c.calls == nil || len(c.calls.pending) == 0) {
		t.sendPingresp()
		return nil
	}
	begin := func(tok uint64) bool { return !published || c.s.inCluster().Flush(c, tok) }
	return c.callStore(t, begin, func(t *worker, _ error) error {
		err := c.onCommitted(t)
		if err == nil {
			t.sendPingresp()
		}
		return err
	})
}

// distributeInCluster is distribute for a node of a cluster. A message that goes through the store comes back to
// deliverArrivals, on every node.
func (t *worker) distributeInCluster(m *publication) (outcome, error) {
	if t.forwarder == nil {
		t.forwarder = t.b.cluster.NewForwarder()
	}
	if t.taps != nil {
		t.beginReadCheck(m.msg.Topic())
		t.targets, t.picked, t.recipients = t.targets[:0], t.picked[:0], t.recipients[:0]
		t.addTargets(m)
		t.tapRouted(m)
	}
	if t.observers != nil {
		observe(t.observers, m.from, Observation{Kind: Published, Message: m.msg})
	}
	a := store.Arrival{Msg: m.msg}
	if m.from != nil {
		a.Publisher, m.inbound.From = m.from.ClientID(), m.from.store
	}
	if m.willOf == nil {
		var forwarded bool
		if a.Members, forwarded = t.forwarder.Forward(m.msg, a.Publisher); forwarded {
			t.work += len(m.entry.Subs) / deliveriesPerWork
			t.deliverArrival(&a, m)
			return delivered, nil
		}
	}
	if _, err := t.b.store.Publish(m.msg, nil, m.inbound, m.completer, m.token); err != nil {
		return 0, err
	}
	return pending, nil
}

// deliverArrivals delivers messages from the cluster.
func (b *Broker) deliverArrivals(all []store.Arrival) {
	if !b.running.Load() {
		return
	}
	t := b.borrow()
	defer b.giveBack(t)
	for i := range all {
		a := &all[i]
		t.deliverArrival(a, &publication{msg: a.Msg, kept: a.Msg, entry: t.find(a.Msg.Topic())})
	}
}

func (t *worker) deliverArrival(a *store.Arrival, m *publication) {
	if len(m.entry.Subs)+len(a.Members) == 0 {
		return
	}
	if m.kept == nil && len(m.msg.Payload()) >= refPayloadSize && len(m.entry.Subs) > 1 {
		m.kept = t.keepMessage(m.msg)
	}
	t.expiry, _ = m.msg.Expiry()
	t.enc.Reset(m.msg, t.expiry)
	t.beginReadCheck(m.msg.Topic())
	for i := range m.entry.Subs {
		if to := m.entry.Subs[i].To; to.ClientID() == a.Publisher {
			m.from = to
		}
		sub, ids, ok := subscriptionFor(m, &m.entry.Subs[i])
		if ok && (sub.Opts&route.Durable == 0 || !a.Queued && min(m.msg.QoS(), packet.QoS(sub.QoS)) == 0) {
			t.deliver(sub, ids, m.msg, m.kept, 0)
		}
	}
	for _, x := range a.Members {
		sub := route.Sub[*session]{To: t.b.registry.lookup(x.ClientID), ID: x.SubID}
		if x.Retain {
			sub.Opts = route.RetainAsPublished
		}
		if sub.To == nil || !t.deliver(&sub, nil, m.msg, m.kept, qos.Shared) {
			t.b.recordDrop(nil, m.msg, DropNoMember)
		}
	}
}
