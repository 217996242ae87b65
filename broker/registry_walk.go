package broker

import (
	"cmp"
	"math/bits"
	"slices"
)

// SessionCursor is a position in the list of all sessions. It is valid until the broker stops. 0 is the beginning. A
// session never changes its position, so it is listed exactly once even if other sessions start or end meanwhile.
type SessionCursor uint64

// place returns the position of the session whose identifier has this hash. Positions are ordered by shard first, and
// then like the shard's set, so that a walk needs to lock only a small part of the registry at a time.
func place(hash uint64) SessionCursor { return SessionCursor(bits.RotateLeft64(hash, -shardBits)) }

func (p SessionCursor) hash() uint64 { return bits.RotateLeft64(uint64(p), shardBits) }

// visitedSession is a session with its position and its owner.
type visitedSession struct {
	at SessionCursor
	s  *session
	c  *conn
}

// walk calls f for each session, starting at the given position, until f returns false. No lock is held while f runs.
// The result is the position of the session for which f returned false, or 0 if all sessions were visited.
func (r *registry) walk(from SessionCursor, f func(m visitedSession) bool) (next SessionCursor) {
	var some []visitedSession
	for {
		some, next = r.page(some[:0], from)
		for _, m := range some {
			if !f(m) {
				return m.at
			}
		}
		if next == 0 {
			return 0
		}
		from = next
	}
}

// page appends one page of sessions, starting at from, and returns the position of the next page. A page lies within
// one shard. It holds a few hundred sessions if the broker has a million.
func (r *registry) page(to []visitedSession, from SessionCursor) (_ []visitedSession, next SessionCursor) {
	h := from.hash()
	shard := h % uint64(len(r.shards))
	sh := &r.shards[shard]
	sh.mu.Lock()
	sessions, behind := sh.sessions.From(h)
	for s := range sessions {
		if at := place(sh.sessions.Hash(s.ClientID())); at >= from {
			to = append(to, visitedSession{at, s, s.owner})
		}
	}
	sh.mu.Unlock()
	slices.SortFunc(to, func(a, b visitedSession) int { return cmp.Compare(a.at, b.at) })
	if behind != 0 {
		return to, place(behind | shard)
	}
	return to, SessionCursor(shard+1) << (64 - shardBits) // 0 after the last shard
}
