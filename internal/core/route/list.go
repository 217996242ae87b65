package route

import (
	"slices"

	"github.com/myelin-mqtt/myelin/topic"
)

// list has the subscribers of one filter or the members of one group. A nil list is empty.
//
// A list is immutable once readers can reach it, with two exceptions that readers do not notice. A writer may append to
// the slice of subscribers beyond the length that readers know, and may change the fields that only writers use.
type list[T comparable] struct {
	one  [1]Sub[T] // used if more is nil, because most filters have only one subscriber
	more *more[T]
}

// more holds the part of a list that is needed only for several subscribers or for extra fields.
type more[T comparable] struct {
	subs  []Sub[T]
	extra *extra[T] // nil if there are no groups and no ended sessions
}

// extra holds the fields that few lists need: shared subscriptions, and the count of ended sessions.
type extra[T comparable] struct {
	groups []*Group[T] // immutable; some may have no members left

	// Only writers use these.
	dead   int                  // how many of subs have ended
	gone   func(T) bool         // reports whether a session has ended
	empty  int                  // how many groups have no members
	byName map[string]*Group[T] // an index, if there are many groups
}

const (
	shortList  = 32 // up to this length ended sessions are removed immediately
	fewGroups  = 16 // up to this number groups need no index
	deadFactor = 4  // remove ended sessions when one in four has ended
)

// newList returns a list of subs, or nil if it would be empty. It takes over the spare capacity of subs.
func newList[T comparable](subs []Sub[T], x *extra[T]) *list[T] {
	switch {
	case len(subs) == 0 && (x == nil || len(x.groups) == 0):
		return nil
	case len(subs) == 1 && x == nil:
		return &list[T]{one: [1]Sub[T]{subs[0]}}
	}
	l := new(struct { // a single allocation
		list[T]
		all more[T]
	})
	l.all = more[T]{subs: subs, extra: x}
	l.list.more = &l.all
	return &l.list
}

// subs returns the subscribers.
func (l *list[T]) subs() []Sub[T] {
	if l.more != nil {
		return l.more.subs
	}
	return l.one[:]
}

// extra returns the rarely used fields, or nil if l has none.
func (l *list[T]) extra() *extra[T] {
	if l == nil || l.more == nil {
		return nil
	}
	return l.more.extra
}

// has reports whether the given session subscribes to f. l must be the subscriber list for f's filter.
func (l *list[T]) has(f topic.Filter, to T) bool {
	is := func(s Sub[T]) bool { return s.To == to }
	if f.Shared() {
		g := l.group(f.Share)
		return g != nil && slices.ContainsFunc(g.Members(), is)
	}
	return l != nil && slices.ContainsFunc(l.subs(), is)
}

// add returns a list that contains s, replacing any earlier subscription of s.To. added is 1 if s.To is new, and
// otherwise 0. If fresh is true, the caller guarantees that s.To is new, which saves the search.
func (l *list[T]) add(s Sub[T], fresh bool) (nl *list[T], added int) {
	if l == nil {
		return newList([]Sub[T]{s}, nil), 1
	}
	if !fresh {
		if i := slices.IndexFunc(l.subs(), func(o Sub[T]) bool { return o.To == s.To }); i >= 0 {
			if l.subs()[i] == s { // many clients repeat their subscriptions after each CONNECT
				return l, 0
			}
			subs := slices.Clone(l.subs())
			subs[i] = s
			return newList(subs, l.extra()), 0
		}
	}
	return newList(append(l.subs(), s), l.extra()), 1
}

// forget removes the given session. It returns the resulting list, and the amount to subtract from the number of
// subscribers.
//
// Removal copies the list, which is expensive if the list is long. A long list therefore only counts its ended sessions
// at first. Once there are enough, it removes all sessions that the function gone reports as ended. If forget is later
// called for a session that was removed in this way, that session is counted twice. The next cleanup corrects the
// count.
func (l *list[T]) forget(to T, gone func(T) bool) (nl *list[T], removed int) {
	if gone != nil && len(l.subs()) > shortList {
		x := l.extra()
		if x == nil {
			x = new(extra[T])
			l = newList(l.subs(), x)
		}
		x.dead++
		x.gone = gone
		if x.dead*deadFactor < len(l.subs()) {
			return l, 1
		}
		nl, removed = l.cleaned(to)
		return nl, removed + 1
	}
	nl, removed = l.without(func(o Sub[T]) bool { return o.To == to })
	if x := nl.extra(); x == nil || x.dead == 0 || x.dead*deadFactor < len(nl.subs()) {
		return nl, removed
	}
	nl, more := nl.cleaned(to)
	return nl, removed + more
}

// cleaned returns the list with the given session and all ended sessions removed. The second result corrects the
// subscriber count: it is the number of sessions removed, minus the number that forget had already counted.
func (l *list[T]) cleaned(to T) (nl *list[T], more int) {
	x := l.extra()
	dead := x.dead
	gone := x.gone
	x.dead = 0
	x.gone = nil
	nl, removed := l.without(func(o Sub[T]) bool { return o.To == to || gone(o.To) })
	return nl, removed - dead
}

// without returns the list without the subscribers for which drop returns true, and their number. It returns the same
// list if there are none. The last subscribers fill the gaps, so that few members of a group move.
func (l *list[T]) without(drop func(Sub[T]) bool) (nl *list[T], removed int) {
	first := slices.IndexFunc(l.subs(), drop)
	if first < 0 {
		return l, 0
	}
	subs := slices.Clone(l.subs())
	for i := first; i < len(subs); {
		if !drop(subs[i]) {
			i++
			continue
		}
		last := len(subs) - 1
		subs[i] = subs[last]
		subs[last] = Sub[T]{}
		subs = subs[:last]
		removed++
	}
	return newList(subs, l.extra()), removed
}

// groups returns the shared subscriptions of the filter.
func (l *list[T]) groups() []*Group[T] {
	if x := l.extra(); x != nil {
		return x.groups
	}
	return nil
}

// group returns the shared subscription with this name, which may have no members.
func (l *list[T]) group(name string) *Group[T] {
	x := l.extra()
	if x == nil {
		return nil
	}
	if x.byName != nil {
		return x.byName[name]
	}
	for _, g := range x.groups {
		if g.filter.Share == name {
			return g
		}
	}
	return nil
}

// join returns the list with s as a member of f's group.
func (l *list[T]) join(f topic.Filter, s Sub[T], fresh bool, count *counters) *list[T] {
	g := l.group(f.Share)
	switch {
	case g == nil:
		g = &Group[T]{filter: f, tag: Tag(f)}
		l = l.withGroup(g)
		count.groups.Add(1)
	case g.members.Load() == nil: // it has ended, but is still in the list
		l.extra().empty--
		count.groups.Add(1)
	}
	m, added := g.members.Load().add(s, fresh)
	if s.Opts&Durable != 0 {
		g.durable.Store(true)
	}
	g.members.Store(m)
	count.shared.Add(int64(added))
	return l
}

// withGroup returns a copy of the list with g added.
func (l *list[T]) withGroup(g *Group[T]) *list[T] {
	var x extra[T]
	var subs []Sub[T]
	if l != nil {
		subs = l.subs()
		if old := l.extra(); old != nil {
			x = *old
		}
	}
	x.groups = append(x.groups, g)
	switch {
	case x.byName != nil:
		x.byName[g.filter.Share] = g
	case len(x.groups) > fewGroups:
		x.indexGroups()
	}
	return newList(subs, &x)
}

func (x *extra[T]) indexGroups() {
	x.byName = make(map[string]*Group[T], len(x.groups))
	for _, g := range x.groups {
		x.byName[g.filter.Share] = g
	}
}

// leave removes the given session from the named group. It returns the resulting list, and the amount to subtract from
// the number of members.
func (l *list[T]) leave(name string, to T, gone func(T) bool, count *counters) (nl *list[T], removed int) {
	g := l.group(name)
	if g == nil || g.members.Load() == nil {
		return l, 0
	}
	before := len(g.Members())
	m, removed := g.members.Load().forget(to, gone)
	g.members.Store(m)
	if rest := g.Members(); g.Durable() && len(rest) != before {
		g.durable.Store(slices.ContainsFunc(rest, func(s Sub[T]) bool { return s.Opts&Durable != 0 }))
	}
	count.shared.Add(-int64(removed))
	if m != nil {
		return l, removed
	}
	count.groups.Add(-1)
	x := l.extra()
	x.empty++
	if len(x.groups) > shortList && x.empty*deadFactor < len(x.groups) {
		return l, removed
	}
	y := &extra[T]{dead: x.dead, gone: x.gone}
	for _, g := range x.groups {
		if g.members.Load() != nil {
			y.groups = append(y.groups, g)
		}
	}
	if len(y.groups) > fewGroups {
		y.indexGroups()
	}
	return newList(l.subs(), y), removed
}

// each yields the subscribers and the members of all groups of the filter.
func (l *list[T]) each(filter string, yield func(topic.Filter, Sub[T]) bool) bool {
	if l == nil {
		return true
	}
	for _, s := range l.subs() {
		if !yield(topic.Filter{Filter: filter}, s) {
			return false
		}
	}
	for _, g := range l.groups() {
		for _, s := range g.Members() {
			if !yield(g.filter, s) {
				return false
			}
		}
	}
	return true
}
