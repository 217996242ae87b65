package route

// Strategy is how a shared subscription chooses a member.
type Strategy uint8

// The strategies.
const (
	RoundRobin    Strategy = iota // one after the other
	Random                        // by the caller's random key
	Sticky                        // the same member for the same key; if a member comes or goes, few other keys move
	LeastInflight                 // the member with the fewest unfinished messages; tied members take turns
)

// The ranks of members that cannot take a message now, from the best to the worst. The rank of any other member is
// the number of its unfinished messages.
const (
	Offline = -1 // its queue can keep the message
	Growing = -2 // its queue can keep the message only in the burst room
	Full    = -3 // its queue has no room
	Never   = -4 // it must not get the message
)

// Member describes a member of a shared subscription, for ranking it as the recipient of a message.
type Member struct {
	Load      int // unfinished messages
	Connected bool
	Keeps     bool // the message would wait for it while it is absent
	MayRead   bool
	Full      bool // its queue has no room for the message within its limits
	Grows     bool // with Full: its queue can take the message into the burst room
}

// Rank returns the member's rank for Pick.
func (m Member) Rank() int {
	switch {
	case !m.MayRead, !m.Connected && !m.Keeps:
		return Never
	case m.Full && m.Grows:
		return Growing
	case m.Full:
		return Full
	case !m.Connected:
		return Offline
	}
	return m.Load
}

// Choice ranks the members of a group for one message.
type Choice struct {
	// Offered means that the message is already queued elsewhere and need not move, so members with a full queue are
	// ruled out.
	Offered bool
	// SawFull is set by Rank if a connected member could have taken the message, but had no room.
	SawFull bool
}

// Rank returns the rank of m for this message, and updates c.SawFull. If c.Offered is set, a member with a full queue
// gets the rank Never.
func (c *Choice) Rank(m Member) int {
	c.SawFull = c.SawFull || (m.Full && m.Connected && m.MayRead)
	if m.Full && c.Offered {
		return Never
	}
	return m.Rank()
}

// leastWindow is the number of members that LeastInflight compares. In a larger group, a sample of this size is good
// enough.
const leastWindow = 64

// stickyTries is how many times the Sticky strategy rehashes a publisher whose preferred member is not online. After
// that, it takes the next member that is online.
const stickyTries = 8

// Pick returns the index of the member that gets a message, or -1 if none of the n members can take it. turn counts the
// messages of the group. key is a random number for Random, and a hash of the publisher for Sticky.
//
// skipped is the number of members that RoundRobin passed over. The caller adds it to turn, so that the member after an
// absent member does not get a double share.
func Pick(st Strategy, n int, turn, key uint64, rank func(i int) int) (member, skipped int) {
	if n == 0 {
		return -1, 0
	}
	first := int(turn % uint64(n))
	switch st {
	case Random:
		member, _ = scan(n, int(key%uint64(n)), 1, rank)
	case Sticky:
		member = sticky(n, key, rank)
	case LeastInflight:
		member, _ = scan(n, first, leastWindow, rank)
	default:
		if member, _ = scan(n, first, 1, rank); member >= 0 {
			skipped = (member - first + n) % n
		}
	}
	return member, skipped
}

// scan returns the best member and its rank, searching cyclically from member i. It stops once it has seen at least
// window members and has found a member that is online.
func scan(n, i, window int, rank func(int) int) (at, best int) {
	at = -1
	best = Never
	for seen := 0; seen < n && (seen < window || best < 0); seen++ {
		if r := rank(i); (best < 0 && r > best) || (r >= 0 && r < best) {
			at = i
			best = r
		}
		i++
		if i == n {
			i = 0
		}
	}
	return at, best
}

// sticky returns the member that key hashes to. If that member is not online, sticky rehashes the key, so that the keys
// of an absent member spread over the whole group and move back when it returns. If no member is online, the first
// choice that can queue the message gets it.
func sticky(n int, key uint64, rank func(int) int) int {
	own := -1
	for try := range uint64(stickyTries) {
		i := jump(mix(key+try), n)
		switch r := rank(i); {
		case r >= 0:
			return i
		case r == Offline && own < 0:
			own = i
		}
	}
	i, r := scan(n, jump(mix(key), n), 1, rank)
	if own >= 0 && r < 0 {
		return own
	}
	return i
}

// mix scrambles the bits of x, so that similar keys give unrelated results.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// jump is the jump consistent hash. It distributes keys evenly over n places, and moves only one key in n if n changes
// by one.
func jump(key uint64, n int) int {
	at := int64(-1)
	next := int64(0)
	for next < int64(n) {
		at = next
		key = key*2862933555777941757 + 1
		next = int64(float64(at+1) * (float64(int64(1)<<31) / float64(key>>33+1)))
	}
	return int(at)
}
