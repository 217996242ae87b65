package acl

import (
	"slices"
	"strings"
)

// index narrows down the rules that can apply to a topic and a user, so that a decision need not check every rule. It
// may return rules that do not match; rule.topic makes the final check.
type index struct {
	everybody *rulesOf
	users     map[string]*rulesOf // rules that name the user; "" is for clients without a user name
	roles     map[string][]int32  // rules that name the role
}

// rulesOf holds the rules for a group of clients, by action.
type rulesOf struct {
	publish, subscribe places
}

// places are the positions of rules in the file, in ascending order.
type places struct {
	all []int32
	// The fields below are set only if all is long.
	byPrefix map[string][]int32 // keyed by a pattern's prefix: its levels before the first wildcard or placeholder
	within   map[string][]int32 // denying rules, keyed by each shorter prefix of a pattern; see find
	levels   int                // maximum number of levels in a prefix
	length   int                // maximum length of a prefix, in bytes
}

const (
	// Up to fewRules rules are checked one by one, which is faster than a search.
	fewRules = 8
	// maxLevels limits the levels in an indexed prefix, and thus the number of lookups for one topic.
	maxLevels = 8
)

// appendOnce appends a rule unless it is already there. Rules are added in ascending order.
func appendOnce(list []int32, at int32) []int32 {
	if len(list) > 0 && list[len(list)-1] == at {
		return list
	}
	return append(list, at)
}

func (r *rulesOf) add(at int32, x *rule) {
	if x.Publish {
		r.publish.all = appendOnce(r.publish.all, at)
	}
	if x.Subscribe {
		r.subscribe.all = appendOnce(r.subscribe.all, at)
	}
}

// buildIndex indexes the rules by topic prefix, if there are more than fewRules.
func (p *places) buildIndex(rules []*rule, subscribe bool) {
	if len(p.all) <= fewRules {
		return
	}
	p.byPrefix = map[string][]int32{}
	if subscribe {
		p.within = map[string][]int32{}
	}
	put := func(m map[string][]int32, prefix string, at int32) { m[prefix] = appendOnce(m[prefix], at) }
	for _, at := range p.all {
		r := rules[at]
		for i := range r.patterns {
			prefix := r.patterns[i].literalPrefix()
			text := strings.Join(prefix, "/")
			put(p.byPrefix, text, at)
			p.levels = max(p.levels, len(prefix))
			p.length = max(p.length, len(text))
			for n := len(prefix) - 1; n >= 0 && subscribe && !r.Allow; n-- {
				put(p.within, strings.Join(prefix[:n], "/"), at)
			}
		}
	}
}

// literalPrefix returns the levels before the first wildcard or placeholder, at most maxLevels.
func (p *pattern) literalPrefix() (levels []string) {
	for i := range p.levels {
		l := &p.levels[i]
		if l.kind != word || len(l.parts) != 1 || l.parts[0].what != none || len(levels) == maxLevels {
			break
		}
		levels = append(levels, l.parts[0].text)
	}
	return levels
}

// find looks up the rules that might match f, which is a topic name or filter. It appends their positions to lists, as
// one or more slices.
//
// A rule is a candidate if its pattern and f have the same levels until either reaches a wildcard. If f reaches a
// wildcard first, the pattern covers only part of f. In that case only denying rules are candidates.
func (p *places) find(lists [][]int32, f string) [][]int32 {
	if p.byPrefix == nil {
		return appendNonEmpty(lists, p.all)
	}
	lists = appendNonEmpty(lists, p.byPrefix[""])
	for end, n := 0, 0; n < p.levels; n++ {
		next := strings.IndexByte(f[end:], '/')
		last := next < 0
		next += end
		if last {
			next = len(f)
		}
		if l := f[end:next]; l == "+" || l == "#" {
			return appendNonEmpty(lists, p.within[strings.TrimSuffix(f[:end], "/")])
		}
		if next > p.length {
			break
		}
		if next > 0 { // the empty prefix was looked up above
			lists = appendNonEmpty(lists, p.byPrefix[f[:next]])
		}
		if last {
			break
		}
		end = next + 1
	}
	return lists
}

func appendNonEmpty(lists [][]int32, l []int32) [][]int32 {
	if len(l) > 0 {
		return append(lists, l)
	}
	return lists
}

// popLowest finds the lowest rule position in any of the lists, removes it and returns it. Each list must be sorted.
// The result is -1 if all lists are empty.
func popLowest(lists [][]int32) int32 {
	low := int32(-1)
	for _, l := range lists {
		if len(l) > 0 && (low < 0 || l[0] < low) {
			low = l[0]
		}
	}
	for i, l := range lists {
		if len(l) > 0 && l[0] == low {
			lists[i] = l[1:]
		}
	}
	return low
}

// candidates looks up the rules that might match q, and appends slices of their positions to lists. It searches the
// rules for everybody, for the user's roles (passed in the last argument), and for the user.
func (x *index) candidates(lists [][]int32, q *Query, roles *rulesOf) [][]int32 {
	for _, r := range [...]*rulesOf{x.everybody, roles, x.users[q.User]} {
		switch {
		case r == nil:
		case q.Publish:
			lists = r.publish.find(lists, q.Topic)
		default:
			lists = r.subscribe.find(lists, q.Topic)
		}
	}
	return lists
}

// maxLists is the maximum number of slices that one call of index.candidates appends.
const maxLists = 3 * (maxLevels + 2)

// newIndex returns the index of the rules.
func newIndex(rules []*rule) *index {
	x := &index{everybody: &rulesOf{}, roles: map[string][]int32{}, users: map[string]*rulesOf{}}
	user := func(name string) *rulesOf {
		if x.users[name] == nil {
			x.users[name] = &rulesOf{}
		}
		return x.users[name]
	}
	for i, r := range rules {
		at := int32(i)
		if r.everybody() {
			x.everybody.add(at, r)
		}
		for _, u := range r.Users {
			user(u).add(at, r)
		}
		if r.Anonymous {
			user("").add(at, r)
		}
		for _, role := range r.Roles {
			x.roles[role] = append(x.roles[role], at)
		}
	}
	x.everybody.buildIndex(rules)
	for _, r := range x.users {
		r.buildIndex(rules)
	}
	return x
}

// forRoles returns the rules for users with any of these roles.
func (x *index) forRoles(rules []*rule, roles []string) *rulesOf {
	var all []int32
	for _, role := range roles {
		all = append(all, x.roles[role]...)
	}
	slices.Sort(all)
	set := &rulesOf{}
	for _, at := range all {
		set.add(at, rules[at])
	}
	set.buildIndex(rules)
	return set
}

func (r *rulesOf) buildIndex(rules []*rule) {
	r.publish.buildIndex(rules, false)
	r.subscribe.buildIndex(rules, true)
}
