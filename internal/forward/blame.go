package forward

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

// This file decides who is at fault when a destination refuses a message. No answer decides that, because servers do
// not agree on what theirs mean. A message gets a strike when it is refused again after another one has got through.
// Enough strikes set it aside. While nothing gets through, no message has a strike, and all of them wait.

const (
	// lookAhead is how many messages an inquiry can hold; fewer on a small machine.
	lookAhead = 8192
	// refusalsPerStrike must follow each other, because a balancer may hand requests to good and bad servers in turn.
	refusalsPerStrike = 4
	// enoughStrikes set a message aside.
	enoughStrikes = 3
	// precedents are the messages of a topic that were set aside in a row, after which one refusal does for the next.
	precedents = 3
	// unsteadyStrikes are needed for unsteadyFor after the destination has taken a message that it had refused beside
	// others that it took, or after its second outage in that time.
	unsteadyStrikes = 20
	unsteadyFor     = 10 * time.Minute
	// lastWord is how long after its first strike a message is set aside if no other one is left to try.
	lastWord = 5 * time.Second
	// waryFor is how long after a strike a refusal causes no pause.
	waryFor = time.Minute
	// maxWitnesses limits the other messages that a round tries in vain, and witnessTime the time for them.
	maxWitnesses = 64
	witnessTime  = 5 * time.Second
	// fewHeld is the number of messages below which a new one ends a pause.
	fewHeld = 8
	// maxGuilty limits the topics whose precedents are known.
	maxGuilty = 1000
	// longestWish limits how long a message waits because the destination asks for that; see retry.After.
	longestWish = time.Hour
)

// evidence is what a batcher has learned about its destination.
type evidence struct {
	attempts uint64 // with a single message
	passes   uint64 // writes and rehearsals that have succeeded
	struck   time.Time
	relented time.Time      // when it last took a message that it had refused
	wavered  time.Time      // when that last showed it to be unsteady
	guilty   map[string]int // by topic: how many of its last messages were set aside
	control  *Message       // a later message whose rehearsal has succeeded; an old one proves nothing about new ones
	ahead    map[Mark]bool  // the messages beyond the window that are done; see peek.go
	peeked   uint64         // counts the looks beyond the window, apart from those at the newest message
}

// doubt is the evidence about one message.
type doubt struct {
	refusals int    // when it was written alone
	tried    uint64 // evidence.attempts after its last attempt, or 0
	passes   uint64 // evidence.passes at its first refusal, or at its last strike
	repeats  int    // refusals that count for the next strike
	strikes  int
	refused  time.Time // for the first time
	since    time.Time // of the first strike
	until    time.Time // the destination has asked not to get it before; zero if it has not
}

// round is the state of the attempts between two pauses.
type round struct {
	size    int // of the next write
	backoff backoff
	pauses  int // since the last success
	began   time.Time
	first   uint64 // evidence.attempts at that time
	vain    int    // witnesses that have failed since then, or since the last success
	peeks   int    // messages beyond the window that were looked at since then
	flowing bool   // the last new message has got through
	crowded bool   // the queue has messages that the window has no room for
	failure error  // the last refusal
}

func (b *batcher) newRound(size int) *round {
	return &round{size: size, began: time.Now(), first: b.attempts}
}

func (x *round) next(attempts uint64) {
	x.pauses++
	x.began = time.Now()
	x.first = attempts
	x.vain = 0
	x.peeks = 0
	x.flowing = false
}

// wary reports whether the destination is known to refuse some messages while it takes others.
func (b *batcher) wary() bool {
	return (time.Since(b.struck) < waryFor && b.relented.Before(b.struck)) || b.selective()
}

// selective reports whether others have got through since the destination first asked the first message to wait.
func (b *batcher) selective() bool {
	h := &b.batch[0]
	return !h.until.IsZero() && (h.passes < b.passes || h.strikes > 0)
}

// asksForPause reports whether the destination wishes a pause that may be meant for all messages. One other message
// shows that in each round.
func (b *batcher) asksForPause(x *round) bool {
	allowed := min(x.pauses, 1)
	if b.selective() {
		allowed = 2
	}
	return retry.Requested(x.failure) > 0 && x.vain >= allowed
}

// postponed reports whether a message has to wait as the destination has asked. It need not if it keeps others that
// would get through out of the window.
func (b *batcher) postponed(x *round, h *held) bool {
	return !h.until.IsZero() && time.Now().Before(h.until) && !(x.crowded && h.passes < b.passes)
}

// forgetWishes lets all messages be tried now.
func (b *batcher) forgetWishes() {
	for i := range b.batch {
		b.batch[i].until = time.Time{}
	}
}

func (e *evidence) unsteady() bool { return time.Since(e.wavered) < unsteadyFor }

// inquire takes the next step while the first message of the batch is refused.
func (b *batcher) inquire(ctx context.Context, x *round) error {
	if err := b.takeAll(ctx); err != nil {
		return err
	}
	if b.asksForPause(x) {
		return b.endRound(ctx, x)
	}
	if i := b.due(x); i >= 0 {
		return b.attempt(ctx, x, b.batch[i:i+1])
	}
	if x.vain >= b.allowedInVain(x) || (x.vain > 0 && time.Since(x.began) > witnessTime) {
		return b.endRound(ctx, x)
	}
	switch i := b.witness(x); {
	case b.Rehearse != nil && b.control != nil && x.vain == 0:
		b.rehearse(ctx, x, b.control)
	case b.mayPeek(x) && (i < 0 || x.vain > 0):
		return b.peek(ctx, x)
	case i < 0:
		return b.endRound(ctx, x)
	case b.Rehearse != nil:
		b.attempts++
		b.batch[i].tried = b.attempts
		b.rehearse(ctx, x, &b.batch[i].Message)
	case x.flowing && b.batch[i].refusals == 0:
		return b.attempt(ctx, x, b.run(i, x.size))
	default:
		return b.attempt(ctx, x, b.batch[i:i+1])
	}
	return ctx.Err()
}

// allowedInVain returns how many witnesses may fail in a round. They begin with none, because most outages are short.
// A destination that is known to refuse some messages gets all, so that the next success can convict them.
func (b *batcher) allowedInVain(x *round) int {
	if b.wary() && x.pauses == 0 {
		return lookAhead
	}
	return min(1<<min(x.pauses, 30)-1, maxWitnesses)
}

// takeAll adds the whole inbox to the batch.
func (b *batcher) takeAll(ctx context.Context) error {
	before := len(b.batch)
	for full := true; full; {
		held := b.batch
		b.batch = nil
		var err error
		full, err = b.take(new(int))
		b.batch = append(held, b.batch...)
		if err != nil {
			return err
		}
	}
	if len(b.batch) == before {
		return nil
	}
	return b.awaitCommit(ctx, b.batch)
}

// due returns the index of the refused message whose turn it is, or -1. The first one begins each round, and all are
// tried after a success, so they overtake each other as seldom as possible.
func (b *batcher) due(x *round) int {
	if b.batch[0].tried <= x.first && !b.postponed(x, &b.batch[0]) {
		return 0
	}
	last := b.mayEnd(x)
	for i := range b.batch {
		h := &b.batch[i]
		if ((h.refusals > 0 && h.passes < b.passes) || (last && h.tried <= x.first && h.overdue())) && !b.postponed(x, h) {
			return i
		}
	}
	return -1
}

func (h *held) overdue() bool { return h.strikes > 0 && time.Since(h.since) >= lastWord }

// mayEnd reports whether one strike has to do, because no further evidence can come. A message without a strike could
// be the sign of an outage.
func (b *batcher) mayEnd(x *round) bool { return !b.unsteady() && (x.crowded || b.allStruck()) }

func (b *batcher) allStruck() bool {
	for i := range b.batch {
		if b.batch[i].strikes == 0 {
			return false
		}
	}
	return true
}

// witness returns the index of a message that this round has not tried, or -1. So that the messages of one topic stay
// in order, it prefers a topic that has not failed, and then the order of the queue. The second half of a long round
// goes to those that have waited longest, so that each gets its turn.
func (b *batcher) witness(x *round) int {
	best := -1
	failed := map[string]bool{}
	for i := range b.batch {
		h := &b.batch[i]
		switch {
		case h.tried == 0 && (x.flowing || !failed[h.Topic]):
			return i
		case h.tried > 0:
			failed[h.Topic] = true
		}
		if i == 0 || h.tried > x.first || b.postponed(x, h) {
			continue
		}
		if best < 0 || (x.vain >= maxWitnesses/2 && h.tried < b.batch[best].tried) {
			best = i
		}
	}
	return best
}

// rehearse finds out whether the destination would take a message.
func (b *batcher) rehearse(ctx context.Context, x *round, m *Message) {
	if err := b.Rehearse(ctx, m); err != nil {
		x.vain++
		if retry.Requested(err) > 0 {
			x.failure = err
		}
		return
	}
	b.EndStreak()
	b.passes++
	b.control = new(*m)
	x.vain = 0
	x.began = time.Now()
}

// passed notes messages that the destination has taken.
func (b *batcher) passed(x *round, some []held) {
	if h := &some[0]; h.refusals > 0 {
		overtaken := h.strikes > 0 || h.repeats > 0 || (!b.relented.After(h.refused) && h.passes < b.passes)
		again := !b.relented.After(h.refused) && time.Since(b.relented) < unsteadyFor
		if overtaken || again {
			b.wavered = time.Now()
		}
		b.relented = time.Now()
	}
	b.passes++
	for i := 0; i < len(some) && len(b.guilty) > 0; i++ {
		delete(b.guilty, some[i].Topic)
	}
	b.control = nil
	x.size = min(2*x.size, b.Messages)
	x.backoff = backoff{}
	x.pauses = 0
	x.vain = 0
	x.began = time.Now()
	x.flowing = true
	x.failure = nil
}

// refused notes that a message has failed alone, and sets it aside if the evidence is enough.
func (b *batcher) refused(ctx context.Context, x *round, h *held, err error) {
	b.attempts++
	h.refusals++
	h.tried = b.attempts
	h.until = time.Time{}
	x.failure = err
	wish := min(retry.Requested(err), longestWish)
	if wish > 0 {
		h.until = time.Now().Add(wish)
	}
	precedent := b.guilty[h.Topic] >= precedents && !b.unsteady()
	switch {
	case h.refusals == 1:
		h.passes = b.passes
		h.refused = time.Now()
		fallthrough
	case h.passes == b.passes:
		if h != &b.batch[0] {
			x.vain++
		}
		x.flowing = x.flowing && h.strikes > 0
	case !precedent && wish <= longestPause && h.repeats+1 < refusalsPerStrike:
		h.repeats++
		return
	default:
		h.passes = b.passes
		h.repeats = 0
		h.strikes++
		b.struck = time.Now()
		if h.strikes == 1 {
			h.since = b.struck
		}
	}
	enough := enoughStrikes
	if precedent {
		enough = 1
	} else if b.unsteady() {
		enough = unsteadyStrikes
	}
	if h.strikes >= enough || (h.overdue() && b.mayEnd(x)) {
		b.convict(ctx, x, h, err)
	}
}

// convict sets a message aside. If that fails, as after a long streak, it takes a new witness.
func (b *batcher) convict(ctx context.Context, x *round, h *held, why error) {
	if err := b.Reject(ctx, &h.Message, why); err != nil {
		b.control = nil
		x.failure = err
		return
	}
	if b.guilty == nil || len(b.guilty) >= maxGuilty {
		b.guilty = map[string]int{}
	}
	b.guilty[h.Topic]++
	h.done = true
	b.Up()
}

// endRound pauses because nothing more can be learned now.
func (b *batcher) endRound(ctx context.Context, x *round) error {
	failure, flows := x.failure, b.allStruck() || (b.selective() && x.vain == 0)
	switch {
	case failure == nil: // the messages have been refused before the last success, and were not since
	case flows:
		b.Trouble(failure)
	case fault.Of(failure)[0].Hint == "" && len(b.batch) == 1:
		b.Down(fault.WithHint(failure, "the next message shows whether this one or the destination is at fault; "+
			b.command("skip")+" sets it aside now"))
	default:
		b.Down(failure)
	}
	pause := x.backoff.next(failure)
	if failure != nil {
		b.Retried()
	} else if rest := time.Until(b.batch[0].until); rest > 0 {
		pause = min(pause, rest)
	}
	early := (flows || len(b.batch) < fewHeld) && (retry.Requested(failure) == 0 || (b.selective() && !b.asksForPause(x)))
	if err := b.awaitWitness(ctx, pause, early); err != nil {
		return err
	}
	x.next(b.attempts)
	waiting := b.Status().Backlog
	err := b.takeAll(ctx)
	x.crowded = waiting > len(b.batch)
	x.failure = nil
	return err
}

// awaitWitness pauses. If early is set, a new message for the destination ends the pause.
func (b *batcher) awaitWitness(ctx context.Context, pause time.Duration, early bool) error {
	over := time.NewTimer(pause)
	defer over.Stop()
	for before := len(b.batch); !early || len(b.batch) == before; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-over.C:
			return nil
		case <-b.nudged:
			b.forgetWishes()
			return nil
		case <-b.arrived:
		}
		if err := b.takeAll(ctx); err != nil {
			return err
		}
	}
	return nil
}
