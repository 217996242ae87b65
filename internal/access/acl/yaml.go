package acl

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// policyText is the content of a policy file.
type policyText struct {
	Roles []string    `key:"roles"`
	Users yaml.Node   `key:"users"`
	Rules []yaml.Node `key:"rules"`
	Tests []yaml.Node `key:"tests"`
}

type ruleText struct {
	Allow  string   `key:"allow"`
	Deny   string   `key:"deny"`
	Topics []string `key:"topics"`
	Name   string   `key:"name"`
	// Users, Roles and Anonymous say whom the rule applies to.
	Users     []string `key:"users"`
	Roles     []string `key:"roles"`
	Anonymous bool     `key:"anonymous"`
	QoS       qos      `key:"qos"`
	Retain    bool     `key:"retain"`
	When      string   `key:"when"`
}

type testText struct {
	User     string `key:"user"`
	Client   string `key:"client"`
	Action   string `key:"action"`
	Topic    string `key:"topic"`
	Expect   string `key:"expect"`
	QoS      qos    `key:"qos"`
	Retain   bool   `key:"retain"`
	Address  string `key:"address"`
	Listener string `key:"listener"`
	TLS      bool   `key:"tls"`
	Time     string `key:"time"`
	Weekday  string `key:"weekday"`
	Grant    *qos   `key:"grant"`
	Rule     string `key:"rule"`
}

// qos is a quality of service.
type qos packet.QoS

// UnmarshalYAML accepts 0, 1 or 2.
func (q *qos) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.ScalarNode || len(n.Value) != 1 || n.Value[0] < '0' || n.Value[0] > '2' {
		return errors.New("qos must be 0, 1 or 2")
	}
	*q = qos(n.Value[0] - '0')
	return nil
}

// reader parses a policy file. It continues after an error.
type reader struct {
	filler yamlfile.Filler
	name   string
	faults fault.Faults
	p      *Policy
	users  map[string][]string
	ofRole bool           // it reads the rules of a stored role
	seen   map[string]int // lines of rules by their names
}

// parseYAML parses a policy file.
func parseYAML(name string, text []byte) (*Policy, fault.Faults) {
	r := &reader{name: name, p: &Policy{Name: name}, users: map[string][]string{}, seen: map[string]int{}}
	root, faults := yamlfile.ParseFleet(name, text, maxFile>>20, "users")
	r.faults = faults
	if root != nil { // an empty policy denies everything
		r.policy(root)
	}
	if len(r.faults) > 0 {
		r.faults.Sort()
		return nil, r.faults
	}
	r.p.finish(r.users)
	return r.p, nil
}

// checkShape checks the overall structure of a policy.
func checkShape(name string, root *yaml.Node) (faults fault.Faults) {
	pairs := func(n *yaml.Node, what string) {
		faults = append(faults, yamlfile.Pairs(name, n, what, func(_, _ *yaml.Node) {})...)
	}
	outer := yamlfile.Walk(name, root, setting.Keys(reflect.TypeFor[policyText]()), "", func(k setting.Key, _, val *yaml.Node) {
		switch {
		case len(val.Content) == 0:
		case k.Name == "users":
			pairs(val, "users")
		case k.Name != "roles" && val.Kind == yaml.SequenceNode:
			for _, item := range val.Content {
				if item.Kind != yaml.MappingNode && item.Kind != yaml.AliasNode && !faults.Enough() {
					pairs(item, "")
				}
			}
		}
	})
	faults = append(outer, faults...)
	faults.Sort()
	return faults
}

func (r *reader) fault(n *yaml.Node, what, hint string) {
	r.faults = append(r.faults, fault.Fault{Where: r.name, Line: n.Line, What: what, Hint: hint})
}

// fill decodes a YAML mapping into a struct, and reports whether it succeeded.
//
// A null value in a mapping or list is an error, because ignoring it could change what a rule means. The author may
// have forgotten the value of a restriction, or may have meant an unquoted `null` as a user name.
func (r *reader) fill(n *yaml.Node, to any) bool {
	if r.faults.Enough() {
		return false
	}
	before := len(r.faults)
	r.faults = append(r.faults, r.filler.Fill(r.name, n, to)...)
	for i := 1; i < len(n.Content) && n.Kind == yaml.MappingNode; i += 2 {
		key := n.Content[i-1].Value
		val := n.Content[i]
		list := val
		if val.Kind == yaml.AliasNode {
			list = val.Alias
		}
		switch {
		case isNull(val), slices.Contains([]string{"qos", "retain", "anonymous", "tls", "grant"}, key) && isEmpty(val):
			r.fault(val, key+" has no value", "write one, or remove the line")
		case slices.ContainsFunc(list.Content, isNull):
			r.fault(val, key+" has an item without a value", "write one, in quotes if it is \"null\" or \"~\"")
		}
	}
	return len(r.faults) == before
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// isEmpty reports whether n is a scalar that is empty or spells null, whether or not it is quoted.
func isEmpty(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && isNull(&yaml.Node{Kind: yaml.ScalarNode, Value: n.Value})
}

func (r *reader) policy(n *yaml.Node) {
	if faults := checkShape(r.name, n); faults.Enough() { // before Fill copies millions of items
		r.faults = append(r.faults, faults...)
		return
	}
	var t policyText
	r.faults = append(r.faults, r.filler.Fill(r.name, n, &t)...)
	r.p.known = t.Roles
	r.p.lines.users = map[string]int{}
	r.p.lines.roles = map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if list := n.Content[i+1]; n.Content[i].Value == "roles" {
			for _, role := range slices.Concat(list.Content, []*yaml.Node{list}) {
				r.p.lines.roles[role.Value] = role.Line
			}
		}
	}
	if !isNull(&t.Users) {
		r.faults = append(r.faults, yamlfile.Pairs(r.name, &t.Users, "users", r.user)...)
	}
	for i := range t.Rules { // after users and roles, which they use
		r.rule(&t.Rules[i])
	}
	for i := range t.Tests {
		r.test(&t.Tests[i])
	}
}

// user parses the roles of a user.
func (r *reader) user(key, val *yaml.Node) {
	if key.Value == "" {
		r.fault(key, "the user name is empty", "for clients without a user name, write `anonymous: true` in a rule")
		return
	}
	if isNull(val) { // a user without roles
		return
	}
	var user struct {
		Roles []string `key:"roles"`
	}
	if !r.fill(&yaml.Node{
		Kind:    yaml.MappingNode,
		Line:    key.Line,
		Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: "roles", Line: key.Line}, val},
	}, &user) {
		return
	}
	r.users[key.Value] = user.Roles
	r.p.lines.users[key.Value] = key.Line
	for _, x := range user.Roles {
		if !slices.Contains(r.p.known, x) {
			r.fault(key, fmt.Sprintf("user %q has the role %q, which is not listed in roles", key.Value, x), fault.Meant(x, r.p.known))
		}
	}
}

// rule parses one rule.
func (r *reader) rule(n *yaml.Node) {
	t := ruleText{QoS: qos(highest), Retain: true}
	if !r.fill(n, &t) {
		return
	}
	x := &rule{ofRole: r.ofRole, Rule: Rule{
		File: r.name, Line: n.Line, Name: t.Name, Allow: t.Allow != "",
		Users: t.Users, Roles: t.Roles, Anonymous: t.Anonymous, QoS: packet.QoS(t.QoS), Retain: t.Retain, When: t.When,
	}}
	has := func(key string) bool { return yamlfile.Has(n, key) }
	bad := func(key, what, hint string) { r.fault(yamlfile.At(n, key), what, hint) }
	if line, twice := r.seen[x.Name]; twice && x.Name != "" {
		bad("name", fmt.Sprintf("two rules have the name %q", x.Name), fmt.Sprintf("the other is on line %d", line))
	}
	r.seen[x.Name] = n.Line
	if has("allow") == has("deny") {
		r.fault(n, "a rule needs either allow or deny", "such as `allow: publish`")
	} else if !x.setAction(t.Allow + t.Deny) {
		key := map[bool]string{true: "allow", false: "deny"}[x.Allow]
		bad(key, key+" must be publish, subscribe or both", "")
	}
	if !has("topics") {
		r.fault(n, "a rule needs topics", "such as `topics: [sensors/%c/#]`")
	} else if len(t.Topics) == 0 {
		bad("topics", "topics is empty", "list some")
	}
	for _, filter := range t.Topics {
		plain := filter
		var what, hint string
		if !x.Allow && !r.ofRole { // for a role, see Mistyped
			plain, what, hint = dialect.Protecting(filter, namePlaceholders)
		}
		if what != "" {
			bad("topics", "the denial "+what, withPlaceholders(filter, hint))
		} else if err := x.addTopic(filter, plain); err != nil {
			bad("topics", err.Error(), "")
		}
	}
	r.audience(x, has, bad)
	if has("when") {
		var err error
		if x.when, err = newCondition(t.When); err != nil {
			bad("when", "when: "+err.Error(),
				"available: user, client, action, topic, qos, retain, address, listener, tls, time (\"15:04\"), "+
					"weekday (\"mon\") and within(address, \"10.0.0.0/8\")")
		}
	}
	switch {
	case has("deny") && (x.QoS != highest || !x.Retain):
		r.fault(n, "qos and retain are not allowed in a deny rule", "use a condition, such as `when: retain`")
	case !x.Publish && !x.Retain:
		r.fault(n, "retain is only allowed in a publish rule", "remove it")
	}
	r.p.rules = append(r.p.rules, x)
}

// audience validates the keys users, roles and anonymous of rule x. An empty list of users or roles is an error,
// because the rule would then apply to everybody. The callback has reports whether a key is present, and the callback
// bad records a fault.
func (r *reader) audience(x *rule, has func(key string) bool, bad func(key, what, hint string)) {
	const hint = "list at least one, or remove the line to apply the rule to everyone"
	if has("users") && len(x.Users) == 0 {
		bad("users", "users is empty", hint)
	}
	if has("roles") && len(x.Roles) == 0 {
		bad("roles", "roles is empty", hint)
	}
	for i := 0; i < len(x.Users) && !x.Allow; i++ {
		name, what, hint := deniedUser(x.Users[i])
		x.Users[i] = name
		if what != "" {
			bad("users", "the denial "+what, hint)
		}
	}
	if slices.Contains(x.Users, "") {
		bad("users", "the user name is empty", "for clients without a user name, write `anonymous: true`")
	}
	for _, role := range x.Roles {
		if !slices.Contains(r.p.known, role) {
			bad("roles", fmt.Sprintf("role %q is not listed in roles", role), fault.Meant(role, r.p.known))
		}
	}
	if has("anonymous") && !x.Anonymous {
		bad("anonymous", "anonymous: false has no effect", "remove it, or list the users or roles that the rule applies to")
	}
}

// test parses one test.
func (r *reader) test(n *yaml.Node) {
	var t testText
	if !r.fill(n, &t) {
		return
	}
	x := test{line: n.Line, allow: t.Expect == "allow", rule: t.Rule, grant: t.Grant, q: Query{
		User: t.User, Client: t.Client, Publish: t.Action == "publish", Topic: t.Topic, QoS: packet.QoS(t.QoS), Retain: t.Retain,
		Address: t.Address, Listener: t.Listener, TLS: t.TLS,
	}}
	var err error
	x.q.Time, err = moment(t.Time, t.Weekday)
	switch {
	case t.Action != "publish" && t.Action != "subscribe":
		r.fault(n, "a test needs `action: publish` or `action: subscribe`", "")
	case t.Expect != "allow" && t.Expect != "deny":
		r.fault(n, "a test needs `expect: allow` or `expect: deny`", "")
	case err != nil:
		r.fault(n, err.Error(), "for example `time: \"08:30\"` and `weekday: mon`")
	default:
		if err := x.q.CheckTopic(); err != nil {
			r.fault(n, fmt.Sprintf("topic %s: %v", fault.Quote(x.q.Topic), err), "")
		}
	}
	r.p.tests = append(r.p.tests, x)
}

// moment returns an instant with the given time of day and weekday. Empty arguments default to noon and Monday.
func moment(clock, weekday string) (time.Time, error) {
	day := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	for weekday != "" && !strings.EqualFold(day.Weekday().String()[:3], weekday) {
		if day = day.AddDate(0, 0, 1); day.Day() > 7 {
			return day, errors.New("weekday must be mon, tue, wed, thu, fri, sat or sun, not " + fault.Quote(weekday))
		}
	}
	at, err := time.Parse("15:04", cmp.Or(clock, "12:00"))
	if err != nil {
		return day, errors.New("time must have hours and minutes, not " + fault.Quote(clock))
	}
	return day.Add(time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute), nil
}

// CheckTopic returns an error unless Topic is a valid topic name for publishing, or a valid filter for subscribing. It
// removes $share and the share name from a filter.
func (q *Query) CheckTopic() error {
	if q.Publish {
		return topic.CheckName(q.Topic)
	}
	f, err := topic.ParseFilter(q.Topic)
	q.Topic = f.Filter
	return err
}
