package auth

import (
	"container/list"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

// refusalDelay delays refusals, so that guessing passwords takes long. Correct passwords are never delayed, so
// guessing cannot lock a user out. The delay doubles with each failed attempt of an address and of a user. Failed
// attempts are forgotten over time.
type refusalDelay struct {
	base, maxDelay time.Duration // base 0: no delays

	mu      sync.Mutex
	addrs   failureTable
	users   failureTable
	waiting map[*refusal]struct{}
	from    map[string]int // delayed refusals by address
	closed  bool
}

// refusal is a delayed refusal.
type refusal struct {
	timer *time.Timer
	from  string
	then  func()
}

const (
	forgetAfter  = 30 * time.Second // one failed attempt is forgotten after this time
	freeFailures = 4                // many clients may share an address, and one may have an old password
	maxTracked   = 10_000           // addresses, and as many users
	maxWaiting   = 10_000           // delayed refusals; further ones are sent at once
	maxFromAddr  = 32               // delayed refusals of one address; meanwhile it may not try again
)

func newRefusalDelay(base, limit time.Duration) *refusalDelay {
	return &refusalDelay{
		base:     base,
		maxDelay: max(base, limit),
		addrs:    newFailureTable(),
		users:    newFailureTable(),
		waiting:  map[*refusal]struct{}{},
		from:     map[string]int{},
	}
}

// admits reports whether an address may attempt to authenticate. An address with many pending refusals may not, since
// it could otherwise defeat the delay by guessing in parallel.
func (s *refusalDelay) admits(addr string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.from[addr] < maxFromAddr
}

// refuse counts a failed attempt, and runs the callback after the resulting delay.
func (s *refusalDelay) refuse(addr, user string, then func()) {
	if s.base == 0 {
		then()
		return
	}
	s.mu.Lock()
	now := clock.NewMark()
	d := max(s.delay(s.addrs.add(addr, now)-freeFailures), s.delay(s.users.add(clip(user), now)))
	if s.closed || len(s.waiting) >= maxWaiting || d == 0 {
		s.mu.Unlock()
		then()
		return
	}
	r := &refusal{from: addr, then: then}
	s.waiting[r] = struct{}{}
	s.from[addr]++
	r.timer = time.AfterFunc(d, func() { s.send(r) })
	s.mu.Unlock()
}

// delay returns the delay of the nth failed attempt.
func (s *refusalDelay) delay(n int) time.Duration {
	if n < 1 {
		return 0
	}
	return retry.Pause(s.base, s.maxDelay, n-1)
}

// send sends a delayed refusal, unless that was done already.
func (s *refusalDelay) send(r *refusal) {
	s.mu.Lock()
	_, waits := s.waiting[r]
	delete(s.waiting, r)
	if waits {
		s.from[r.from]--
		if s.from[r.from] == 0 {
			delete(s.from, r.from)
		}
	}
	s.mu.Unlock()
	if waits {
		r.then()
	}
}

// close sends all delayed refusals at once.
func (s *refusalDelay) close() {
	s.mu.Lock()
	s.closed = true
	all := slices.Collect(maps.Keys(s.waiting))
	s.mu.Unlock()
	for _, r := range all {
		r.timer.Stop()
		s.send(r)
	}
}

// failureTable counts failed attempts by name. If it is full, it forgets the name whose last failure is oldest.
type failureTable struct {
	byName map[string]*list.Element
	order  *list.List // of *failures, the last one first
}

type failures struct {
	name  string
	count int
	since clock.Mark // when count last changed
}

func newFailureTable() failureTable {
	return failureTable{byName: map[string]*list.Element{}, order: list.New()}
}

// add counts a failed attempt, and returns the new number.
func (t *failureTable) add(name string, now clock.Mark) int {
	e := t.byName[name]
	if e == nil {
		if t.order.Len() >= maxTracked {
			oldest := t.order.Remove(t.order.Back()).(*failures)
			delete(t.byName, oldest.name)
		}
		e = t.order.PushFront(&failures{name: name, since: now})
		t.byName[name] = e
	}
	t.order.MoveToFront(e)
	o := e.Value.(*failures)
	o.count = max(0, o.count-int(now.Sub(o.since)/forgetAfter)) + 1
	o.since = now
	return o.count
}

// network returns the part of a client's address that identifies its network: the whole IPv4 address, or the first
// 64 bits of an IPv6 address, which a household shares.
func network(addr string) string {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return addr
	}
	ip := a.Addr().Unmap().WithZone("")
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}
