package dynsec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/topic"
)

// The types of the plugin's rules.
const (
	send    = "publishClientSend"
	receive = "publishClientReceive"
	literal = "subscribeLiteral"
	pattern = "subscribePattern"
)

// rule is a rule of the plugin, with a filter that Myelin can read.
type rule struct {
	kind, filter string
	allow        bool
	priority     int
	at           *node
	about        string
}

// with returns a copy of the rule with the given filter.
func (r rule) with(filter string) rule {
	r.filter = filter
	return r
}

// role is a Mosquitto role, with its rules in the order in which they are checked.
type role struct {
	name                     string
	send, subscribe, receive []rule
}

// maxRoots limits how many distinct top-level $ topics, such as $SYS, the rules may mention.
const maxRoots = 32

// readRoles converts all roles, and creates an extra role from defaultACLAccess.
func (c *conversion) readRoles(root *node) {
	c.roots = []string{"#", "$SYS/#"}
	nodes := c.named(root, "roles", "rolename")
	names := slices.Sorted(maps.Keys(nodes))
	rules := map[string][]rule{}
	for _, name := range names {
		rules[name] = c.readRules(name, nodes[name])
	}
	for _, name := range names {
		r := &role{name: storedName(name)}
		wildcards, said := field[bool](c, nodes[name], "allowwildcardsubs")
		for _, x := range rules[name] {
			c.add(r, x)
		}
		if said && !wildcards {
			c.withoutWildcards(r, rule{kind: pattern, at: nodes[name], about: "role " + fault.Quote(name)})
		}
		if r.name != name {
			c.notes[Note{nodes[name].line, "role " + fault.Quote(name), "Myelin calls it " + r.name}] = true
		}
		c.roles[name] = r
		c.writeRole(nodes[name], r.name, slices.Concat(r.send, r.subscribe))
	}
	c.readDefaults(c.object(root, "defaultACLAccess"))
}

// readRules returns a role's rules in the order in which Mosquitto checks them. Their filters are not translated yet.
func (c *conversion) readRules(name string, n *node) (all []rule) {
	kinds := []string{send, receive, literal, pattern, "unsubscribeLiteral", "unsubscribePattern"}
	seen := map[[2]string]rule{}
	for _, x := range c.objects(n, "acls") {
		r := rule{at: x, priority: c.priority(x, 0)}
		r.filter, _ = field[string](c, x, "topic")
		r.allow, _ = field[bool](c, x, "allow")
		kind, _ := field[string](c, x, "acltype")
		i := slices.IndexFunc(kinds, func(k string) bool { return equalASCII(k, kind) })
		if i < 0 {
			c.fault(x, "acltype %s is not one of %s", fault.Quote(kind), strings.Join(kinds, ", "))
			continue
		}
		r.kind = kinds[i]
		r.about = fmt.Sprintf("role %s: %s %s", fault.Quote(name), r.kind, fault.Quote(r.filter))
		key := [2]string{r.kind, r.filter}
		if _, err := topic.ParseFilter(strings.Replace(r.filter, "$share/", "share/", 1)); err != nil {
			c.fault(x, "topic %s: %v", fault.Quote(r.filter), err)
			continue
		}
		// Mosquitto takes the first of two rules with one type and topic. Its older versions keep both, so there a
		// later denial with a higher priority counts.
		switch first, repeated := seen[key]; {
		case !repeated:
			seen[key] = r
		case r.allow || r.priority <= first.priority:
			continue
		default:
			c.narrower(x, r.about, fmt.Sprintf("it stays, although a newer Mosquitto reads only the rule in line %d", first.at.line))
		}
		if c.applies(r) {
			all = append(all, r)
		}
	}
	slices.SortStableFunc(all, func(a, b rule) int {
		return cmp.Or(slices.Index(kinds, a.kind)-slices.Index(kinds, b.kind), cmp.Compare(b.priority, a.priority))
	})
	return all
}

const unsubscribes = "a client can always unsubscribe in Myelin"

// applies reports whether r concerns an action that Myelin checks. It also records the rule's top-level $ topic, if
// any, in c.roots.
func (c *conversion) applies(r rule) bool {
	first, _, _ := topic.Cut(r.filter)
	switch {
	case strings.HasPrefix(first, "$CONTROL"):
		if r.allow {
			role, _, _ := strings.Cut(r.about, ": "+r.kind)
			c.notes[Note{0, role, "its rules for $CONTROL are left out: manage users with `myelin ctl`, the API or the web UI"}] = true
		}
		return false
	case strings.HasPrefix(r.kind, "unsubscribe"):
		if !r.allow {
			c.notes[Note{r.at.line, r.about, unsubscribes}] = true
		}
		return false
	case !strings.HasPrefix(first, "$"), strings.HasPrefix(first, "$share"), hasPlaceholder(first), slices.Contains(c.roots, first+"/#"):
	case len(c.roots) > maxRoots:
		c.fault(r.at, "the rules may name at most %d first levels that begin with $", maxRoots)
	default:
		c.roots = append(c.roots, first+"/#")
	}
	return true
}

// hasPlaceholder reports whether text contains anything that Myelin would treat as a placeholder.
func hasPlaceholder(text string) bool {
	return strings.Contains(text, "%u") || strings.Contains(text, "%c") || strings.Contains(text, "%{")
}

// add translates the Mosquitto rule r and appends the result to a role. The translation never allows more than r does.
func (c *conversion) add(to *role, r rule) {
	r, ok := c.expressible(r)
	switch {
	case !ok:
	case r.kind == receive:
		to.receive = append(to.receive, r)
	case r.kind == send && strings.HasPrefix(r.filter, "$SYS"): // Mosquitto lets only bridges report there
		if filter, _ := common(r.filter, "$SYS/broker/connection/+/state"); filter != "" {
			to.send = append(to.send, r.with(filter))
		}
	case r.kind == send:
		to.send = append(to.send, r)
	default:
		if r.kind == pattern && r.allow && r.filter == "/#" && c.version != V21 {
			c.narrower(r.at, r.about, "it allows only topics that begin with /. Mosquitto 2.0 also grants a subscription to # with it")
		}
		to.subscribe = append(append(to.subscribe, r), c.belowDollar(r)...)
	}
}

// expressible rewrites the filter of r so that it means the same in Myelin. If that is impossible, it errs on the safe
// side: an allowing rule is dropped (ok is false), and a denying rule gets a wider filter.
func (c *conversion) expressible(r rule) (_ rule, ok bool) {
	levels := strings.Split(r.filter, "/")
	why := ""
	if strings.HasPrefix(r.filter, "$share") {
		if levels[0] != "$share" || r.kind == send || r.kind == receive {
			return r, false // no message has such a topic
		}
		why = "Myelin checks a shared subscription by the filter after $share/GROUP/"
		if levels = levels[min(2, len(levels)):]; len(levels) == 0 || (len(levels) == 1 && levels[0] == "") {
			levels = []string{"#"}
		}
	}
	for i, l := range levels {
		if isName(l) && r.kind != literal {
			c.needVersion(r.at, l+" is a placeholder in Mosquitto 2.1, and ordinary text in 2.0")
			if c.version == V21 {
				continue
			}
		}
		if hasPlaceholder(l) {
			levels[i] = "+"
			why = fault.Quote(l) + " is ordinary text here for Mosquitto, and Myelin would read a placeholder"
		}
	}
	if r.filter = strings.Join(levels, "/"); strings.HasPrefix(r.filter, "$share") {
		return r, false
	}
	switch {
	case why == "":
	case r.allow:
		c.narrower(r.at, r.about, "it is left out: "+why)
		return r, false
	default:
		c.narrower(r.at, r.about, "it denies "+fault.Quote(r.filter)+": "+why)
	}
	return r, true
}

const otherDollars = "topics that begin with $ are denied, unless they are below $SYS or a first level that a rule names"

// belowDollar returns the extra rules needed to imitate Mosquitto 2.0, where a leading wildcard in a subscribePattern
// also matches topics that start with $.
func (c *conversion) belowDollar(r rule) (all []rule) {
	first, _, _ := topic.Cut(r.filter)
	switch {
	case r.kind != pattern || !topic.HasWildcard(first) || c.version == V21:
		return nil
	case r.allow && c.version == "":
		c.narrower(r.at, r.about, "it does not reach $SYS, as in Mosquitto 2.1. It does in 2.0: "+versionHint)
		return nil
	case r.allow:
		c.notes[Note{Do: "narrower: " + otherDollars}] = true
	}
	for _, root := range c.roots[1:] {
		if first == "+" {
			root = strings.TrimSuffix(root, "/#") + r.filter[1:]
		}
		all = append(all, r.with(root))
	}
	return all
}

// withoutWildcards imitates `allowwildcardsubs: false`. It removes the role's rules that allow wildcard subscriptions,
// and appends denials so that the client's later roles cannot allow subscriptions either.
func (c *conversion) withoutWildcards(r *role, denial rule) {
	c.narrower(denial.at, denial.about, "Myelin has no allowwildcardsubs. The role's rules that allow subscriptions with "+
		"wildcards are left out, and no later role allows a subscription")
	r.subscribe = slices.DeleteFunc(r.subscribe, func(x rule) bool { return x.allow && topic.HasWildcard(x.filter) })
	for _, root := range c.roots {
		r.subscribe = append(r.subscribe, denial.with(root))
	}
}

// readDefaults converts defaultACLAccess to a role, which is checked last for every client.
func (c *conversion) readDefaults(n *node) {
	const about = "defaultACLAccess"
	c.defaults = &role{name: ownPrefix + "default"}
	for _, kind := range []string{send, receive, "subscribe"} {
		allow, _ := field[bool](c, n, kind)
		if allow && kind != receive {
			c.notes[Note{Do: "narrower: " + otherDollars}] = true
		}
		for _, root := range c.roots {
			if allow != (kind == receive) { // Myelin denies by default, and has no second check for messages
				c.add(c.defaults, rule{kind: kind, filter: root, allow: allow, at: n, about: about})
			}
		}
	}
	if len(c.defaults.subscribe) == 0 {
		c.notes[Note{n.line, about, "shared subscriptions are off (`shared.disabled: true`), because Myelin has no rules for " +
			"groups. If you enable them, a client can join any group for the topics that it may receive"}] = true
	}
	if allow, _ := field[bool](c, n, "unsubscribe"); !allow {
		c.notes[Note{n.line, about, unsubscribes}] = true
	}
	if rules := slices.Concat(c.defaults.send, c.defaults.subscribe); len(rules) > 0 {
		c.writeRole(n, c.defaults.name, rules)
	}
}
