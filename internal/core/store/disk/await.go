package disk

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A message that all its subscribers have acknowledged needs no disk. A subscriber nearby does that faster than a sync,
// and at a fraction of its cost. So a message for connected subscribers waits a moment for them before it is committed.
// Its publisher gets no acknowledgement until one of the two has happened.
//
// A subscriber that was too late is not waited for with its next messages: one at first, and twice as many each time.

// While messages come in quick succession, one that needs the disk waits twice as long for others to share its sync.
// A publisher that waits for each acknowledgement gains nothing from that. So if no message comes in the second half of
// the wait, the next messages skip it: one at first, and twice as many each time.

// maxMisses makes a subscriber that is always too late delay one message in 1,024.
const maxMisses = 10

// patience is what the engine has learned about the speed of a subscriber.
type patience struct {
	misses uint8  // in a row
	skip   uint16 // messages that do not wait for it
}

// miss notes that a wait was in vain.
func (p *patience) miss() {
	p.skip = 1 << p.misses
	p.misses = min(p.misses+1, maxMisses)
}

// company is what the engine has learned about the arrival of messages that need the disk.
type company struct {
	patience
	lastAt time.Duration // by Options.Clock
}

// await reports whether the last message of the open group waits before it asks for a commit. The caller holds mu, and
// calls checkAcks before it unlocks it.
func (e *Engine) await() bool {
	g := e.open
	x := &g.entries[len(g.entries)-1]
	if e.o.AckWait <= 0 || g.due || x.untilCommitted || len(g.entries) >= segSize {
		return false
	}
	g.sync = true
	return g.hasQuickTargets(x) || e.expectsCompany()
}

// expectsCompany reports whether more messages are likely to join the open group soon.
func (e *Engine) expectsCompany() bool {
	g := e.open
	c := &e.company
	now := time.Duration(e.o.Clock.Now())
	dense := now-c.lastAt < e.o.AckWait
	c.lastAt = now
	switch {
	case g.gathers, !dense, e.o.Durability != Fsync:
	case c.skip > 0:
		c.skip--
	default:
		g.gathers = true
	}
	return g.gathers
}

// hasQuickTargets reports whether all subscribers of a message are likely to acknowledge it soon.
func (g *group) hasQuickTargets(x *entry) bool {
	quick := true
	for _, t := range g.targets[x.t0:x.t1] {
		switch {
		case t.qos != 1 || t.q.sink() == nil:
			return false
		case t.q.w.skip > 0:
			t.q.w.skip--
			quick = false
		}
	}
	return quick
}

// busyFactor makes the timer longer while messages come so often that each checks the earlier ones. Every sleep of the
// program with a timer that is due within a few milliseconds costs as much as a fifth of a message.
const busyFactor = 10

// checkAcks commits the open group if a message has waited for AckWait, and else makes sure that it is called again. It
// watches all messages that wait, and then those that have come meanwhile. The caller holds mu.
func (e *Engine) checkAcks() {
	g := e.open
	for g.settled < len(g.entries) && g.entries[g.settled].c == nil {
		g.settled++
	}
	if g.due || e.err != nil || g.settled == len(g.entries) {
		return
	}
	now := time.Duration(e.o.Clock.Now())
	if g.settled >= g.watched {
		g.watched = len(g.entries)
		g.lateAt = now + e.o.AckWait
		if g.gathers {
			g.lateAt += e.o.AckWait
		}
	}
	if now >= g.lateAt {
		g.noteMisses()
		e.judgeCompany()
		e.requestCommit(nil, 0)
		return
	}
	wait := g.lateAt - now
	if now-e.acksChecked < e.o.AckWait/2 {
		wait = busyFactor * e.o.AckWait
	}
	e.acksChecked = now
	if e.ackTimer == nil {
		e.ackTimer = time.AfterFunc(wait, e.acksDue)
	}
}

// acksDue is the function of ackTimer.
func (e *Engine) acksDue() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ackTimer = nil
	e.checkAcks()
}

// noteMisses finds the subscribers that have not acknowledged a watched message.
func (g *group) noteMisses() {
	for i := g.settled; i < g.watched; i++ {
		x := &g.entries[i]
		for _, t := range g.targets[x.t0:x.t1] {
			if w := t.q.w; x.c != nil && w != nil && w.skip == 0 && t.q.floor() <= g.first+uint64(i) {
				w.miss()
			}
		}
	}
}

// judgeCompany notes whether the open group has gained by its wait.
func (e *Engine) judgeCompany() {
	switch g := e.open; {
	case !g.gathers:
	case e.company.lastAt > g.lateAt-e.o.AckWait:
		e.company.misses = 0
	default:
		e.company.miss()
	}
}

// Finish implements store.Finisher.
func (q *queue) Finish(lsns []uint64, done []store.Completion) []store.Completion {
	e := q.e
	e.mu.Lock()
	defer e.mu.Unlock()
	e.finished = done
	e.finishing = true
	for _, n := range lsns {
		q.ack(n)
	}
	if len(e.finished) > len(done) && q.w != nil && q.w.skip == 0 {
		q.w.misses = 0
	}
	done = e.finished
	e.finished = nil
	e.finishing = false
	return done
}
