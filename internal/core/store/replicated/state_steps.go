package replicated

import (
	"math"
	"slices"
)

// All nodes wait while they apply a block, so its work is bounded, and later blocks do the rest in steps. Nodes must
// stop at the same place, so each counts the same work, whatever its indexes save it. The unit is one message for one
// session.
const (
	// blockWork bounds the records of a block. In formats 5 and 6 it also bounds what is due.
	blockWork = 32 << 10
	// stepWork bounds each kind of work that later blocks can continue. Only the first block of each stepPeriod gets
	// all of it, so that a busy log leaves time for the clients.
	stepWork, smallStep = 8 << 10, 256
	stepPeriod          = 10 // milliseconds

	sessionWork  = 8  // to release, end or save a session
	presenceWork = 48 // to make and retain a presence message
	removalWork  = 4  // to drop or move a message, or to remove a subscription
	// looksPerWork is how many entries or topic filters a search passes for one unit.
	looksPerWork = 4
)

// bounds has the constants of the same names. Tests lower them.
type bounds struct{ stepWork, smallStep, broadcastFrom, shortQueue, leastExpired int }

// steps is the work that earlier blocks have left.
type steps struct {
	broadcasts []*broadcast // oldest first
	round      pass         // gives them to the sessions
	roundUpTo  uint64       // the serial of the last broadcast that the round completes
	expiry     pass         // drops expired messages
	ending     []*session   // they have ended, but still have a queue; ordered by number
	handsOn    bool         // some of those messages go to other members; only checkComplete reads this
}

// pass is a visit of all sessions that may take many blocks. It is the number at which it continues, or 0.
type pass uint64

// allow gives time to the next kind of work.
func (st *state) allow() { st.limit = st.work + st.step }

// allowDue is allow for the work that can publish messages. A later block does it if this one is early.
func (st *state) allowDue(h header) {
	switch {
	case st.format < stepFormat:
		st.limit = blockWork
		if h.early {
			st.work = blockWork
		}
	case h.early || len(st.broadcasts) >= 4*manyBroadcasts:
		st.limit = st.work
	default:
		st.allow()
	}
}

// hasTime reports whether the block may go on with work that a later one can do as well.
func (st *state) hasTime() bool { return st.work < st.limit || st.format < rulesFormat }

// mayGoOn is hasTime for work that formats before 7 do at once.
func (st *state) mayGoOn() bool { return st.work < st.limit || st.format < stepFormat }

// spend counts work that formats before 7 do not count.
func (st *state) spend(work int) {
	if st.format >= stepFormat {
		st.work += work
	}
}

// takeSteps continues the work that earlier blocks have left. Each kind has its own time, so none starves.
func (st *state) takeSteps() {
	st.allow()
	st.continueRound()
	st.allow()
	st.visit(&st.expiry, st.sweep)
	st.allow()
	st.trim(0)
	st.allow()
	for len(st.ending) > 0 && st.discardQueue(st.ending[0], st.remainingGroups(st.ending[0]), 0) {
		st.ending[0], st.ending = nil, st.ending[1:]
	}
}

// isBehind reports whether work waits for the next block.
func (st *state) isBehind() bool {
	return len(st.broadcasts)+len(st.ending) > 0 || st.expiry != 0 || st.interrupted ||
		slices.ContainsFunc(st.nodes, func(n *node) bool { return n.releaseUpTo > 0 })
}

// finishSteps does all that is left, for a state that gets no further block.
func (st *state) finishSteps() {
	st.writer = new(node)
	st.work = 0
	st.step = math.MaxInt / 4
	for len(st.broadcasts)+len(st.ending) > 0 {
		st.takeSteps()
	}
}

// visit continues a pass while the block has time. If f returns false, the next block calls it for that session again.
func (st *state) visit(p *pass, f func(*session) (done bool)) {
	if *p == 0 {
		return
	}
	first, _ := slices.BinarySearchFunc(st.byNumber, uint64(*p), byNumber)
	for _, s := range st.byNumber[first:] {
		if s.ended { // a node that has restarted does not have it
			continue
		}
		*p = pass(s.number)
		if !st.hasTime() {
			return
		}
		st.work++
		done := f(s)
		if !done {
			return
		}
	}
	*p = 0
}

// steps writes or reads all but the broadcasts and the sessions, which have their own rows.
func (c *codec) steps(x *steps) {
	number(c, &x.round)
	number(c, &x.roundUpTo)
	number(c, &x.expiry)
	handsOn := slices.ContainsFunc(x.ending, func(s *session) bool { return s.queue.shared > 0 })
	if c.present(handsOn) && c.reading {
		x.handsOn = true
	}
}
