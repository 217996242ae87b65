package broker

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Reauthorize rechecks all subscriptions of connected clients with the Authorizer. Call it after the ACL changes. It
// returns before the checks are complete.
//
// A subscription that is now denied is suspended until it is allowed again, and its queued messages are not delivered.
// Queued messages of a subscription that the client has removed are not delivered either. Offline clients are checked
// when they reconnect. A will is checked against the rules in force when it is due.
func (b *Broker) Reauthorize() {
	if b.options().Authorizer == nil {
		return
	}
	b.emit(event.Event{Kind: event.RulesChanged})
	b.registry.eachConnected(func(c *conn) { c.signal(sigReauthorize) })
	b.requestReview()
}

// maxWorkPerFeed is how much work one client may cause before the event loop turns to other clients. The unit is the
// check of one access rule. The whole amount takes about 200 µs.
const maxWorkPerFeed = 10_000

// deliveriesPerWork is how many deliveries count as one unit of work towards maxWorkPerFeed. The value deliberately
// makes deliveries look cheaper than they are, so that the turns of the event loop stay long. Each turn writes once to
// each subscriber, so shorter turns would need many more writes.
const deliveriesPerWork = 8

// maxReauthorizeWork limits the work that one turn of an event loop spends on reauthorizing subscriptions, for all
// clients together.
const maxReauthorizeWork = 50 * maxWorkPerFeed

// accessAnswer is the answer to an AccessRequest.
type accessAnswer struct {
	rule     string
	decision Decision
	qos      packet.QoS // the highest that a subscription gets
	once     bool
}

// authorize asks the Authorizer and counts its work.
func (w *worker) authorize(question AccessRequest, done func()) accessAnswer {
	if isPrivate(question.Client.Listener) {
		return accessAnswer{decision: Allow, qos: question.QoS}
	}
	q := &w.question
	*q = question
	decision := w.opts.Authorizer.Access(q, done)
	q.Client = nil // the worker must not keep a connection in memory
	w.work += q.Work
	if decision > Unavailable {
		decision = Deny
	}
	return accessAnswer{rule: q.Rule, decision: decision, qos: q.QoS, once: q.Once}
}

// ruleName returns the rule of an accessAnswer as the log shows it.
func ruleName(rule string) string { return cmp.Or(rule, "the access rules") }

// rulesEpoch returns the epoch of the access rules.
func (w *worker) rulesEpoch() uint32 {
	if w.opts.Authorizer == nil {
		return 0
	}
	return w.opts.Authorizer.Epoch()
}

// withGrantedQoS returns o with its QoS lowered to at most q.
func withGrantedQoS(o packet.SubOptions, q packet.QoS) packet.SubOptions {
	if q < o.QoS() {
		return o&^3 | packet.SubOptions(q)
	}
	return o
}

// revocation is a subscription that the access rules have suspended or restricted.
type revocation struct {
	rule string
	sub  sess.Subscription
	low  bool // only the QoS is lowered
}

// reauthorizeSubscriptions checks the subscriptions of s with the Authorizer again. It suspends denied subscriptions,
// and resumes subscriptions that are allowed again. c must own s. recheck is AccessRequest.Recheck for the active
// subscriptions. The result is that of accessAnswer.undecided. After transport.ErrPaused, done is called.
func (c *conn) reauthorizeSubscriptions(w *worker, s *session, recheck bool, done func()) (failure error) {
	if w.opts.Authorizer == nil {
		return nil
	}
	if err := c.askOpenQuestions(w, done); err != nil {
		return err
	}
	var taken []revocation
	waits := false
	subs := s.subs.All()
	for i := range subs {
		x := &subs[i]
		f, err := topic.ParseFilter(x.Filter())
		if err != nil {
			continue
		}
		answer := c.askFilter(w, filterQuestion{f.Filter, x.Options.QoS(), recheck}, done)
		switch answer.decision {
		case Later:
			waits = true
		case Unavailable:
			failure = answer.undecided()
			if c.state != stOnline { // a connected client stays, so the denials of its other subscriptions must apply
				return failure
			}
		case Deny:
			taken = append(taken, revocation{rule: answer.rule, sub: *x})
		case Allow:
			if low := withGrantedQoS(x.Options, answer.qos); low != x.Options {
				taken = append(taken, revocation{rule: answer.rule, low: true, sub: sess.NewSubscription(x.Filter(), x.ID, low)})
			}
		}
	}
	if waits {
		return transport.ErrPaused
	}
	if len(taken) > 0 {
		c.revoke(w, s, taken)
	}
	return cmp.Or(c.resumeSubscriptions(w, s, done), failure)
}

// revoke suspends the given subscriptions or lowers their QoS. If the store fails to record the change, the
// subscriptions are revoked again when the session is resumed.
func (c *conn) revoke(w *worker, s *session, taken []revocation) {
	jobs := c.retainedJobs
	if c.s == nil && s.liveState != nil {
		jobs = s.retainedJobs
	}
	s.ensureLive()
	var gone, low []store.Sub
	for _, x := range taken {
		f, _ := topic.ParseFilter(x.sub.Filter()) // it has been parsed before
		if x.low {
			s.keepSubscription(x.sub, f)
			c.b.table.Subscribe(f, s.routeSub(x.sub.ID, x.sub.Options), false)
			low = append(low, storedSub(&x.sub, false))
		} else {
			gone = append(gone, storedSub(&x.sub, true))
			c.b.table.Unsubscribe(f, s)
			if f.Share == "" {
				jobs.stop(f.Filter)
			}
			s.mu.Lock()
			s.subs.Remove(x.sub.Filter())
			s.keepSuspended(x.sub)
			s.recheckFilters = true
			s.mu.Unlock()
			if f.Shared() {
				c.b.handovers.left(s)
			}
			c.reportRevokedFilter(w, x.sub.Filter())
		}
	}
	if s.durable() && len(gone) > 0 {
		c.suspendInStore(s, gone)
	}
	if s.durable() && len(low) > 0 {
		s.marks.Or(markUnsettled)
		s.store.Subscribe(low, ignoreResult{}, 0)
	}
	c.logRevocations(s, taken[0], len(gone), len(low))
}

// reauthorize checks the subscriptions and the will of a connected client with the Authorizer again.
func (c *conn) reauthorize(w *worker) {
	if w.opts.Authorizer == nil {
		return
	}
	c.updateReadPermission(w)
	c.recheckQueue(w)
	again := func() { c.signal(sigReauthorize) } // from the beginning, when the Authorizer has an answer
	if w.revalidationWork > maxReauthorizeWork {
		again()
		return
	}
	defer func() { w.revalidationWork += w.work }()
	if will := c.s.lastWill(); will != nil {
		will.allowedEpoch = neverAllowed // the client may have authenticated as another user
		// A denial has no effect until the will is due. Ask now anyway, so that the Authorizer has its answer ready
		// then.
		switch decision := w.reauthorizeWill(will, c.sharedClient(), again).decision; {
		case decision == Later:
			return
		case decision == Deny && c.b.shape.routesInStore(): // the last review may have come before its session
			c.b.requestReview()
		}
	}
	sameUser := c.auth == nil || !c.auth.renewed
	err := c.reauthorizeSubscriptions(w, c.s, sameUser, again)
	if err == transport.ErrPaused {
		return
	}
	c.forgetAnswers()
	if err != nil {
		c.retryReauthorization(again)
	} else if !sameUser {
		c.auth.renewed = false
	}
	if c.s.member {
		c.b.joinedGroups(c.s)
	}
}

// recheckQueue makes the waiting messages need a subscription, as after a reconnect. If the client has unsubscribed, no
// subscription is left whose suspension would stop a message that is now forbidden.
func (c *conn) recheckQueue(w *worker) {
	if c.isForward() {
		return
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.recheckFilters = true
	w.afterPump(c.s)
}

// reauthorizePause is how long a connected client's subscriptions stay as they are after the decision Unavailable.
const reauthorizePause = 5 * time.Second

func (c *conn) retryReauthorization(again func()) {
	calls := c.ensureCalls()
	if calls.reauthorization != nil {
		calls.reauthorization.Stop()
	}
	calls.reauthorization = time.AfterFunc(reauthorizePause, again)
}

// matchesSubscription reports whether a queued message still matches a subscription of the session.
func (s lockedSession) matchesSubscription(m *packet.Publish) bool {
	name := string(m.Topic())
	subs := s.subs.All()
	if len(subs) <= sess.IndexedFrom {
		for i := range subs {
			if f, err := topic.ParseFilter(subs[i].Filter()); err == nil && topic.Match(f.Filter, name) {
				return true
			}
		}
		return false
	}
	if s.notes.filters == nil {
		s.notes.filters = new(topic.Tree[struct{}])
		s.notes.unsettled = true
		for i := range subs {
			if f, err := topic.ParseFilter(subs[i].Filter()); err == nil {
				s.notes.filters.Set(f.Filter, struct{}{})
			}
		}
	}
	for range s.notes.filters.Matching(name) {
		return true
	}
	return false
}

// isMember reports whether the session still belongs to the shared subscription with this tag.
func (s lockedSession) isMember(group uint32) bool {
	if s.notes.groups == nil {
		s.notes.groups = map[uint32]bool{}
		s.notes.unsettled = true
		for _, x := range s.subs.All() {
			if f, err := topic.ParseFilter(x.Filter()); err == nil && f.Shared() {
				s.notes.groups[route.Tag(f)] = true
			}
		}
	}
	return s.notes.groups[group]
}

// rechecksFilters returns s.recheckFilters. The caller must not hold s.mu.
func (s *session) rechecksFilters() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recheckFilters
}

// afterPump clears s.recheckFilters once all waiting messages have been sent, because later messages are routed by the
// current subscriptions. The caller holds s.mu.
func (w *worker) afterPump(s *session) {
	if !s.recheckFilters || s.revoking > 0 {
		return
	}
	memoryEmpty := s.held == nil && s.out.Send.Queued() == 0 && !s.out.Send.Pending()
	if memoryEmpty && (s.store == nil || s.store.Tail() == 0) {
		s.recheckFilters = false
	}
}
