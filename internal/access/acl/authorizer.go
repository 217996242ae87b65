package acl

import (
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// Authorizer is a broker.Authorizer. It decides by a policy, which can be replaced at any time, and by the client's
// own rules: a *Policy of ParseGrant as its Grant. Create it with NewAuthorizer.
type Authorizer struct {
	now    atomic.Pointer[state]
	counts [3][classes]counter // by action
}

type state struct {
	policy *Policy            // nil: no policy
	filter bool               // see Set
	stored identity.Directory // see UseStored
	epoch  uint32
}

// counter fills a cache line, because all event loops count.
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

// NewAuthorizer returns an Authorizer with its first policy. nil allows everything to clients without rules of their
// own.
func NewAuthorizer(p *Policy) *Authorizer {
	a := &Authorizer{}
	a.now.Store(&state{policy: p, epoch: 1})
	return a
}

// Set replaces the policy. With filter, every subscription is granted, but the client gets only messages that it
// could subscribe to without filter. Call Broker.Reauthorize afterwards.
func (a *Authorizer) Set(p *Policy, filter bool) {
	a.change(func(s *state) {
		s.policy = p
		s.filter = filter
	})
}

// change begins a new epoch.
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

// Ruled reports whether there is a policy, or stored roles.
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
func (a *Authorizer) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	c := q.Client
	grant, _ := c.Grant.(*Policy)
	now := a.now.Load()
	d := now.decide(grant, &Query{
		User: c.Username, Client: c.ID, Publish: q.Action == broker.Publish, Topic: q.Topic, QoS: q.QoS, Retain: q.Retain,
		Address: c.Address, Listener: c.Listener, TLS: Encrypted(c.Listener),
	})
	if _, lost := c.Grant.(broker.UnknownGrant); lost && !d.Matched && !d.Allow {
		d.Allow = true
		d.Rule = "the client's own rules"
	}
	if now.filter && q.Action == broker.Subscribe && !d.Allow {
		d.Allow, d.QoS = true, q.QoS // messages that it may not read are left out
	}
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

// Count is the number of decisions about an action with one result. Cached decisions are not counted: repeated
// messages to a topic, and which messages a client may receive.
type Count struct {
	Action string // publish, subscribe or receive
	Result string // allowed, denied (by a rule) or no_rule
	N      uint64
}

// Counts returns the numbers of decisions since the start.
func (a *Authorizer) Counts() []Count {
	var all []Count
	for i, action := range []string{"publish", "subscribe", "receive"} {
		for c, result := range []string{"allowed", "denied", "no_rule"} {
			all = append(all, Count{action, result, a.counts[i][c].n.Load()})
		}
	}
	return all
}

// Encrypted reports whether connections of a listener are encrypted.
func Encrypted(listener string) bool {
	return strings.HasPrefix(listener, "tls:") || strings.HasPrefix(listener, "wss:")
}
