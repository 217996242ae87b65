package route

import (
	"cmp"
	"slices"
)

// A message that matches several subscriptions of a session is sent once for each distinct subscription identifier
// [MQTT-3.3.4-5]. MQTT also allows one copy with all identifiers, but Node-RED ignores such a packet, and libmosquitto
// disconnects.

// maxCopies limits the copies of a message for one session. The last one has the remaining identifiers.
const maxCopies = 16

// Overlap holds the matching subscriptions of one session, if they have identifiers or disagree about NoLocal.
type Overlap[T comparable] struct {
	subs []Sub[T] // sorted by identifier
	all  delivery[T]
	own  delivery[T] // for the session's own messages; without the subscriptions that have NoLocal
}

// delivery says how a session gets a message for some of its subscriptions.
type delivery[T comparable] struct {
	union   *Sub[T]  // nil if there are no subscriptions
	perID   []Sub[T] // one for each identifier; nil unless there are several
	copies  []Sub[T] // perID, limited to maxCopies
	lastIDs []uint32 // of the last copy, if it has several
}

// finish computes the deliveries. The result does not depend on the order in which the subscriptions were found.
func (o *Overlap[T]) finish() {
	slices.SortFunc(o.subs, func(a, b Sub[T]) int { return cmp.Compare(a.ID, b.ID) })
	o.all = deliveryFor(o.subs)
	o.own = o.all
	if slices.ContainsFunc(o.subs, Sub[T].isNoLocal) {
		o.own = deliveryFor(slices.DeleteFunc(slices.Clone(o.subs), Sub[T].isNoLocal))
	}
}

func (s Sub[T]) isNoLocal() bool { return s.Opts&NoLocal != 0 }

// deliveryFor groups sorted subscriptions by identifier. Those without one join the first copy. So one copy has the
// highest QoS, and each further copy has the QoS of its own subscriptions [MQTT-3.3.4-2].
func deliveryFor[T comparable](subs []Sub[T]) delivery[T] {
	if len(subs) == 0 {
		return delivery[T]{}
	}
	all := subs[0]
	copies := []Sub[T]{subs[0]}
	for _, s := range subs[1:] {
		union(&all, s)
		if last := &copies[len(copies)-1]; last.ID == 0 || last.ID == s.ID {
			union(last, s)
		} else {
			copies = append(copies, s)
		}
	}
	if len(copies) == 1 {
		copies = nil
	}
	d := delivery[T]{union: &all, perID: copies, copies: copies}
	if len(copies) > maxCopies {
		d.copies = slices.Clone(copies[:maxCopies])
		last := &d.copies[maxCopies-1]
		for _, s := range copies[maxCopies-1:] {
			union(last, s)
			d.lastIDs = append(d.lastIDs, s.ID)
		}
		last.ID = 0
	}
	return d
}

// union combines two subscriptions of the same session.
func union[T comparable](a *Sub[T], b Sub[T]) {
	if a.ID == 0 {
		a.ID = b.ID
	}
	a.QoS = max(a.QoS, b.QoS)
	a.Opts = a.Opts&b.Opts&NoLocal | (a.Opts|b.Opts)&^NoLocal
}

// IDs returns the identifiers of the subscriptions in ascending order, with repetitions. own is as for Result.For. o
// may be nil.
func (o *Overlap[T]) IDs(own bool) (ids []uint32) {
	if o == nil {
		return nil
	}
	for _, s := range o.subs {
		if s.ID != 0 && !(own && s.isNoLocal()) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// PerID is like the copies of Result.For, without their limit. o may be nil.
func (o *Overlap[T]) PerID(own bool) []Sub[T] {
	switch {
	case o == nil:
		return nil
	case own:
		return o.own.perID
	}
	return o.all.perID
}

// SeveralIDs returns the identifiers of a copy from For if it has more than one, and otherwise nil.
func (r *Result[T]) SeveralIDs(sub *Sub[T]) *[]uint32 {
	if r.Overlaps == nil || r.Overlaps[sub.To] == nil {
		return nil
	}
	o := r.Overlaps[sub.To]
	for _, d := range []*delivery[T]{&o.all, &o.own} {
		if d.lastIDs != nil && sub == &d.copies[maxCopies-1] {
			return &d.lastIDs
		}
	}
	return nil
}

// FurtherCopies returns the most copies beyond the first that one session gets for its unshared subscriptions.
func (r *Result[T]) FurtherCopies() (most int) {
	for _, o := range r.Overlaps {
		most = max(most, len(o.all.copies)-1)
	}
	return most
}
