package acl

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// Rules are checked in this order: the file's rules, the rules of a stored user's roles, and the rules of the roles
// named in the client's credentials. No stored role can therefore override a denial in the file. A stored user can also
// have roles that the file declares. Unknown roles in credentials are ignored, because an identity provider also serves
// other programs.

// UseStored makes the Authorizer apply the stored users and roles in d. Afterwards, a request is denied unless a rule
// allows it. Whenever a user's rights have changed, call UseStored again and then call Broker.Reauthorize.
func (a *Authorizer) UseStored(d identity.Directory) { a.change(func(s *state) { s.stored = d }) }

// With returns a copy of the Authorizer that takes its stored users and roles from d.
func (a *Authorizer) With(d identity.Directory) *Authorizer {
	other := new(Authorizer)
	other.now.Store(a.now.Load())
	other.UseStored(d)
	return other
}

// RunTests runs the tests of the file, with the stored roles, and returns the failures.
func (a *Authorizer) RunTests() fault.Faults {
	s := a.now.Load()
	if s.policy == nil {
		return nil
	}
	return s.policy.run(s.firstMatch)
}

func (s *state) storedUser(name string) *identity.User {
	if s.stored == nil || name == "" {
		return nil
	}
	return s.stored.User(name)
}

// firstMatch returns the decision of the first rule that matches q, checking the file first and then the user's stored
// roles.
func (s *state) firstMatch(q *Query) Decision {
	q.stored = s.storedUser(q.User)
	// Deny a user who has an unknown role: the role may have been removed from the file along with its denying rules.
	for i := 0; q.stored != nil && i < len(q.stored.Roles); i++ {
		if name := q.stored.Roles[i]; (s.policy == nil || !s.policy.Knows(name)) && s.stored.Role(name) == nil {
			return Decision{Matched: true, Rule: "the unknown role " + name}
		}
	}
	d := Decision{Rule: "no rule"}
	if s.policy != nil {
		d = s.policy.Decide(q)
	}
	if d.Matched {
		return d
	}
	for role := range s.rolesOf(q) {
		before := d
		d = role.Decide(q)
		d.Once = before.Once
		d.Work += before.Work
		if d.Matched {
			break
		}
	}
	return d
}

// rolesOf yields the rules of the stored roles that apply to a query, in their order.
func (s *state) rolesOf(q *Query) iter.Seq[*Policy] {
	return func(yield func(*Policy) bool) {
		lists := [2][]string{1: q.named}
		if q.stored != nil {
			lists[0] = q.stored.Roles
		}
		for _, names := range lists {
			for i := 0; s.stored != nil && i < len(names); i++ {
				if r := s.stored.Role(names[i]); r != nil && !yield(compiled(r)) {
					return
				}
			}
		}
	}
}

// compiled returns the rules of a stored role as a Policy. If the rules cannot be parsed, the Policy denies everything,
// because ignoring the role could drop denying rules.
func compiled(r *identity.Role) *Policy {
	if p, ok := r.Compiled.Load().(*Policy); ok {
		return p
	}
	p, err := parseGranted("role "+r.Name, []byte(r.Rules), true)
	if err != nil {
		p, _ = ParseGrant("unreadable role "+r.Name, []byte(`[{"deny": "both", "topics": ["#", "$SYS/#"]}]`))
		p.rules[0].coversAll = true
	}
	r.Compiled.Store(p)
	return p
}

// LintRole returns warnings about rules of a stored role that probably allow more than intended. In each warning, Line
// is the rule's number.
func (a *Authorizer) LintRole(name string) fault.Faults {
	r := a.now.Load().stored.Role(name)
	if r == nil {
		return nil
	}
	return compiled(r).Lint(nil)
}

// RulesOf describes the rules of a stored role.
func RulesOf(r *identity.Role) []Rule { return compiled(r).Rules() }

// rolesFor returns all roles of the user in q, combined from the file, the store and the client's credentials.
func (p *Policy) rolesFor(q *Query) roleSet {
	if (q.stored == nil && q.named == nil) || len(p.known) == 0 {
		return p.rolesOf(q.User)
	}
	key := struct {
		stored *identity.Profile
		filed  *roleSet
		named  string
	}{filed: p.users[q.User]}
	if q.stored != nil {
		key.stored = q.stored.Profile
	}
	for _, name := range q.named {
		if p.Knows(name) {
			key.named += name + "\x00"
		}
	}
	if s, ok := p.profiles.Load(key); ok {
		return *s.(*roleSet)
	}
	roles := slices.Concat(p.rolesOf(q.User).roles, cmp.Or(key.stored, new(identity.Profile)).Roles, strings.Split(key.named, "\x00"))
	roles = slices.DeleteFunc(roles, func(name string) bool { return name == "" })
	s := &roleSet{roles, p.index.forRoles(p.rules, roles)}
	p.profiles.Store(key, s)
	return *s
}

// RunMatched runs the file's tests and returns the failures. It ignores tests that no rule in the file matches, because
// a stored role may decide them.
func (p *Policy) RunMatched() fault.Faults {
	return slices.DeleteFunc(p.Run(), func(f fault.Fault) bool {
		return slices.ContainsFunc(p.tests, func(t test) bool { return t.line == f.Line && !p.Decide(&t.q).Matched })
	})
}

// PlaceOfUser returns where the file gives roles to a user, as FILE:LINE, or "". p may be nil.
func (p *Policy) PlaceOfUser(name string) string {
	if p == nil || p.users[name] == nil {
		return ""
	}
	return p.Name + ":" + strconv.Itoa(p.lines.users[name])
}

// PlaceOfRole returns where the file declares a role, as FILE:LINE, or "". p may be nil.
func (p *Policy) PlaceOfRole(name string) string {
	if p == nil || !p.Knows(name) {
		return ""
	}
	return p.Name + ":" + strconv.Itoa(p.lines.roles[name])
}

// ParseRole parses the rules of a role. The text is a YAML or JSON list with the syntax of the `rules` section in a
// policy file. The parameter name identifies the text in error messages.
func ParseRole(name string, text []byte) ([]Rule, error) {
	root, faults := yamlfile.Parse(name, text, 1)
	if root != nil && root.Kind == yaml.MappingNode && len(root.Content) == 2 && root.Content[0].Value == "rules" {
		root = root.Content[1]
	}
	if faults == nil && (root == nil || root.Kind != yaml.SequenceNode) {
		faults = fault.Faults{{Where: name, What: "expected a list of rules", Hint: "such as `- {allow: publish, topics: [sensors/%u/#]}`"}}
	}
	if faults != nil {
		return nil, faults
	}
	r := &reader{name: name, p: new(Policy), seen: map[string]int{}, ofRole: true}
	for _, n := range root.Content {
		if key := firstKey(n, "users", "roles", "anonymous", "when"); key != "" {
			r.fault(yamlfile.At(n, key), key+" is not allowed in a role", "put this rule in the ACL file instead")
		} else {
			r.rule(n)
		}
	}
	if len(r.faults) > 0 {
		r.faults.Sort()
		return nil, r.faults
	}
	return r.p.Rules(), nil
}

// firstKey returns the first of these keys that a mapping has, or "".
func firstKey(n *yaml.Node, keys ...string) string {
	if i := slices.IndexFunc(keys, func(key string) bool { return yamlfile.Has(n, key) }); i >= 0 {
		return keys[i]
	}
	return ""
}

// FormatRole encodes rules as JSON for identity.Role.Rules. It fails if they exceed the limits of a role.
func FormatRole(rules []Rule) (string, error) {
	list := make([]granted, len(rules))
	for i, r := range rules {
		g := granted{Name: r.Name, Deny: r.Action(), Topics: r.Topics}
		if r.Allow {
			g.Allow = g.Deny
			g.Deny = ""
		}
		if r.QoS != highest {
			g.QoS = new(int(r.QoS))
		}
		if !r.Retain {
			g.Retain = new(false)
		}
		list[i] = g
	}
	text, err := json.Marshal(list)
	if err == nil {
		_, err = parseGranted("", text, true)
	}
	return string(text), err
}

// Action returns what a rule is about: publish, subscribe or both.
func (r *Rule) Action() string {
	switch {
	case !r.Subscribe:
		return "publish"
	case !r.Publish:
		return "subscribe"
	}
	return "both"
}
