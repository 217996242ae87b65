package route

import "slices"

// Result tells who gets the messages with one topic name. It is immutable.
type Result[T comparable] struct {
	// Subs lists each session once, with the highest QoS of its matching subscriptions [MQTT-3.3.4-2]. NoLocal is set
	// if all of these subscriptions have it; RetainAsPublished and Durable are set if any does. Subs may be the table's
	// own list, so it must not be changed, and it may contain sessions that have ended.
	Subs   []Sub[T]
	Groups []*Group[T] // shared subscriptions; some may have no members left
	// Overlaps has the sessions that Subs does not describe fully. For uses it.
	Overlaps map[T]*Overlap[T]
	Durable  int  // the number of Subs that are Durable and have a QoS above 0
	Forward  bool // at least one element of Subs has the Forward option
}

// fewSubs is the number of subscriptions up to which no index is needed to find a session.
const fewSubs = 24

// keepSubs is how many entries a merger keeps allocated.
const keepSubs = 16384

// merger combines the lists that match a name into one Result.
type merger[T comparable] struct {
	subs     []Sub[T]
	groups   []*Group[T]
	index    map[T]int // index in subs by session, if there are many
	overlaps map[T]*Overlap[T]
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
		r = Result[T]{Subs: m.subs, Groups: m.groups, Overlaps: m.finishOverlaps()}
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
	return Result[T]{Subs: subs[:min(len(subs), 1)], Overlaps: m.finishOverlaps()}
}

// join merges subscription b into a, which belongs to the same session. Subscriptions without identifiers that agree
// about NoLocal need no Overlap, because their union says everything.
func (m *merger[T]) join(a *Sub[T], b Sub[T]) {
	o := m.overlaps[a.To]
	if o == nil && (a.ID != 0 || b.ID != 0 || a.isNoLocal() != b.isNoLocal()) {
		o = &Overlap[T]{subs: []Sub[T]{*a}}
		if m.overlaps == nil {
			m.overlaps = make(map[T]*Overlap[T])
		}
		m.overlaps[a.To] = o
	}
	if o != nil {
		o.subs = append(o.subs, b)
	}
	union(a, b)
}

// finishOverlaps returns the overlaps, after the last call of join.
func (m *merger[T]) finishOverlaps() map[T]*Overlap[T] {
	for _, o := range m.overlaps {
		o.finish()
	}
	return m.overlaps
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
	m.overlaps = nil
}
