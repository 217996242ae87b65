package broker

import (
	"maps"
	"slices"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// A subscription that the access rules no longer allow is suspended. It leaves the table and session.subs, so the path
// of a message never meets it. The session and the store keep it, and it takes effect again when the rules allow it.

// storedSub converts a subscription to a store.Sub.
func storedSub(x *sess.Subscription, suspended bool) store.Sub {
	return store.Sub{Filter: x.Filter(), ID: x.ID, Options: x.Options, Suspended: suspended}
}

// keepSuspended adds a suspended subscription. Only the owner may call it.
func (a *liveState) keepSuspended(x sess.Subscription) {
	if a.suspended == nil {
		a.suspended = map[string]sess.Subscription{}
	}
	a.suspended[x.Filter()] = x
}

// isSuspended reports whether the subscription with this filter is suspended. Only the owner may call it.
func (a *liveState) isSuspended(filter string) bool {
	_, is := a.suspended[filter]
	return is
}

// suspendedInOrder returns the suspended subscriptions by filter, so that a repeated check asks the same question next.
func (a *liveState) suspendedInOrder() (all []sess.Subscription) {
	for _, filter := range slices.Sorted(maps.Keys(a.suspended)) {
		all = append(all, a.suspended[filter])
	}
	return all
}

// matchesSuspended reports whether a suspended subscription matches a topic. Only the owner may call it.
func (a *liveState) matchesSuspended(name string) bool {
	for filter := range a.suspended {
		f, _ := topic.ParseFilter(filter) // it has been parsed before
		if topic.Match(f.Filter, name) {
			return true
		}
	}
	return false
}

// changesSubscriptions reports whether a SUBSCRIBE or UNSUBSCRIBE of the client waits for the store. What the session
// has in memory may then be outdated, and must not be stored.
func (c *conn) changesSubscriptions() bool {
	return c.calls != nil && c.calls.subscribes+c.calls.unsubscribes > 0
}

// suspendInStore suspends subscriptions in the store. A cluster keeps routing messages to them until the store has
// finished, so s.revoking makes the broker check each delivery meanwhile.
func (c *conn) suspendInStore(s *session, subs []store.Sub) {
	s.mu.Lock()
	s.revoking++
	s.mu.Unlock()
	var done bool
	if c.changesSubscriptions() {
		c.calls.suspensionsWait = true
		filters := make([]string, len(subs))
		for i := range subs {
			filters[i] = subs[i].Filter
		}
		done = s.store.Unsubscribe(filters, (*revokeWaiter)(s), 0)
	} else {
		done = s.store.Subscribe(subs, (*revokeWaiter)(s), 0)
	}
	if done {
		(*revokeWaiter)(s).Done(0, nil)
	}
}

type revokeWaiter session

// Done implements store.Completer.
func (x *revokeWaiter) Done(uint64, error) {
	s := (*session)(x)
	s.mu.Lock()
	s.revoking--
	s.recheckFilters = true
	s.mu.Unlock()
}

// continueSuspensions stores and rechecks the suspended subscriptions, if that work was postponed because a SUBSCRIBE
// or UNSUBSCRIBE was pending.
func (c *conn) continueSuspensions() {
	if c.calls == nil || !c.calls.suspensionsWait || c.changesSubscriptions() {
		return
	}
	c.calls.suspensionsWait = false
	var subs []store.Sub
	for _, x := range c.s.suspended {
		subs = append(subs, storedSub(&x, true))
	}
	if len(subs) > 0 {
		c.s.store.Subscribe(subs, ignoreResult{}, 0)
		c.signal(sigReauthorize)
	}
}

// resumeSubscriptions reactivates each suspended subscription that the Authorizer now allows. The result is as for
// reauthorizeSubscriptions.
func (c *conn) resumeSubscriptions(w *worker, s *session, done func()) error {
	if s.liveState == nil || len(s.suspended) == 0 {
		return nil
	}
	if c.changesSubscriptions() {
		c.calls.suspensionsWait = true
		return nil
	}
	suspended := s.suspendedInOrder()
	var questions []filterQuestion
	for _, x := range suspended {
		questions = append(questions, questionAbout(x.Filter(), x.Options))
	}
	answers, err := c.askFilters(w, questions, done)
	if err != nil {
		return err
	}
	var allowed []store.Sub
	for i, x := range suspended {
		if answer := answers[i]; answer.decision == Allow {
			x.Options = withGrantedQoS(x.Options, answer.qos)
			allowed = append(allowed, storedSub(&x, false))
		}
	}
	if len(allowed) == 0 {
		return nil
	}
	for _, x := range allowed {
		f, _ := topic.ParseFilter(x.Filter)
		s.keepSubscription(sess.NewSubscription(x.Filter, x.ID, x.Options), f)
		c.b.table.Subscribe(f, s.routeSub(x.ID, x.Options), true)
		c.reportSubscribed(w, x.Filter, x.Options.QoS(), true)
	}
	if s.durable() {
		s.marks.Or(markUnsettled)
		s.store.Subscribe(allowed, ignoreResult{}, 0)
	}
	c.logResumed(s, allowed)
	return nil
}
