package acl

import (
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Authorizer implements broker.Authorizer. It combines a policy, which can be replaced at any time, with each client's
// own rules. A client has its own rules if its Grant field holds a *Policy from ParseGrant; see also Delegation. Create
// an Authorizer with NewAuthorizer.
type Authorizer struct {
	now    atomic.Pointer[state]
	counts [3][classes]counter // by action

	unavailable [2]counter // questions that a service has not decided, by action
}

type state struct {
	policy *Policy            // nil: no policy
	filter bool               // see Set
	stored identity.Directory // see UseStored
	epoch  uint32
}

// counter is padded to a cache line to avoid false sharing between event loops.
type counter struct {
	n atomic.Uint64
	_ [56]byte
}

// class is the result of a decision.
type class uint8

const (
	allowed class = iota
	denied        // by a rule
	unruled       // denied, because no rule matched
	classes
)

// NewAuthorizer returns an Authorizer with the initial policy p. If p is nil, clients without their own rules may do
// anything.
func NewAuthorizer(p *Policy) *Authorizer {
	a := &Authorizer{}
	a.now.Store(&state{policy: p, epoch: 1})
	return a
}

// Set replaces the policy. If filter is true, every subscription is granted, and the subscribe rules are instead
// applied to each delivered message. Call Broker.Reauthorize afterwards.
func (a *Authorizer) Set(p *Policy, filter bool) {
	a.change(func(s *state) {
		s.policy = p
		s.filter = filter
	})
}

// change atomically replaces the state with an edited copy that has the next epoch.
func (a *Authorizer) change(edit func(*state)) {
	for {
		old := a.now.Load()
		next := *old
		next.epoch++
		edit(&next)
		if a.now.CompareAndSwap(old, &next) {
			return
		}
	}
}

// Ruled reports whether the Authorizer has a source of access rules: a policy or stored roles.
func (a *Authorizer) Ruled() bool { s := a.now.Load(); return s.policy != nil || s.stored != nil }

// Epoch implements broker.Authorizer.
func (a *Authorizer) Epoch() uint32 { return a.now.Load().epoch }

// Filters implements broker.ReadFilter.
func (a *Authorizer) Filters() bool { return a.now.Load().filter }

// FormatGrant implements broker.GrantKeeper.
func (a *Authorizer) FormatGrant(grant any) string {
	if p, ok := grant.(*Policy); ok && p != nil && p.text != "" {
		return strings.Join(append([]string{p.Name + " " + p.text}, p.named...), "\x00")
	}
	return ""
}

// ParseGrant implements broker.GrantKeeper.
func (a *Authorizer) ParseGrant(text string) any {
	parts := strings.Split(text, "\x00")
	from, rules, _ := strings.Cut(parts[0], " ")
	if from == superuserName {
		return Superuser()
	}
	grant, _ := ParseGrantWithRoles(from, []byte(rules), parts[1:])
	return grant
}

// Roles implements broker.RoleProvider.
func (a *Authorizer) Roles(username string) []string {
	s := a.now.Load()
	if u := s.storedUser(username); u != nil && (s.policy == nil || s.policy.users[username] == nil) {
		return u.Roles
	}
	if s.policy != nil && username != "" {
		return s.policy.rolesOf(username).roles
	}
	return nil
}

// Access implements broker.Authorizer. It never blocks.
func (a *Authorizer) Access(q *broker.AccessRequest, done func()) broker.Decision {
	c := q.Client
	if g, ok := c.Grant.(*Delegation); ok {
		return a.delegate(g, q, done)
	}
	grant, _ := c.Grant.(*Policy)
	now := a.now.Load()
	query := queryOf(q)
	d := now.decide(grant, &query)
	if _, lost := c.Grant.(broker.UnknownGrant); lost && !d.Matched && !d.Allow {
		d.Allow = true
		d.Rule = "the client's own rules"
	}
	if !d.Allow && strings.HasPrefix(c.Listener, store.ImportedListener) && !now.policy.judgesImported(c.Listener) {
		d.Allow = true
		d.Rule = "the client has not connected since its import"
	}
	if now.filter && q.Action == broker.Subscribe && !d.Allow {
		// The messages that the client may not read are dropped on delivery.
		d.Allow = true
		d.QoS = q.QoS
	}
	return a.answer(q, &d)
}

func queryOf(q *broker.AccessRequest) Query {
	c := q.Client
	return Query{
		User: c.Username, Client: c.ID, Publish: q.Action == broker.Publish, Topic: q.Topic, QoS: q.QoS, Retain: q.Retain,
		Address: c.Address, Listener: c.Listener, TLS: Encrypted(c.Listener),
	}
}

// answer counts a decision, and passes it to the broker.
func (a *Authorizer) answer(q *broker.AccessRequest, d *Decision) broker.Decision {
	q.Rule = d.Rule
	q.Once = d.Once
	q.Work = d.Work
	a.counts[min(q.Action, broker.Receive)][d.class()].n.Add(1)
	if !d.Allow {
		return broker.Deny
	}
	if q.Action == broker.Subscribe {
		q.QoS = d.QoS
	}
	return broker.Allow
}

func (d *Decision) class() class {
	switch {
	case d.Allow:
		return allowed
	case d.Matched:
		return denied
	}
	return unruled
}

// Count is the number of decisions with a given action and result. It excludes decisions that the broker takes from its
// caches, as for repeated messages to a topic or repeated deliveries to a client.
type Count struct {
	Action string // publish, subscribe or receive
	Result string // allowed, denied (by a rule or a service), no_rule or, once a service has failed, failed
	N      uint64
}

// Counts returns the numbers of decisions since the start.
func (a *Authorizer) Counts() []Count {
	var all []Count
	for i, action := range []string{"publish", "subscribe", "receive"} {
		for c, result := range []string{"allowed", "denied", "no_rule"} {
			all = append(all, Count{action, result, a.counts[i][c].n.Load()})
		}
		if i < len(a.unavailable) && a.unavailable[i].n.Load() > 0 {
			all = append(all, Count{action, "failed", a.unavailable[i].n.Load()})
		}
	}
	return all
}

// Encrypted reports whether connections of a listener are encrypted.
func Encrypted(listener string) bool {
	return strings.HasPrefix(listener, "tls:") || strings.HasPrefix(listener, "wss:")
}
