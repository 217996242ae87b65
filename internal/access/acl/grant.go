package acl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// granted is a rule in a client's credentials: in a token, or in the answer of a service. It applies to that client
// only, so it has no users, roles or conditions.
type granted struct {
	Name   string   `json:"name,omitempty"`
	Allow  string   `json:"allow,omitempty"`
	Deny   string   `json:"deny,omitempty"`
	Topics []string `json:"topics"`
	QoS    *int     `json:"qos,omitempty"`
	Retain *bool    `json:"retain,omitempty"`
}

// Limits for the rules of one client.
const (
	maxGranted       = 64 << 10 // bytes
	maxRoleRules     = 100
	maxGrantedTopics = 1000
	maxNamedRoles    = 200
)

// ParseGrant parses a JSON list of rules for one client. The first argument says where the rules came from, and becomes
// the Name of the Policy.
func ParseGrant(from string, text []byte) (*Policy, error) { return parseGranted(from, text, false) }

// ParseGrantWithRoles parses the JSON rules in text, which may be nil, and adds the roles named in a client's
// credentials. It returns a *Policy, or nil if there are neither rules nor roles.
func ParseGrantWithRoles(from string, text []byte, roles []string) (any, error) {
	switch {
	case len(roles) > maxNamedRoles:
		return nil, fmt.Errorf("more than %d roles", maxNamedRoles)
	case slices.ContainsFunc(roles, func(r string) bool { return strings.ContainsRune(r, 0) }):
		return nil, errors.New("a role contains a null character")
	case text == nil && len(roles) == 0:
		return nil, nil
	case text == nil:
		text = []byte("[]")
	}
	p, err := ParseGrant(from, text)
	if err != nil {
		return nil, err
	}
	if len(roles) > 0 {
		p.named = roles
	}
	return p, nil
}

// Superuser returns the rules of a client that may use every topic, also those that begin with $. No filter can say
// that, so a session stores only a part of these rules, with the name of the policy.
func Superuser() *Policy {
	const rules = `[{"name": "superuser", "allow": "both", "topics": ["#", "$SYS/#", "$outcomes/#"]}]`
	p, _ := ParseGrant(superuserName, []byte(rules)) // it is valid
	p.rules[0].coversAll = true
	return p
}

const superuserName = "is_superuser"

// Roles returns the roles that were named in a client's credentials, if p holds that client's own rules. The broker
// uses these roles to select quotas.
func (p *Policy) Roles() []string { return p.named }

// parseGranted parses the rules of a client, or of a stored role.
func parseGranted(from string, text []byte, ofRole bool) (*Policy, error) {
	if len(text) > maxGranted {
		return nil, fmt.Errorf("the rules are longer than %d bytes", maxGranted)
	}
	var list []granted
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&list); err != nil {
		return nil, fmt.Errorf("expected a list of rules such as [{\"allow\": \"publish\", \"topics\": [\"a/#\"]}]: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected text after the list of rules")
	}
	maxRules := maxGrantedTopics
	if ofRole {
		maxRules = maxRoleRules
	}
	if list == nil || len(list) > maxRules {
		return nil, fmt.Errorf("expected a list of at most %d rules", maxRules)
	}
	p := &Policy{Name: from, text: string(text)}
	topics := 0
	for i := range list {
		x, err := list[i].rule(ofRole)
		topics += len(list[i].Topics)
		if err == nil && topics > maxGrantedTopics {
			err = fmt.Errorf("more than %d topics", maxGrantedTopics)
		}
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
		x.File = from
		x.Line = i + 1
		p.rules = append(p.rules, x)
	}
	p.finish(nil)
	return p, nil
}

func (g *granted) rule(ofRole bool) (*rule, error) {
	x := &rule{ofRole: ofRole, Rule: Rule{Name: g.Name, Allow: g.Allow != "", QoS: highest, Retain: g.Retain == nil || *g.Retain}}
	switch action := g.Allow + g.Deny; {
	case (g.Allow == "") == (g.Deny == ""):
		return nil, errors.New("it needs either allow or deny")
	case !x.setAction(action):
		return nil, fmt.Errorf("%s is not publish, subscribe or both", fault.Quote(action))
	case !x.Allow && (g.QoS != nil || g.Retain != nil):
		return nil, errors.New("qos and retain are only valid with allow")
	}
	if g.QoS != nil {
		if *g.QoS < 0 || *g.QoS > int(highest) {
			return nil, errors.New("qos must be 0, 1 or 2")
		}
		x.QoS = packet.QoS(*g.QoS)
	}
	if len(g.Topics) == 0 {
		return nil, errors.New("it has no topics")
	}
	for _, t := range g.Topics {
		if err := x.addTopic(t, t); err != nil {
			return nil, err
		}
	}
	if !x.Allow {
		x.coverMistyped()
	}
	return x, nil
}

// decide combines the broker's rules with the client's own rules in grant, which may be nil. A denying rule in either
// set wins. Otherwise at least one set must allow the request. If there are no rules at all, everything is allowed.
func (s *state) decide(grant *Policy, q *Query) Decision {
	switch ruled := s.policy != nil || s.stored != nil; {
	case grant == nil && !ruled:
		return Decision{Allow: true, QoS: q.QoS, Rule: "no rules"}
	case grant == nil:
		return s.firstMatch(q)
	case !ruled:
		return grant.Decide(q)
	}
	q.named = grant.named
	a := s.firstMatch(q)
	b := grant.Decide(q)
	a.Once = a.Once || b.Once
	a.Work += b.Work
	b.Once = a.Once
	b.Work = a.Work
	switch {
	case a.Allow && b.Allow:
		if b.QoS > a.QoS {
			return b
		}
		return a
	case a.Matched && !a.Allow, !b.Matched:
		return a
	}
	return b
}
