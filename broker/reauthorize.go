package broker

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Reauthorize asks the Authorizer again for all subscriptions of connected clients. Call it after the access rules have
// changed. Subscriptions that are now denied are suspended until they are allowed again, and what is queued for them is
// not delivered. For other clients the Authorizer is asked when they reconnect. A will is decided by the rules that
// apply when it is due. Reauthorize returns before the work is done.
func (b *Broker) Reauthorize() {
	if b.options().Authorizer == nil {
		return
	}
	b.activities.rulesChanged.Store(b.now())
	b.registry.eachConnected(func(c *conn) { c.signal(sigReauthorize) })
	b.requestReview()
}

// accessRequest returns a question for the Authorizer. The next call overwrites it.
func (t *worker) accessRequest(who *Client, a Action, name string, q packet.QoS) *AccessRequest {
	t.access = AccessRequest{Client: who, Action: a, Topic: name, QoS: q}
	return &t.access
}

// maxWorkPerFeed is the work that a client may cause before other clients get their turn, in rules that the Authorizer
// checks. It takes about 200 µs.
const maxWorkPerFeed = 10_000

// deliveriesPerWork is how many deliveries count as one rule. They take longer than that, but each turn writes to a
// subscriber only once, so shorter turns would need many more writes.
const deliveriesPerWork = 8

// maxReauthorizeWork is the work in one turn of a loop to authorize subscriptions again, for all clients together.
const maxReauthorizeWork = 50 * maxWorkPerFeed

// authorize asks the Authorizer and counts its work.
func (t *worker) authorize(q *AccessRequest, done func()) Decision {
	if q.Client.isForward() {
		return Allow
	}
	d := t.opts.Authorizer.Access(q, done)
	t.work += q.Work
	return d
}

// decidingRule names the rule that has decided the last question.
func (t *worker) decidingRule() string {
	return cmp.Or(t.access.Rule, "the access rules")
}

// rulesEpoch returns the epoch of the access rules.
func (t *worker) rulesEpoch() uint32 {
	if t.opts.Authorizer == nil {
		return 0
	}
	return t.opts.Authorizer.Epoch()
}

// withGrantedQoS returns o with the lower QoS that was granted.
func withGrantedQoS(o packet.SubOptions, q packet.QoS) packet.SubOptions {
	if q < o.QoS() {
		return o&^3 | packet.SubOptions(q)
	}
	return o
}

// revocation is a subscription that the access rules have suspended or restricted.
type revocation struct {
	filter string
	rule   string
	sub    subscription
	low    bool // only the QoS is lowered
}

// reauthorizeSubscriptions asks the Authorizer for the subscriptions of a session that this connection owns, and
// suspends those that it denies. It returns false if the Authorizer needs time; then done will be called.
func (c *conn) reauthorizeSubscriptions(t *worker, s *session, done func()) bool {
	if t.opts.Authorizer == nil {
		return true
	}
	var taken []revocation
	subs := s.subs()
	for i := range subs {
		x := &subs[i]
		f, err := topic.ParseFilter(x.filter())
		if x.text == nil || err != nil {
			continue
		}
		q := t.accessRequest(c.sharedClient(), Subscribe, f.Filter, x.options.QoS())
		switch t.authorize(q, done) {
		case Later:
			return false
		case Deny:
			taken = append(taken, revocation{filter: x.filter(), rule: q.Rule, sub: *x})
		case Allow:
			if low := withGrantedQoS(x.options, q.QoS); low != x.options {
				taken = append(taken, revocation{filter: x.filter(), rule: q.Rule, low: true, sub: newSubscription(x.filter(), x.id, low)})
			}
		}
	}
	if len(taken) > 0 {
		c.revoke(t, s, taken)
	}
	return c.resumeSubscriptions(t, s, done)
}

// revoke suspends subscriptions or lowers their QoS. If the store cannot record that, it is repeated when the session
// is resumed.
func (c *conn) revoke(t *worker, s *session, taken []revocation) {
	jobs := c.retainedJobs
	if c.s == nil && s.liveState != nil {
		jobs = s.retainedJobs
	}
	s.ensureLive()
	var gone, low []store.Sub
	for _, x := range taken {
		f, _ := topic.ParseFilter(x.filter) // it has been parsed before
		if x.low {
			c.lowerQoS(s, f, x)
			low = append(low, x.sub.stored(false))
		} else {
			gone = append(gone, x.sub.stored(true))
			c.b.table.Unsubscribe(f, s)
			if f.Share == "" {
				jobs.stop(f.Filter)
			}
			s.mu.Lock()
			s.removeSubscription(s.findSubscription(x.filter))
			s.keepSuspended(x.sub)
			s.recheckFilters = true
			s.mu.Unlock()
			if f.Shared() {
				c.b.handovers.left(s)
			}
			c.reportRevokedFilter(t, s, x.filter)
		}
	}
	if s.durable() && len(gone) > 0 {
		c.suspendInStore(s, gone)
	}
	if s.durable() && len(low) > 0 {
		s.store.Subscribe(low, ignoreResult{}, 0)
	}
	c.logRevocations(s, taken[0], len(gone), len(low))
}

// lowerQoS lowers the QoS of a subscription.
func (c *conn) lowerQoS(s *session, f topic.Filter, x revocation) {
	i := s.findSubscription(x.filter)
	s.mu.Lock()
	s.subs()[i] = x.sub
	s.mu.Unlock()
	c.b.table.Subscribe(f, s.routeSub(x.sub.id, x.sub.options), false)
}

// reauthorize asks the Authorizer for the subscriptions and the will of a connected client.
func (c *conn) reauthorize(t *worker) {
	if t.opts.Authorizer == nil {
		return
	}
	c.updateReadPermission(t)
	again := func() { c.signal(sigReauthorize) } // from the beginning, when the Authorizer has an answer
	if t.revalidationWork > maxReauthorizeWork {
		again()
		return
	}
	defer func() { t.revalidationWork += t.work }()
	if w := c.s.lastWill(); w != nil {
		w.allowedEpoch = neverAllowed // the client may have authenticated as another user
		// A denial changes nothing until the will is due. But the Authorizer may have no time for its answer then.
		switch decision := t.reauthorizeWill(w, c.sharedClient(), again); {
		case decision == Later:
			return
		case decision == Deny && c.b.shape.routesInStore(): // the last review may have come before its session
			c.b.requestReview()
		}
	}
	if c.reauthorizeSubscriptions(t, c.s, again) && c.s.member {
		c.b.joinedGroups(c.s)
	}
}

// matchesSubscription reports whether a queued message still matches a subscription of the session. The caller holds
// s.mu.
func (t *worker) matchesSubscription(s *session, m *packet.Publish) bool {
	name := string(m.Topic())
	subs := s.subs()
	if len(subs) <= indexedFrom {
		for i := range subs {
			if f, err := topic.ParseFilter(subs[i].filter()); err == nil && topic.Match(f.Filter, name) {
				return true
			}
		}
		return false
	}
	if t.waitingFilters == nil {
		t.waitingFilters, t.unsettled = new(topic.Tree[struct{}]), true
		for i := range subs {
			if f, err := topic.ParseFilter(subs[i].filter()); err == nil {
				t.waitingFilters.Set(f.Filter, struct{}{})
			}
		}
	}
	for range t.waitingFilters.Matching(name) {
		return true
	}
	return false
}

// isMember is matchesSubscription for the message of a shared subscription with this tag.
func (t *worker) isMember(s *session, group uint32) bool {
	if t.waitingGroups == nil {
		t.waitingGroups, t.unsettled = map[uint32]bool{}, true
		for _, x := range s.subs() {
			if f, err := topic.ParseFilter(x.filter()); err == nil && f.Shared() {
				t.waitingGroups[route.Tag(f)] = true
			}
		}
	}
	return t.waitingGroups[group]
}

// afterPump is called when queued messages were sent. If none are left, later messages need no check by
// matchesSubscription. The caller holds s.mu.
func (t *worker) afterPump(s *session) {
	if s.recheckFilters && s.revoking == 0 && s.held == nil && s.out.Send.Queued() == 0 && !s.out.Send.Pending() &&
		(s.store == nil || s.store.Tail() == 0) {
		s.recheckFilters = false
	}
}
