package replicated

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Expired messages leave their queues once a minute, and when a new message needs their room. From format 7 on, the
// first takes steps, and the second stops when there is room. The earliest deadlines differ from node to node, so a
// search counts as work only if it finds a message.

const (
	// sweepPeriod is how often queues that are not full lose their expired messages, in milliseconds.
	sweepPeriod = 60_000
	// leastExpired is how many expired messages a search drops at least, if it finds them.
	leastExpired = 64
	// looksPerExpired is the number of entries for which it drops one more, so that the next search is far off.
	looksPerExpired = 16
)

func (st *state) beginSweep() {
	if st.format < stepFormat {
		(*allQueues)(st).DropExpired()
	} else if st.expiry == 0 {
		st.expiry = 1
	}
}

// sweep drops the expired messages of a session while the block has time, and reports whether it has dropped all.
func (st *state) sweep(s *session) (done bool) {
	return st.dropExpired(s, func() bool { return !st.hasTime() })
}

// dropExpired drops the expired messages of a session until that is enough. It reports whether it has searched the
// whole queue.
func (st *state) dropExpired(s *session, enough func() bool) (done bool) {
	q := &s.queue
	now := st.second()
	before := q.earliest
	if st.format == 1 || !q.earliest.Reset(now) {
		return true
	}
	kept := 0
	dropped := 0
	done = true
	for serial, e := range q.all() {
		if !q.earliest.Sift(e.message.deadline(), now) {
			kept++
			continue
		}
		least := min(st.bounds.leastExpired+kept/looksPerExpired, stepWork/removalWork)
		if st.format >= stepFormat && dropped >= least && enough() {
			q.earliest = before
			done = false
			break
		}
		st.drop(s, serial, store.Expired)
		dropped++
	}
	if dropped > 0 {
		st.spend(kept / looksPerExpired)
	}
	return done
}

func (q *oneQueue) DropExpired() {
	q.dropExpired(q.s, func() bool { return q.rules.Queue.HasRoom(q, q.offer) })
}

func (a *allQueues) DropExpired() {
	st := (*state)(a)
	before := st.earliest
	limit := math.MaxInt
	if st.format == 1 || !st.earliest.Reset(st.second()) {
		return
	}
	if st.format >= stepFormat {
		limit = st.work + st.bounds.stepWork
	}
	enough := func() bool {
		messages, bytes := a.Fill()
		return st.work >= limit && !st.rules.Queue.Over(messages, bytes, st.offered)
	}
	for _, s := range st.byNumber {
		if s.ended {
			continue
		}
		done := st.dropExpired(s, enough)
		if !done || (st.work >= limit && enough()) {
			st.earliest = before
			return
		}
		st.earliest.Add(uint32(s.queue.earliest))
	}
}
