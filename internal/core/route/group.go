package route

import (
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/topic"
)

// Strategy is how a shared subscription chooses a member.
type Strategy uint8

// The strategies.
const (
	RoundRobin    Strategy = iota // one after the other
	Random                        // by the caller's random key
	Sticky                        // the same member for the same key; if a member comes or goes, few other keys move
	LeastInflight                 // the one with the lowest rank, in turn if several have it
)

// Results of a rank function for members that are not connected. For others it returns how busy they are, from 0.
const (
	Offline = -1 // chosen only if no member is online
	Never   = -2 // the session has ended: never chosen
)

// leastWindow is the number of members that LeastInflight compares at most. In larger groups that is enough.
const leastWindow = 64

// stickyTries is how many other members Sticky tries for a key before it takes the next one that is online.
const stickyTries = 8

// Group is a shared subscription. The same Group exists from its first member to its last. Its filter finds a later
// group with the same name, so that unacknowledged QoS 1 messages of an ended member can go to another one. The
// standard forbids that for QoS 2. [MQTT-4.8.2-5]
type Group[T comparable] struct {
	filter  topic.Filter
	members atomic.Pointer[list[T]] // nil: it has ended
	turn    atomic.Uint32
}

// Name returns the share name.
func (g *Group[T]) Name() string { return g.filter.Share }

// Filter returns the filter with the share name.
func (g *Group[T]) Filter() topic.Filter { return g.filter }

// Len returns the number of members, some of which may have ended. 0: the shared subscription has ended.
func (g *Group[T]) Len() int { return len(g.Members()) }

// Members returns the members, some of which may have ended. The slice must not be changed.
func (g *Group[T]) Members() []Sub[T] {
	if l := g.members.Load(); l != nil {
		return l.subs()
	}
	return nil
}

// Pick chooses the member that gets the next message. key is a random number for Random, and a hash of the publisher or
// the topic for Sticky. rank returns how busy a member is, or Offline or Never; if it is nil, all members are equal. It
// is called without a lock, possibly for all members. Pick returns false if no member can be chosen.
func (g *Group[T]) Pick(st Strategy, key uint64, rank func(T) int) (Sub[T], bool) {
	l := g.Members()
	if len(l) == 0 {
		return Sub[T]{}, false
	}
	if rank == nil {
		rank = func(T) int { return 0 }
	}
	switch st {
	case Random:
		return scan(l, int(key%uint64(len(l))), 1, rank)
	case Sticky:
		return sticky(l, key, rank)
	case LeastInflight:
		return scan(l, g.next(len(l)), leastWindow, rank)
	default:
		return scan(l, g.next(len(l)), 1, rank)
	}
}

// next returns the index where the next search begins.
func (g *Group[T]) next(n int) int { return int((g.turn.Add(1) - 1) % uint32(n)) }

// scan searches from member i on until it has seen at least window members and one that is online. It returns the least
// busy one. Offline members are only chosen if all were seen.
func scan[T comparable](l []Sub[T], i, window int, rank func(T) int) (Sub[T], bool) {
	best, at := Never, -1
	for n := range l {
		if n >= window && best >= 0 {
			break
		}
		switch r := rank(l[i].To); {
		case r <= Never, r == Offline && at >= 0: // the first member that is offline is as good as the others
		case best < 0 || r < best:
			best, at = r, i
		}
		if i++; i == len(l) {
			i = 0
		}
	}
	if at < 0 {
		return Sub[T]{}, false
	}
	return l[at], true
}

// sticky returns the member for a key. If that one is not online, it tries others, so that its keys spread over all
// members and return to it later. If no member is online, the first choice gets the message.
func sticky[T comparable](l []Sub[T], key uint64, rank func(T) int) (Sub[T], bool) {
	own := -1
	for try := range uint64(stickyTries) {
		i := jump(mix(key+try), len(l))
		switch r := rank(l[i].To); {
		case r >= 0:
			return l[i], true
		case r == Offline && own < 0:
			own = i
		}
	}
	i := jump(mix(key), len(l))
	s, ok := scan(l, i, 1, rank)
	if ok && own >= 0 && rank(s.To) < 0 {
		return l[own], true
	}
	return s, ok
}

// mix distributes a key over all bits.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// jump is the jump consistent hash. It distributes keys evenly over n places, and moves only one key in n if n changes
// by one.
func jump(key uint64, n int) int {
	at, next := int64(-1), int64(0)
	for next < int64(n) {
		at = next
		key = key*2862933555777941757 + 1
		next = int64(float64(at+1) * (float64(int64(1)<<31) / float64(key>>33+1)))
	}
	return int(at)
}
