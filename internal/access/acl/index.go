package acl

import (
	"slices"
	"strings"
)

// index finds the rules that can decide about a topic and a user, so that a decision need not check the others. It
// may find too many; rule.topic decides.
type index struct {
	everybody *rulesOf
	users     map[string]*rulesOf // rules that name the user; "" is for clients without a user name
	roles     map[string][]int32  // rules that name the role
}

// rulesOf are the rules for a group of clients.
type rulesOf struct {
	publish, subscribe places
}

// places are the positions of rules in the file, in ascending order.
type places struct {
	all []int32
	// The fields below are set only if all is long.
	fronts map[string][]int32 // by the front of a pattern: its levels before the first wildcard or placeholder
	within map[string][]int32 // denying rules by each shorter front of a pattern, see find
	levels int                // the most levels of a front
	length int                // the most bytes of a front
}

const (
	// Up to fewRules rules are checked one by one, which is faster than a search.
	fewRules = 8
	// maxLevels bounds the levels of a front, and so the look-ups for one topic.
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

// split builds the maps of a long list.
func (p *places) split(rules []*rule, subscribe bool) {
	if len(p.all) <= fewRules {
		return
	}
	p.fronts = map[string][]int32{}
	if subscribe {
		p.within = map[string][]int32{}
	}
	put := func(m map[string][]int32, front string, at int32) { m[front] = appendOnce(m[front], at) }
	for _, at := range p.all {
		r := rules[at]
		for i := range r.patterns {
			front := r.patterns[i].front()
			text := strings.Join(front, "/")
			put(p.fronts, text, at)
			p.levels = max(p.levels, len(front))
			p.length = max(p.length, len(text))
			for n := len(front) - 1; n >= 0 && subscribe && !r.Allow; n-- {
				put(p.within, strings.Join(front[:n], "/"), at)
			}
		}
	}
}

// front returns the levels before the first wildcard or placeholder, at most maxLevels.
func (p *pattern) front() (levels []string) {
	for i := range p.levels {
		l := &p.levels[i]
		if l.kind != word || len(l.parts) != 1 || l.parts[0].what != none || len(levels) == maxLevels {
			break
		}
		levels = append(levels, l.parts[0].text)
	}
	return levels
}

// find appends to lists the rules whose patterns can match f, a topic name or filter. Such a pattern starts like f,
// up to the first wildcard in either. If the first wildcard is in f, the pattern is narrower than f, and only a
// denying rule can match.
func (p *places) find(lists [][]int32, f string) [][]int32 {
	if p.fronts == nil {
		return some(lists, p.all)
	}
	lists = some(lists, p.fronts[""])
	for end, n := 0, 0; n < p.levels; n++ {
		next := strings.IndexByte(f[end:], '/')
		last := next < 0
		next += end
		if last {
			next = len(f)
		}
		if l := f[end:next]; l == "+" || l == "#" {
			return some(lists, p.within[strings.TrimSuffix(f[:end], "/")])
		}
		if next > p.length {
			break
		}
		if next > 0 { // otherwise it is the front "" again
			lists = some(lists, p.fronts[f[:next]])
		}
		if last {
			break
		}
		end = next + 1
	}
	return lists
}

func some(lists [][]int32, l []int32) [][]int32 {
	if len(l) > 0 {
		return append(lists, l)
	}
	return lists
}

// first removes and returns the lowest position of the sorted lists, or -1 if they are empty.
func first(lists [][]int32) int32 {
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

// candidates appends to lists all rules that may decide about q. roles are the rules for the user's roles.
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

// maxLists bounds the lists that candidates appends.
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
	x.everybody.split(rules)
	for _, r := range x.users {
		r.split(rules)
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
	set.split(rules)
	return set
}

func (r *rulesOf) split(rules []*rule) {
	r.publish.split(rules, false)
	r.subscribe.split(rules, true)
}
