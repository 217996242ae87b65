package broker

import (
	"context"
	"sync"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A client gets the session expiry of its quota when it connects. This file applies a quota to the sessions that have
// begun before it, or in another broker.

// quotaExpiries has the limits of the sessions of a single broker that a quota shortens, because sessions have no room
// for them.
type quotaExpiries struct {
	limits sync.Map // from *session to uint32

	// The last review has used these. Only runOrphans reads and writes them.
	opts       *Options
	rolesEpoch uint32
}

// of returns the limit of a session in seconds, or 0.
func (q *quotaExpiries) of(s *session) uint32 {
	v, _ := q.limits.Load(s)
	limit, _ := v.(uint32)
	return limit
}

// reviewQuotaExpiries finds the limits again, if the options or the roles have changed.
func (b *Broker) reviewQuotaExpiries(ctx context.Context) {
	q, o := &b.quotaExpiries, b.options()
	clients := b.optional.clients
	if clients == nil || (q.opts == o && q.rolesEpoch == o.rolesEpoch()) {
		return
	}
	q.opts, q.rolesEpoch = o, o.rolesEpoch()
	lowest := o.lowestExpiryLimit()
	if lowest == o.MaxSessionExpiry {
		q.limits.Clear()
		return
	}
	b.registry.eachSession(func(s *session) {
		expiry := s.expiry.Load()
		limit := expiry
		if expiry > lowest && ctx.Err() == nil { // the others need no read from the disk
			if owner, last, ok := clients.LastClient(s.ClientID()); ok {
				limit = sess.LimitExpiry(expiry, b.storedExpiryLimit(s.ClientID(), owner, &last))
			}
		}
		if limit < expiry {
			q.limits.Store(s, limit)
		}
		if limit == expiry || s.ended() {
			q.limits.Delete(s)
		}
	})
	b.expirer.rescan()
}

// lowestExpiryLimit returns the lowest MaxSessionExpiry of the options and their quotas, or 0.
func (o *Options) lowestExpiryLimit() uint32 {
	lowest := o.MaxSessionExpiry
	for _, q := range o.compiledQuotas {
		if lowest == 0 || (q.MaxSessionExpiry != 0 && q.MaxSessionExpiry < lowest) {
			lowest = q.MaxSessionExpiry
		}
	}
	return lowest
}

// storedExpiryLimit returns the MaxSessionExpiry for a stored session, or 0. last is zero if it is not known.
func (b *Broker) storedExpiryLimit(clientID, owner string, last *store.Connection) uint32 {
	o := b.options()
	switch {
	case len(o.Quotas) == 0:
		return o.MaxSessionExpiry
	case *last == store.Connection{}:
		return o.expiryLimitFor(&Client{ID: clientID, Username: owner, Grant: UnknownGrant{}})
	}
	return o.expiryLimitFor(b.storedClient(clientID, last))
}

// expiryLimitFor returns the MaxSessionExpiry for a stored client, or 0. If the store lacks its listener, user or
// grant, several quotas may be its own. Then the longest limit applies, so that no session ends early.
func (o *Options) expiryLimitFor(c *Client) uint32 {
	_, unknownRoles := c.Grant.(UnknownGrant)
	unknownListener := c.Listener == ""
	unknownUser := unknownListener && c.Username == ""
	roles := o.clientRoles(c)
	own := o.quotaFor(c)
	longest := own.MaxSessionExpiry
	for i, compiled := range o.compiledQuotas {
		if compiled == own || longest == 0 {
			break
		}
		q := &o.Quotas[i]
		possible := (unknownUser || selects(q.Users, c.Username)) && (unknownListener || selects(q.Listeners, c.Listener)) &&
			(unknownRoles || selects(q.Roles, roles...))
		if limit := compiled.MaxSessionExpiry; possible && (limit == 0 || limit > longest) {
			longest = limit
		}
	}
	return longest
}
