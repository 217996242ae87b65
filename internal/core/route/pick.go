package route

// Strategy is how a shared subscription chooses a member.
type Strategy uint8

// The strategies.
const (
	RoundRobin    Strategy = iota // one after the other
	Random                        // by the caller's random key
	Sticky                        // the same member for the same key; if a member comes or goes, few other keys move
	LeastInflight                 // the one with the lowest rank, in turn if several have it
)

// The ranks of members that cannot take a message now, from the best to the worst. The rank of any other member is
// the number of its unfinished messages.
const (
	Offline = -1 // its queue can keep the message
	Growing = -2 // its queue can keep the message only in the burst room
	Full    = -3 // its queue has no room
	Never   = -4 // it must not get the message
)

// Member is what matters about a member of a shared subscription when one is chosen for a message.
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
	// Offered means that the message can stay where it is, so a member without room does not get it.
	Offered bool
	// SawFull is a result: a connected member could have taken the message, but had no room.
	SawFull bool
}

// Rank is Member.Rank for this message.
func (c *Choice) Rank(m Member) int {
	c.SawFull = c.SawFull || (m.Full && m.Connected && m.MayRead)
	if m.Full && c.Offered {
		return Never
	}
	return m.Rank()
}

// leastWindow is the number of members that LeastInflight compares at most. In larger groups that is enough.
const leastWindow = 64

// stickyTries is how many other members Sticky tries for a key before it takes the next one that is online.
const stickyTries = 8

// Pick returns which of the n members of a shared subscription gets a message, or -1 if none can. turn counts the
// messages of the group. key is a random number for Random, and a hash of the publisher for Sticky. The caller adds
// skipped to turn, so that the successor of an absent member does not get its share, too.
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

// scan searches from member i on until it has seen at least window members and one that is online. It returns the best
// one with its rank.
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

// sticky returns the member for a key. If that one is not online, it tries others, so that its keys spread over all
// members and return to it later. If no member is online, the first choice gets the message.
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
	at := int64(-1)
	next := int64(0)
	for next < int64(n) {
		at = next
		key = key*2862933555777941757 + 1
		next = int64(float64(at+1) * (float64(int64(1)<<31) / float64(key>>33+1)))
	}
	return int(at)
}
