package broker

import (
	"cmp"
	"context"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A quota can replace the limits of a client's queue. A connection finds them in its meter, and passes them to the
// store, where they stay while the client is offline. When the options or the roles change, a review derives them again
// from each session's last connection. A single broker does the same when it starts.

// quotaSource identifies the options and the roles from which quotas were derived.
type quotaSource struct {
	opts       *Options
	rolesEpoch uint32
}

func (o *Options) quotaSource() quotaSource { return quotaSource{o, o.rolesEpoch()} }

// applyQueueQuota puts the quota of a client that is online into effect.
func (c *conn) applyQueueQuota(w *worker) {
	var q sess.Quota
	if w.opts.limitsQueues {
		q = c.meter(w).queue
	}
	if c.s.store != nil {
		c.s.store.SetQuota(q)
	}
	if w.opts != c.b.options() { // the review may be over already
		c.signal(sigQueueQuota)
	}
}

// memoryQuota returns the quota for the queue in memory. The caller holds s.mu.
func (s *session) memoryQuota(o *Options) sess.Quota {
	if !o.limitsQueues || s.connection() == nil {
		return sess.Quota{}
	}
	if c, ok := s.io.Data.(*conn); ok {
		if who := c.client.Load(); who != nil && who.meter != nil {
			return who.meter.queue
		}
	}
	return sess.Quota{}
}

// storedQuota returns the quota for the queue in the store. The session has such a queue.
func (s *session) storedQuota(o *Options) sess.Quota {
	if !o.limitsQueues { // this saves the store's lock
		return sess.Quota{}
	}
	return s.store.Quota()
}

// offlineClient describes a client by what the store knows. last is zero if its last connection is unknown.
func (b *Broker) offlineClient(clientID, owner string, last *store.Connection) *Client {
	who := b.storedClient(clientID, last)
	who.Username = cmp.Or(who.Username, owner)
	if _, roles := last.GrantAndRoles(); roles != nil {
		who.Grant = grantedRoles(roles)
	}
	return who
}

// grantedRoles are the roles in a client's credentials. They choose its quota, so the store keeps them in place of a
// grant that it does not need or cannot keep.
type grantedRoles []string

// Roles is called by rolesOf.
func (r grantedRoles) Roles() []string { return r }

// offlineQuota returns the quota that the options give to a stored session. For the arguments, see offlineClient.
func (b *Broker) offlineQuota(clientID, owner string, last *store.Connection) sess.Quota {
	o := b.options()
	if !o.limitsQueues || last.MaxQueued > 0 { // a forward has its own limit
		return sess.Quota{}
	}
	return o.quotaFor(b.offlineClient(clientID, owner, last)).queue
}

// reviewQueueQuotas derives the quotas of all queues again, if the options or the roles have changed. If done is
// false, it has to be repeated.
func (b *Broker) reviewQueueQuotas(ctx context.Context) (done bool) {
	source := b.options().quotaSource()
	if source == b.queueQuotas {
		return true
	}
	err := b.directory.updateQueueQuotas(ctx)
	if source.opts.limitsQueues || b.queueQuotas.limitsQueues() { // last, because a connection knows its client best
		b.registry.eachConnected(func(c *conn) { c.signal(sigQueueQuota) })
	}
	if err != nil {
		b.log.Debug("the quotas of queues are not in effect yet", "err", err)
		return false
	}
	b.queueQuotas = source
	return true
}

func (x quotaSource) limitsQueues() bool { return x.opts != nil && x.opts.limitsQueues }

func (d localSessions) updateQueueQuotas(ctx context.Context) error {
	b := d.b
	clients := b.optional.clients
	if clients == nil || (!b.options().limitsQueues && !b.queueQuotas.limitsQueues()) {
		return nil
	}
	b.registry.eachSession(func(s *session) {
		queue := s.durableQueue()
		if queue == nil || ctx.Err() != nil {
			return
		}
		if owner, last, ok := clients.LastClient(s.ClientID()); ok {
			queue.SetQuota(b.offlineQuota(s.ClientID(), owner, &last))
		}
	})
	return ctx.Err()
}

// durableQueue returns the stored queue of a persistent session, or nil.
func (s *session) durableQueue() store.Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.durable() {
		return nil
	}
	return s.store
}

// updateQueueQuotas covers the sessions of all nodes, so that a client does not depend on its own node staying up.
func (d clusterSessions) updateQueueQuotas(ctx context.Context) error {
	var changes []store.QuotaChange
	d.walkStore(0, func(s store.SessionInfo) bool {
		changes = d.b.appendQuotaChange(changes, &s)
		return ctx.Err() == nil
	})
	if len(changes) == 0 && !d.b.options().limitsQueues {
		return nil
	}
	return d.b.cluster.SetQuotas(ctx, changes)
}

// appendQuotaChange appends a change if the session has another quota than this node's options give it.
func (b *Broker) appendQuotaChange(changes []store.QuotaChange, s *store.SessionInfo) []store.QuotaChange {
	q := b.offlineQuota(s.ClientID, s.Owner, &s.LastConnection)
	if q == s.Quota {
		return changes
	}
	return append(changes, store.QuotaChange{Number: s.Number, Claim: s.Claim, Quota: q})
}

// setFirstQuota gives its quota to a session that was created without a connection.
func (x node) setFirstQuota(clientID string) {
	s, _ := x.b.cluster.Session(clientID)
	if changes := x.b.appendQuotaChange(nil, &s); len(changes) > 0 {
		_ = x.b.cluster.SetQuotas(context.Background(), changes) // otherwise the client's connection or a review sets it
	}
}

func (d localSessions) queueQuota(clientID string) (q sess.Quota, who *Client) {
	b := d.b
	if c := b.registry.connected(clientID); c != nil {
		if who = c.client.Load(); who != nil {
			return b.options().quotaFor(who).queue, who
		}
	}
	s := b.registry.lookup(clientID)
	if s == nil || b.optional.clients == nil {
		return q, nil
	}
	if queue := s.durableQueue(); queue != nil {
		q = queue.Quota()
	}
	owner, last, _ := b.optional.clients.LastClient(clientID)
	return q, b.offlineClient(clientID, owner, &last)
}

func (d clusterSessions) queueQuota(clientID string) (sess.Quota, *Client) {
	s, _ := d.b.cluster.Session(clientID)
	return s.Quota, d.b.offlineClient(clientID, s.Owner, &s.LastConnection)
}
