package broker

import (
	"maps"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
)

// ownClients follows the connections of probes and of ctl, so that their share can be taken out of Stats. It reads the
// counters that each connection has anyway, and so costs a message nothing.
type ownClients struct {
	mu        sync.Mutex
	connected map[*conn]*session
	ended     ownShare // of the connections that have ended
	othersMax int64    // the most other clients at any time
}

// ownShare is what own clients have added to the counters.
type ownShare struct{ connects, in, out uint64 }

// add counts the messages of a connection. Stats has none of a private listener.
func (x *ownShare) add(c *conn, in, out uint64) {
	x.connects++
	if !isPrivate(c.io.Listener().URL()) {
		x.in += in
		x.out += out
	}
}

func (b *Broker) isOwnClient(clientID string) bool {
	return ownclient.Is(clientID) || ownclient.IsAgent(clientID, func(topic string) bool { return b.store.RetainedMessage(topic) != nil })
}

// IsOwnClient reports whether a client is one of Myelin's own, which includes the agents that have reported here.
func (p forProgram) IsOwnClient(clientID string) bool { return p.b.isOwnClient(clientID) }

// connect notes a client that Counters.Connected includes.
func (o *ownClients) connect(c *conn) {
	own := c.b.isOwnClient(c.s.ClientID())
	o.mu.Lock()
	defer o.mu.Unlock()
	if own {
		if o.connected == nil {
			o.connected = map[*conn]*session{}
		}
		o.connected[c] = c.s
	}
	c.b.stats.Connect()
	o.othersMax = max(o.othersMax, c.b.stats.Connected.Load()-int64(len(o.connected)))
}

// disconnect notes the end of a connection that has sent and received so many messages.
func (o *ownClients) disconnect(c *conn, in, out uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.connected[c] != nil {
		delete(o.connected, c)
		o.ended.add(c, in, out)
	}
	c.b.stats.Connected.Add(-1)
}

// StatsOfDevices is Stats without Myelin's own clients in the numbers of clients, sessions, subscriptions and messages.
// Bytes on the network, packets and losses still include them.
func (p forProgram) StatsOfDevices() Stats {
	b := p.b
	o := &p.b.own
	st := b.Stats()
	o.mu.Lock()
	share := o.ended
	connected := maps.Clone(o.connected)
	st.Connected = b.stats.Connected.Load() - int64(len(connected))
	st.ConnectedMax = o.othersMax
	o.mu.Unlock()
	for c, s := range connected {
		share.add(c, c.messages.Load(), s.view().sentMessages)
		b.subtractSession(&st, s.ClientID())
	}
	for _, id := range b.directory.forwards() {
		b.subtractSession(&st, id)
	}
	for qos := range st.Own.In {
		share.in += st.Own.In[qos]
		share.out += st.Own.Out[qos]
	}
	st.Connects -= min(st.Connects, share.connects)
	st.PublishIn -= min(st.PublishIn, share.in)
	st.PublishOut -= min(st.PublishOut, share.out)
	return st
}

// subtractSession takes a session out of figures that are a moment older. In a cluster they have all queues, but only
// the subscriptions of this node, and no session that another node holds.
func (b *Broker) subtractSession(st *Stats, clientID string) {
	i, ok := b.Session(clientID)
	if !ok {
		return
	}
	local, here := localSessions{b}.session(clientID)
	if here || i.Node == "" {
		st.Sessions = max(0, st.Sessions-1)
	}
	st.Subscriptions = max(0, st.Subscriptions-local.Subscriptions)
	if i.Expiry > 0 { // only the store's queues are counted
		st.Queued = max(0, st.Queued-i.Queued-i.Inflight)
		st.QueuedBytes = max(0, st.QueuedBytes-i.Bytes)
	}
}
