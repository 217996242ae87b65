package replicated

import (
	"math"
	"slices"
)

// A slow block would stall all nodes. So each block has a work budget, and work beyond the budget is deferred to later
// blocks. The unit of work is one message for one session.
//
// All nodes must use up the budget at exactly the same point. Therefore a node counts the full work even if a local
// index lets it skip a part.
const (
	// blockWork limits the work of a block's records. In format 5 it also limits the work on deadlines that are due.
	blockWork = 32 << 10
	// stepWork is the budget for each kind of work that later blocks can continue. Only the first block of each
	// stepPeriod gets it; the other blocks get smallStep, so that a busy log leaves time for the clients.
	stepWork, smallStep = 8 << 10, 256
	stepPeriod          = 10 // milliseconds

	sessionWork  = 8  // to release, end or save a session
	presenceWork = 48 // to make and retain a presence message
	removalWork  = 4  // to drop or move a message, or to remove a subscription
	// looksPerWork is how many entries or topic filters a search examines for one unit of work.
	looksPerWork = 4
)

// bounds holds copies of the constants with the same names, so that tests can lower them.
type bounds struct{ stepWork, smallStep, broadcastFrom, shortQueue, leastExpired int }

// steps is the work that earlier blocks have deferred to later blocks.
type steps struct {
	broadcasts []*broadcast // oldest first
	round      pass         // gives them to the sessions
	roundUpTo  uint64       // the serial of the last broadcast that the round completes
	expiry     pass         // drops expired messages
	ending     []*session   // they have ended, but still have a queue; ordered by number
	handsOn    bool         // some messages in the ending queues go to other members; only checkComplete reads this
}

// pass is the cursor of an iteration over all sessions that may span many blocks. It is the session number at which to
// continue, or 0 if no iteration is in progress.
type pass uint64

// grantBudget starts a fresh work budget for the next kind of deferred work.
func (st *state) grantBudget() { st.limit = st.work + st.step }

// grantDueBudget starts a fresh work budget for handling expired deadlines. That work may publish messages, such as
// wills. If the block lacks a wall clock to timestamp them, as an empty node's first block does, or if too many
// broadcasts are pending, the budget is zero. That leaves the work to a later block.
func (st *state) grantDueBudget(h header) {
	switch {
	case !st.worksInSteps():
		st.limit = blockWork
	case !h.hasWallClock() || len(st.broadcasts) >= 4*manyBroadcasts:
		st.limit = st.work
	default:
		st.grantBudget()
	}
}

// hasBudget reports whether the current block may continue with work that could be deferred.
func (st *state) hasBudget() bool { return st.work < st.limit || !st.defersDeadlines() }

// hasStepBudget reports whether the current block has budget left. It is used for the kinds of work that only format 7
// and later can defer, so it always returns true in older formats.
func (st *state) hasStepBudget() bool { return st.work < st.limit || !st.worksInSteps() }

// spend charges work to the current block's budget. It does nothing before format 7.
func (st *state) spend(work int) {
	if st.worksInSteps() {
		st.work += work
	}
}

// takeSteps continues the work that earlier blocks have deferred. Each kind of work has its own budget, so none
// starves.
func (st *state) takeSteps() {
	st.grantBudget()
	st.continueRound()
	st.grantBudget()
	st.visit(&st.expiry, st.sweep)
	st.grantBudget()
	st.trim(0)
	st.grantBudget()
	for len(st.ending) > 0 && st.discardQueue(st.ending[0], st.remainingGroups(st.ending[0]), 0) {
		st.ending[0] = nil
		st.ending = st.ending[1:]
	}
}

// isBehind reports whether work waits for the next block.
func (st *state) isBehind() bool {
	return len(st.broadcasts)+len(st.ending) > 0 || st.expiry != 0 || st.interrupted ||
		slices.ContainsFunc(st.nodes, func(n *node) bool { return n.releaseUpTo > 0 })
}

// finishSteps completes the pending broadcasts and empties the queues of ended sessions. It is for a state that will
// get no further block.
func (st *state) finishSteps() {
	st.writer = new(node)
	st.work = 0
	st.step = math.MaxInt / 4
	for len(st.broadcasts)+len(st.ending) > 0 {
		st.takeSteps()
	}
	st.closeRows()
}

// visit calls f for the next sessions of the pass p, until the block's work budget is used up. If f returns false, the
// next block calls it for that session again.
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
		if !st.hasBudget() {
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

// steps encodes or decodes the progress of the deferred work. Pending broadcasts and ended sessions are left out,
// because they are stored in their own rows.
func (c *codec) steps(x *steps) {
	number(c, &x.round)
	number(c, &x.roundUpTo)
	number(c, &x.expiry)
	handsOn := slices.ContainsFunc(x.ending, func(s *session) bool { return s.queue.shared > 0 })
	if c.present(handsOn) && c.reading {
		x.handsOn = true
	}
}
