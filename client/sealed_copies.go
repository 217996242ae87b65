package client

import (
	"crypto/sha256"
	"slices"
)

// An encrypted message can be decrypted only once, because a second copy looks like a replay. So the first copy also
// goes to the handlers whose own copies are sure to follow, and these copies are skipped. A restart between two copies
// then loses nothing. The other handlers get the plaintext of the first copy if their own copy arrives.

const (
	// maxSealedBytes limits the memory for messages whose further copies have yet to arrive.
	maxSealedBytes = 4 << 20
	// sealedOverhead is the memory of such a message, apart from its plaintext.
	sealedOverhead = 256
)

// siblings describes the subscriptions that match the topic of a route, but whose identifiers its messages lack.
type siblings struct {
	all  []*group
	sure []*group // those that get every message on the topic, and in the same form
	// leads is set if one of sure has a QoS above 0, and the route has QoS 0. The copies of the route could overtake
	// the server's queue, so they are skipped.
	leads bool
	// keepsRetain is set if a subscription of the route has Retain As Published.
	keepsRetain bool
}

// findSiblings returns the siblings of a route with the given groups; mu is held.
func (c *Client) findSiblings(name string, own []*group) (s siblings) {
	var selective, unsure, reliable []*group
	for _, all := range c.tree.Matching(name) {
		for _, f := range all {
			isOwn := slices.Contains(own, f.group)
			if !isOwn && !slices.Contains(s.all, f.group) {
				s.all = append(s.all, f.group)
			}
			if !f.getsEverything() {
				selective = append(selective, f.group)
			}
			if !f.getsEverything() || len(f.homes) == 0 {
				unsure = append(unsure, f.group)
			}
			if f.s.QoS > 0 {
				reliable = append(reliable, f.group)
			}
			s.keepsRetain = s.keepsRetain || (isOwn && f.s.RetainAsPublished)
		}
	}
	s.sure = without(s.all, unsure)
	s.leads = intersect(s.sure, reliable) && !intersect(own, reliable) && !intersect(own, unsure)
	if c.unclaimed.inherited { // the queue of an earlier run arrives before the SUBACKs
		s.sure = without(s.all, selective)
	}
	return s
}

// getsEverything reports whether the server, once it has granted f, sends every matching message without RETAIN.
func (f *subscribed) getsEverything() bool {
	isShared := f.name != f.s.Filter
	return f.refusals == 0 && !isShared && !f.s.NoLocal && !f.s.RetainAsPublished
}

func without(all, some []*group) []*group {
	return slices.DeleteFunc(slices.Clone(all), func(g *group) bool { return slices.Contains(some, g) })
}

func intersect[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.Contains(b, x) })
}

// sealedMessage is an encrypted message of which further copies may arrive.
type sealedMessage struct {
	key     sealedKey
	size    int
	awaited []*group
	served  []*group // those that the first copy goes to
	// plaintext is set when the first copy is decrypted, if a later one needs it. Only the handlers' goroutine uses it.
	plaintext []byte
}

type sealedKey struct {
	topic  string
	digest [sha256.Size]byte
}

// sealedMessages holds the latest messages of which further copies may arrive. Client.mu guards it.
type sealedMessages struct {
	byKey map[sealedKey]*sealedMessage
	queue []*sealedMessage // oldest first
	bytes int
}

// routeSealed is routeCopy for a client with Encryption; mu is held.
func (c *Client) routeSealed(m *Received, to *route) *route {
	s := &to.siblings
	if len(s.all)+len(c.sealed.byKey) == 0 || len(m.Payload) == 0 || !c.encrypts(m.Topic) {
		return to
	}
	if s.leads && !m.Retain {
		return nil
	}
	key := sealedKey{m.Topic, sha256.Sum256(m.Payload)}
	if x := c.sealed.byKey[key]; x != nil && intersect(x.awaited, to.groups) {
		x.awaited = without(x.awaited, to.groups)
		c.sealed.trim()
		if m.Retain { // it may be decrypted again
			return to
		}
		return c.sealedRoute(to, without(to.groups, x.served), x)
	}
	forNewSubscription := m.Retain && !s.keepsRetain
	if len(s.all) == 0 || forNewSubscription {
		return to
	}
	x := &sealedMessage{key: key, size: sealedOverhead + len(m.Topic), awaited: s.all, served: to.groups}
	if !m.Retain {
		x.served = slices.Concat(to.groups, s.sure)
	}
	shares := len(without(x.awaited, x.served)) > 0
	if shares {
		x.size += len(m.Payload)
	}
	c.sealed.add(x)
	if shares {
		return c.sealedRoute(to, x.served, x)
	}
	return c.routeTo(to, x.served)
}

// sealedRoute is routeTo for a copy that shares the plaintext of x.
func (c *Client) sealedRoute(like *route, groups []*group, x *sealedMessage) *route {
	r := c.routeTo(like, groups)
	if r != nil {
		r.sealed = x
	}
	return r
}

// encrypts reports whether the messages on a topic are encrypted. Options.Encryption is set.
func (c *Client) encrypts(name string) bool {
	keys, ok := c.o.Encryption.(interface{ Encrypts(topic string) bool })
	return !ok || keys.Encrypts(name)
}

func (all *sealedMessages) add(x *sealedMessage) {
	if all.byKey == nil {
		all.byKey = map[sealedKey]*sealedMessage{}
	}
	all.byKey[x.key] = x
	all.queue = append(all.queue, x)
	all.bytes += x.size
	all.trim()
}

// trim forgets the oldest messages while they are complete or exceed the limit. One message of any size can wait.
func (all *sealedMessages) trim() {
	for len(all.queue) > 0 {
		x := all.queue[0]
		exceeds := all.bytes > maxSealedBytes && len(all.queue) > 1
		if len(x.awaited) > 0 && !exceeds {
			return
		}
		if all.byKey[x.key] == x {
			delete(all.byKey, x.key)
		}
		all.bytes -= x.size
		all.queue[0] = nil
		all.queue = all.queue[1:]
	}
}

// decrypt decrypts the message of an arrival, or takes the plaintext of an earlier copy. It reports whether it
// succeeded.
func (a *arrival) decrypt() bool {
	x := a.to.sealed
	if x != nil && x.plaintext != nil {
		a.m.Payload = slices.Clone(x.plaintext)
		return true
	}
	if !a.m.decrypt() {
		return false
	}
	if x != nil {
		x.plaintext = append([]byte{}, a.m.Payload...) // a handler may change the payload
	}
	return true
}
