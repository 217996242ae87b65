package acl

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// Policy is the content of one file of rules. It is immutable.
type Policy struct {
	Name  string // file name
	text  string // the JSON text, if the policy comes from ParseGrant
	rules []*rule
	tests []test
	named []string // in a grant: the roles that the client's credentials name

	isMosquitto bool
	imported    map[string]bool // the listeners of imported sessions that a condition names

	known []string            // roles that the file declares
	users map[string]*roleSet // by user name; other users have no roles
	lines struct{ users, roles map[string]int }
	index *index
	facts sync.Pool // of *facts

	profiles sync.Map // the *roleSet of each combination of roles, see rolesFor
}

// roleSet holds a user's roles and the rules that apply to them.
type roleSet struct {
	roles []string
	rules *rulesOf // for any of these roles
}

// Rule describes a rule of a policy.
type Rule struct {
	Name, File string // Name may be empty
	Line       int
	Allow      bool // false: it denies

	Publish, Subscribe bool
	Topics             []string

	// Whom the rule applies to; everybody if all are empty.
	Users, Roles []string
	Anonymous    bool // clients without a user name

	QoS    packet.QoS // the highest that it allows
	Retain bool       // retained messages may be published
	When   string     // the condition; "": always
}

// rule is a Rule that is prepared for decisions.
type rule struct {
	Rule
	label     string     // name and line, for the log and `acl explain`
	plain     bool       // not for clients with + or # in their user name or client identifier
	stray     bool       // Mosquitto's `pattern` without a placeholder, after a line `user`
	coversAll bool       // see Superuser
	ofRole    bool       // it belongs to a stored role, and may use attributes
	patterns  []pattern  // of Topics, and in a denial also of those that cover mistyped ones
	when      *condition // nil: always
}

// setAction sets the actions that the rule covers. It reports whether word is "publish", "subscribe" or "both".
func (r *rule) setAction(word string) bool {
	r.Publish = word == "publish" || word == "both"
	r.Subscribe = word == "subscribe" || word == "both"
	return r.Publish || r.Subscribe
}

// addTopic adds a topic filter, which may contain placeholders. plain is the filter without dialect.Literal.
func (r *rule) addTopic(filter, plain string) error {
	p, err := parsePattern(plain, r.placeholders())
	if err == nil && p.ambiguous {
		err = errTwoNames
	}
	if err != nil {
		return fmt.Errorf("topic filter %s: %w", fault.Quote(filter), err)
	}
	r.Topics = append(r.Topics, filter)
	r.patterns = append(r.patterns, p)
	return nil
}

// placeholders returns the expression for the placeholders that the rule supports.
func (r *rule) placeholders() *regexp.Regexp {
	if r.ofRole {
		return rolePlaceholders
	}
	return namePlaceholders
}

// everybody reports whether the rule applies to everybody.
func (r *rule) everybody() bool { return len(r.Users)+len(r.Roles) == 0 && !r.Anonymous }

// Query asks whether a client may publish or subscribe.
type Query struct {
	User     string // "": none
	Client   string // identifier
	Publish  bool   // false: subscribe
	Topic    string // a valid topic name or filter without $share; for publishing, a rule must cover a whole filter
	QoS      packet.QoS
	Retain   bool
	Address  string // the peer's: HOST:PORT or HOST
	Listener string // URL
	TLS      bool
	Time     time.Time // for conditions; zero: now

	// Receive asks Explain about messages with the topic, and not about a subscription to it.
	Receive bool

	stored *identity.User // the user, if it is stored; an Authorizer sets it
	named  []string       // the roles that the credentials name; an Authorizer sets them
}

// Decision is the answer to a Query.
type Decision struct {
	Allow bool
	// Matched reports whether a rule matched.
	Matched bool
	// Delegated means that no rule decides, but a service. Allow is false then.
	Delegated bool
	// QoS is the highest QoS granted to a subscription.
	QoS packet.QoS
	// Once means that the decision depends on the time or the QoS, so it does not apply to the next message to the
	// topic.
	Once bool
	// Rule is the name and line of the rule that decided. It is "no rule" if none matched, which denies.
	Rule string
	// Work is the cost of the decision: the number of rules that were checked. A condition counts as workOfCondition.
	Work int
}

// mismatch is the reason why a rule does not match.
type mismatch uint8

const (
	match mismatch = iota
	mismatchWho
	mismatchAction
	mismatchName // a name cannot replace a placeholder
	mismatchTopic
	mismatchQoS
	mismatchRetain
	mismatchWhen
)

// Decide finds the first rule that matches. It denies if there is none. It allocates only to evaluate conditions.
func (p *Policy) Decide(q *Query) Decision {
	w := placeholderValues{q.Client, q.User, q.stored}
	d := Decision{Rule: "no rule"}
	var room [maxLists][]int32
	roles := p.rolesFor(q)
	lists := p.index.candidates(room[:0], q, roles.rules)
	var f *facts // created for the first condition
	for at := popLowest(lists); at >= 0; at = popLowest(lists) {
		r := p.rules[at]
		d.Work++
		if r.topic(q, &w) != match {
			continue
		}
		if r.when != nil {
			d.Work += workOfCondition
			d.Once = d.Once || r.when.once
			if f == nil {
				f = p.factsOf(q)
			}
			if !r.when.holds(f, r.Allow) {
				continue
			}
		}
		d.Allow = r.Allow
		d.Matched = true
		d.QoS = min(q.QoS, r.QoS)
		d.Rule = r.label
		break
	}
	if f != nil {
		p.facts.Put(f)
	}
	return d
}

// Knows reports whether the file declares a role.
func (p *Policy) Knows(role string) bool { return slices.Contains(p.known, role) }

// rolesOf returns the roles of a user.
func (p *Policy) rolesOf(user string) roleSet {
	if s := p.users[user]; s != nil {
		return *s
	}
	return roleSet{}
}

// factsOf returns the input for evaluating conditions against q. The result comes from the pool p.facts, and the caller
// must put it back after use.
func (p *Policy) factsOf(q *Query) *facts {
	f, _ := p.facts.Get().(*facts)
	if f == nil {
		f = newFacts()
	}
	f.set(q)
	return f
}

// concerns reports whether the rule applies to a user with these roles.
func (r *rule) concerns(user string, roles []string) bool {
	if r.everybody() || (r.Anonymous && user == "") {
		return true
	}
	return slices.Contains(r.Users, user) || slices.ContainsFunc(r.Roles, func(x string) bool { return slices.Contains(roles, x) })
}

// explain returns the reason why r does not match q, or match if it does.
func (p *Policy) explain(r *rule, q *Query, roles []string) mismatch {
	switch {
	case !r.concerns(q.User, roles):
		return mismatchWho
	case q.Publish && !r.Publish, !q.Publish && !r.Subscribe:
		return mismatchAction
	}
	if m := r.topic(q, &placeholderValues{q.Client, q.User, q.stored}); m != match || r.when == nil {
		return m
	}
	f := p.factsOf(q)
	defer p.facts.Put(f)
	if !r.when.holds(f, r.Allow) {
		return mismatchWhen
	}
	return match
}

// topic checks q against the rule's patterns and its limits on QoS and retain. A denying rule matches a subscription if
// they have any topic in common, whereas an allowing rule must cover the whole subscription.
func (r *rule) topic(q *Query, w *placeholderValues) mismatch {
	m := mismatchTopic
	if r.plain && (strings.ContainsAny(q.User, "+#") || strings.ContainsAny(q.Client, "+#")) {
		return mismatchName
	}
	for i := range r.patterns {
		p := &r.patterns[i]
		if !r.Allow {
			p = p.denied(w)
		}
		switch {
		case r.Allow && !p.fits(w):
			m = mismatchName
			continue
		case r.Allow || q.Publish:
			if !p.covers(q.Topic, w) {
				continue
			}
		case !p.overlaps(q.Topic, w):
			continue
		}
		switch {
		case !r.Allow || !q.Publish:
			return match
		case q.QoS > r.QoS:
			return mismatchQoS
		case q.Retain && !r.Retain:
			return mismatchRetain
		}
		return match
	}
	if r.coversAll && !strings.HasPrefix(q.Topic, broker.ForwardPrefix) {
		return match
	}
	return m
}

// Step explains why one rule did not decide a query.
type Step struct {
	Rule string `json:"rule"`
	Why  string `json:"why"`
}

// Explain returns the decision for q, and the reason why each rule before the deciding rule did not match.
func (p *Policy) Explain(q *Query) (Decision, []Step) {
	roles := p.rolesFor(q).roles
	var steps []Step
	for _, r := range p.rules {
		m := p.explain(r, q, roles)
		if m == match {
			break
		}
		steps = append(steps, Step{r.label, r.why(m, q)})
	}
	return p.Decide(q), steps
}

// why describes the reason why the rule did not match.
func (r *rule) why(m mismatch, q *Query) string {
	switch m {
	case mismatchWho:
		var whom []string
		if len(r.Users) > 0 {
			whom = append(whom, "users "+strings.Join(r.Users, ", "))
		}
		if len(r.Roles) > 0 {
			whom = append(whom, "roles "+strings.Join(r.Roles, ", "))
		}
		if r.Anonymous {
			whom = append(whom, "clients without a user name")
		}
		return "is for " + strings.Join(whom, " and ")
	case mismatchAction:
		if q.Publish {
			return "is about subscribing"
		}
		return "is about publishing"
	case mismatchName:
		return "a placeholder cannot be replaced by a name that is empty, contains +, # or /, or starts the topic with $"
	case mismatchTopic:
		what := "does not match the topic: "
		if !q.Publish {
			what = "does not cover the whole filter: "
			if !r.Allow {
				what = "has no topic in common with the filter: "
			}
		}
		return what + strings.Join(r.Topics, ", ")
	case mismatchQoS:
		return "allows at most QoS " + strconv.Itoa(int(r.QoS))
	case mismatchRetain:
		return "does not allow retained messages"
	}
	return "its condition is false: " + r.When
}

// finish prepares the policy for decisions once all rules have been added. roles maps user names to their roles.
func (p *Policy) finish(roles map[string][]string) {
	for _, r := range p.rules {
		p.noteImported(r.When)
		r.label = r.File + ":" + strconv.Itoa(r.Line)
		if r.Name != "" {
			r.label = r.Name + " (" + r.label + ")"
		}
	}
	p.index = newIndex(p.rules)
	p.users = map[string]*roleSet{}
	sets := map[string]*roleSet{}
	for user, list := range roles {
		sorted := slices.Compact(slices.Sorted(slices.Values(list)))
		key := strings.Join(sorted, "\x00")
		if sets[key] == nil {
			sets[key] = &roleSet{sorted, p.index.forRoles(p.rules, sorted)}
		}
		p.users[user] = sets[key]
	}
}
