package acl

import (
	"maps"
	"slices"
)

// Rules describes all rules in the order in which they are checked.
func (p *Policy) Rules() []Rule {
	all := make([]Rule, len(p.rules))
	for i, r := range p.rules {
		all[i] = r.Rule
	}
	return all
}

// Users returns the users with roles, sorted by name.
func (p *Policy) Users() []string { return slices.Sorted(maps.Keys(p.users)) }

// Policy returns the policy in effect, or nil.
func (a *Authorizer) Policy() *Policy { return a.now.Load().policy }

// Explain returns the decision for q, and the reason why each earlier rule did not decide. grant holds the client's own
// rules, if any. The decision is not included in Counts, and no service is asked.
func (a *Authorizer) Explain(q *Query, grant any) (Decision, []Step) {
	now := a.now.Load()
	own, _ := grant.(*Policy)
	d := now.decide(own, q)
	if g, ok := grant.(*Delegation); ok {
		own = g.Own
		d = now.decideBeforeService(g, q)
		if d.Delegated {
			d.Rule = g.Service.Name() + " decides"
		}
	}
	var steps []Step
	for _, p := range slices.Concat([]*Policy{now.policy}, slices.Collect(now.rolesOf(q)), []*Policy{own}) {
		if p == nil {
			continue
		}
		alone, before := p.Explain(q)
		steps = append(steps, before...)
		if alone.Matched && alone.Rule == d.Rule {
			break
		}
		if alone.Matched {
			steps = append(steps, Step{alone.Rule, "allows it, but another rule decides"})
		}
	}
	if now.filter && !q.Publish && !q.Receive && !d.Allow {
		d.Allow = true
		d.QoS = q.QoS
		d.Rule = "subscribe: filter (" + d.Rule + ")"
	}
	return d, steps
}
