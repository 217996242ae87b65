package broker

import (
	"context"
	"sync"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A quota limits the session expiry of a client when the client connects. This file also applies the limit to sessions
// that are older than the quota, or that began in another broker.

// quotaExpiries records the expiry limit of each session that a quota shortens, on a single broker. The limits are kept
// here to keep the session struct small.
type quotaExpiries struct {
	limits sync.Map // from *session to uint32

	// The options and the roles that the last review has used. Only runSessionReview accesses these fields.
	opts       *Options
	rolesEpoch uint32
}

// of returns the expiry limit of a session in seconds, or 0 if no quota shortens the session.
func (q *quotaExpiries) of(s *session) uint32 {
	v, _ := q.limits.Load(s)
	limit, _ := v.(uint32)
	return limit
}

// reviewQuotaExpiries recomputes the expiry limits of all sessions, if the options or the roles have changed.
func (b *Broker) reviewQuotaExpiries(ctx context.Context) {
	q := &b.quotaExpiries
	o := b.options()
	clients := b.optional.clients
	if clients == nil || (q.opts == o && q.rolesEpoch == o.rolesEpoch()) {
		return
	}
	q.opts = o
	q.rolesEpoch = o.rolesEpoch()
	lowest := o.lowestExpiryLimit()
	if lowest == o.MaxSessionExpiry {
		q.limits.Clear()
		return
	}
	b.registry.eachSession(func(s *session) {
		expiry := s.expiry.Load()
		limit := expiry
		if expiry > lowest && ctx.Err() == nil { // read from the disk only if a limit could apply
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

// storedExpiryLimit returns the MaxSessionExpiry for a stored session, or 0 if there is no limit. last describes the
// client's last connection, and is zero if that is unknown.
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

// expiryLimitFor returns the MaxSessionExpiry for a stored client, or 0 if there is no limit. If the client's listener,
// user or grant is unknown, several quotas could match. The longest of their limits then applies, so that no session
// ends early.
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
		userMatches := unknownUser || selects(q.Users, c.Username)
		listenerMatches := unknownListener || selects(q.Listeners, c.Listener)
		roleMatches := unknownRoles || selects(q.Roles, roles...)
		possible := userMatches && listenerMatches && roleMatches
		if limit := compiled.MaxSessionExpiry; possible && (limit == 0 || limit > longest) {
			longest = limit
		}
	}
	return longest
}
