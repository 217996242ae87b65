package session

import (
	"slices"
	"unsafe"

	"github.com/myelin-mqtt/myelin/packet"
)

// Subscription is one topic filter of a session. It has a pointer and a length of 2 bytes instead of a string, to save
// memory.
type Subscription struct {
	text    *byte
	ID      uint32
	n       uint16
	Options packet.SubOptions
}

// NewSubscription returns a subscription to filter. id is its Subscription Identifier, or 0 for none.
func NewSubscription(filter string, id uint32, o packet.SubOptions) Subscription {
	return Subscription{text: unsafe.StringData(filter), n: uint16(len(filter)), ID: id, Options: o}
}

// Filter returns the filter as the client sent it, including $share.
func (x *Subscription) Filter() string { return unsafe.String(x.text, int(x.n)) }

// Subscriptions is the set of one session's subscriptions. The zero value is empty.
type Subscriptions struct {
	single [1]Subscription  // if there is only one, as in most sessions
	set    *subscriptionSet // if there are several, or have been
}

type subscriptionSet struct {
	subs  []Subscription
	index *filterIndex // nil while there are few
}

// All returns the subscriptions in no particular order.
func (s *Subscriptions) All() []Subscription {
	switch {
	case s.set != nil:
		return s.set.subs
	case s.single[0].text != nil:
		return s.single[:]
	}
	return nil
}

// Find returns the subscription with exactly this filter [MQTT-3.10.4-1], or nil.
func (s *Subscriptions) Find(filter string) *Subscription {
	if i := s.index(filter); i >= 0 {
		return &s.All()[i]
	}
	return nil
}

func (s *Subscriptions) index(filter string) int {
	if s.set != nil && s.set.index != nil {
		return s.set.index.find(s.set.subs, filter)
	}
	return slices.IndexFunc(s.All(), func(x Subscription) bool { return x.Filter() == filter })
}

// Put adds a subscription, replacing any subscription with the same filter [MQTT-3.8.4-3]. It reports whether the
// filter is new.
func (s *Subscriptions) Put(x Subscription) (fresh bool) {
	if old := s.Find(x.Filter()); old != nil {
		*old = x
		return false
	}
	m := s.set
	if m == nil {
		if s.single[0].text == nil {
			s.single[0] = x
			return true
		}
		m = &subscriptionSet{subs: []Subscription{s.single[0]}}
		s.set = m
		s.single[0] = Subscription{}
	}
	m.subs = append(m.subs, x)
	switch {
	case m.index != nil:
		m.index.put(m.subs, len(m.subs)-1)
	case len(m.subs) == IndexedFrom:
		m.index = newFilterIndex(m.subs)
	}
	return true
}

// Remove removes the subscription with a filter, which must exist.
func (s *Subscriptions) Remove(filter string) {
	m := s.set
	if m == nil || len(m.subs) == 1 {
		*s = Subscriptions{}
		return
	}
	i := s.index(filter)
	last := len(m.subs) - 1
	if m.index != nil {
		m.index.remove(m.subs, i)
		if i != last {
			m.index.move(m.subs, last, i)
		}
	}
	m.subs[i] = m.subs[last]
	m.subs = slices.Delete(m.subs, last, last+1)
}
