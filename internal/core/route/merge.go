package route

import "slices"

// Result tells who gets the messages with one topic name. It is immutable.
type Result[T comparable] struct {
	// Subs lists each session once, with the highest QoS of its matching subscriptions [MQTT-3.3.4-2]. NoLocal is set
	// if all of these subscriptions have it; RetainAsPublished and Durable are set if any does. Subs may be the table's
	// own list, so it must not be changed, and it may contain sessions that have ended.
	Subs   []Sub[T]
	Groups []*Group[T] // shared subscriptions; some may have no members left
	// More holds the subscription identifiers of sessions that have several [MQTT-3.3.4-4]. A single identifier is in
	// Sub.ID.
	More map[T][]uint32
	// Own says how a session gets its own messages if only some of its matching subscriptions have NoLocal.
	Own     map[T]Own[T]
	Durable int  // the number of Subs that are Durable and have a QoS above 0
	Forward bool // at least one element of Subs has the Forward option
}

// Own describes how a session receives the messages that it has published itself. It combines only the session's
// subscriptions without NoLocal. [MQTT-3.8.3-3]
type Own[T comparable] struct {
	Sub Sub[T]
	IDs []uint32 // nil unless there are several, as in Result.More
}

// fewSubs is the number of subscriptions up to which no index is needed to find a session.
const fewSubs = 24

// keepSubs is how many entries a merger keeps allocated.
const keepSubs = 16384

// merger combines the lists that match a name into one Result.
type merger[T comparable] struct {
	subs   []Sub[T]
	groups []*Group[T]
	index  map[T]int // index in subs by session, if there are many
	more   map[T][]uint32
	own    map[T]Own[T]
}

// merge combines lists into one Result. lasting is true if the result refers only to the immutable lists. Otherwise its
// Subs and Groups are valid only until the next call.
func (m *merger[T]) merge(lists []*list[T]) (r Result[T], lasting bool) {
	switch len(lists) {
	case 0:
		return r, true
	case 1:
		r.Subs = lists[0].subs()
		r.Groups = lists[0].groups()
		lasting = true
	default:
		m.reset()
		for _, l := range lists {
			m.groups = append(m.groups, l.groups()...)
		}
		m.mergeSubs(lists)
		r = Result[T]{Subs: m.subs, Groups: m.groups, More: m.more, Own: m.own}
	}
	for _, s := range r.Subs {
		if s.QoS > 0 && s.Opts&Durable != 0 {
			r.Durable++
		}
		r.Forward = r.Forward || s.Opts&Forward != 0
	}
	return r, lasting
}

func (m *merger[T]) mergeSubs(lists []*list[T]) {
	total := 0
	longest := lists[0]
	for _, l := range lists {
		total += len(l.subs())
		if len(l.subs()) > len(longest.subs()) {
			longest = l
		}
	}
	m.subs = slices.Grow(m.subs, total)
	var last []Sub[T] // a list has each session once, so the last one need not enter the index
	if len(longest.subs()) > fewSubs {
		last = longest.subs()
	}
	indexed := total-len(last) > fewSubs
	if indexed && m.index == nil {
		m.index = make(map[T]int, total-len(last))
	}
	for _, l := range lists {
		if l == longest && last != nil {
			continue
		}
		for _, s := range l.subs() {
			added := m.add(s, len(m.subs), indexed)
			if added && indexed {
				m.index[s.To] = len(m.subs) - 1
			}
		}
	}
	others := len(m.subs)
	for _, s := range last {
		m.add(s, others, indexed)
	}
}

// add adds a subscription, and reports whether its session is new. It looks for the session in m.index if indexed is
// true, and otherwise in m.subs[:n].
func (m *merger[T]) add(s Sub[T], n int, indexed bool) (added bool) {
	var i int
	var had bool
	if indexed {
		i, had = m.index[s.To]
	} else {
		i = slices.IndexFunc(m.subs[:n], func(o Sub[T]) bool { return o.To == s.To })
		had = i >= 0
	}
	if had {
		m.join(&m.subs[i], s)
	} else {
		m.subs = append(m.subs, s)
	}
	return !had
}

// Combine merges the matching subscriptions of one session into a Result, leaving the fields Durable and Forward unset.
// It modifies subs.
func Combine[T comparable](subs []Sub[T]) Result[T] {
	var m merger[T]
	for i := 1; i < len(subs); i++ {
		m.join(&subs[0], subs[i])
	}
	return Result[T]{Subs: subs[:min(len(subs), 1)], More: m.more, Own: m.own}
}

// join merges subscription b into a, which belongs to the same session.
func (m *merger[T]) join(a *Sub[T], b Sub[T]) {
	ids := withID(m.more[a.To], a.ID, b.ID)
	if own, mixed := m.own[a.To]; mixed || (a.Opts^b.Opts)&NoLocal != 0 {
		m.joinOwn(own, mixed, *a, b)
	}
	union(a, b)
	if len(ids) > 1 {
		if m.more == nil {
			m.more = make(map[T][]uint32)
		}
		m.more[a.To] = ids
	}
}

// joinOwn updates m.own, which says how a session receives the messages that it publishes itself. It is called when
// subscription b is merged into subscription a. A session has an entry in m.own only if its subscriptions disagree
// about NoLocal. The flag mixed is true if that entry already exists, and the parameter own is then its current value.
func (m *merger[T]) joinOwn(own Own[T], mixed bool, a, b Sub[T]) {
	switch {
	case !mixed && a.Opts&NoLocal != 0:
		own = Own[T]{Sub: b}
	case !mixed:
		own = Own[T]{Sub: a, IDs: slices.Clone(m.more[a.To])}
	case b.Opts&NoLocal == 0:
		ids := withID(own.IDs, own.Sub.ID, b.ID)
		union(&own.Sub, b)
		if len(ids) > 1 {
			own.IDs = ids
		}
	}
	if m.own == nil {
		m.own = make(map[T]Own[T])
	}
	m.own[a.To] = own
}

// union combines two subscriptions of the same session.
func union[T comparable](a *Sub[T], b Sub[T]) {
	if a.ID == 0 {
		a.ID = b.ID
	}
	a.QoS = max(a.QoS, b.QoS)
	a.Opts = a.Opts&b.Opts&NoLocal | (a.Opts|b.Opts)&^NoLocal
}

// withID appends id to the subscription identifiers in ids, unless id is 0. A session with only one identifier so far
// has no slice yet. That identifier is passed in the parameter first, and is inserted before id. Duplicates are kept.
func withID(ids []uint32, first, id uint32) []uint32 {
	if id == 0 {
		return ids
	}
	if len(ids) == 0 && first != 0 {
		ids = append(ids, first)
	}
	return append(ids, id)
}

// reset empties the merger, so that it does not keep sessions in memory.
func (m *merger[T]) reset() {
	if cap(m.subs) > keepSubs {
		m.subs = nil
		m.index = nil
	}
	if cap(m.groups) > keepSubs {
		m.groups = nil
	}
	clear(m.subs)
	clear(m.groups)
	clear(m.index)
	m.subs = m.subs[:0]
	m.groups = m.groups[:0]
	m.more = nil
	m.own = nil
}
