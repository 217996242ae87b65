package forward

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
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
	// fewHeld is the number of messages below which a new one ends a pause. If so few fill the window, they step back.
	fewHeld = 8
	// stepBackEvery limits how often they do that, because it writes them again.
	stepBackEvery = time.Minute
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

	steppedBack time.Time
	behind      map[identity]doubt // the messages that have stepped back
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
}

// identity finds a message again after it has stepped back.
type identity struct {
	topic  string
	millis int64
	size   int
}

func (h *held) identity() identity { return identity{h.Topic, h.Time.UnixMilli(), len(h.Payload)} }

// round is the state of the attempts between two pauses.
type round struct {
	size    int // of the next write
	backoff Backoff
	pauses  int // since the last success
	began   time.Time
	first   uint64 // evidence.attempts at that time
	vain    int    // witnesses that have failed since then, or since the last success
	flowing bool   // the last new message has got through
	crowded bool   // the queue has messages that the window has no room for
	failure error  // the last refusal
}

func (b *batcher) newRound(size int) *round {
	return &round{size: size, began: time.Now(), first: b.attempts}
}

func (x *round) next(attempts uint64) {
	x.pauses++
	x.began, x.first, x.vain, x.flowing = time.Now(), attempts, 0, false
}

func (e *evidence) wary() bool { return time.Since(e.struck) < waryFor && e.relented.Before(e.struck) }

func (e *evidence) unsteady() bool { return time.Since(e.wavered) < unsteadyFor }

// inquire takes the next step while the first message of the batch is refused.
func (b *batcher) inquire(ctx context.Context, x *round) error {
	if err := b.takeAll(ctx); err != nil {
		return err
	}
	if retry.Requested(x.failure) > 0 && x.vain >= min(x.pauses, 1) {
		return b.endRound(ctx, x)
	}
	if i := b.due(x); i >= 0 {
		return b.attempt(ctx, x, b.batch[i:i+1])
	}
	if x.vain >= b.allowedInVain(x) || x.vain > 0 && time.Since(x.began) > witnessTime {
		return b.endRound(ctx, x)
	}
	switch i := b.witness(x); {
	case b.Rehearse != nil && b.control != nil && x.vain == 0:
		b.rehearse(ctx, x, b.control)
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
	return b.awaitCommit(ctx)
}

// due returns the index of the refused message whose turn it is, or -1. The first one begins each round, and all are
// tried after a success, so they overtake each other as seldom as possible.
func (b *batcher) due(x *round) int {
	if b.batch[0].tried <= x.first {
		return 0
	}
	last := b.mayEnd(x)
	for i := range b.batch {
		h := &b.batch[i]
		if h.refusals > 0 && h.passes < b.passes || last && h.tried <= x.first && h.overdue() {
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
	best, failed := -1, map[string]bool{}
	for i := range b.batch {
		h := &b.batch[i]
		switch {
		case h.tried == 0 && (x.flowing || !failed[h.Topic]):
			return i
		case h.tried > 0:
			failed[h.Topic] = true
		}
		if i > 0 && h.tried <= x.first && (best < 0 || x.vain >= maxWitnesses/2 && h.tried < b.batch[best].tried) {
			best = i
		}
	}
	return best
}

// rehearse finds out whether the destination would take a message.
func (b *batcher) rehearse(ctx context.Context, x *round, m *Message) {
	if b.Rehearse(ctx, m) != nil {
		x.vain++
		return
	}
	b.Forwarded(0) // so a streak is not due to a wrong setting
	b.passes++
	b.control, x.vain, x.began = new(*m), 0, time.Now()
}

// passed notes messages that the destination has taken.
func (b *batcher) passed(x *round, some []held) {
	if h := &some[0]; h.refusals > 0 {
		overtaken := h.strikes > 0 || h.repeats > 0 || !b.relented.After(h.refused) && h.passes < b.passes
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
	x.backoff, x.pauses, x.vain, x.began, x.flowing, x.failure = Backoff{}, 0, 0, time.Now(), true, nil
}

// refused notes that a message has failed alone, and sets it aside if the evidence is enough.
func (b *batcher) refused(ctx context.Context, x *round, h *held, err error) {
	b.attempts++
	h.refusals++
	h.tried, x.failure = b.attempts, err
	precedent := b.guilty[h.Topic] >= precedents && !b.unsteady()
	switch {
	case h.refusals == 1:
		h.passes, h.refused = b.passes, time.Now()
		fallthrough
	case h.passes == b.passes:
		if h != &b.batch[0] {
			x.vain++
		}
		x.flowing = x.flowing && h.strikes > 0
	case !precedent && h.repeats+1 < refusalsPerStrike:
		h.repeats++
		return
	default:
		h.passes, h.repeats, h.strikes, b.struck = b.passes, 0, h.strikes+1, time.Now()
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
	if h.strikes >= enough || h.overdue() && b.mayEnd(x) {
		b.convict(ctx, x, h, err)
	}
}

// convict sets a message aside. If that fails, as after a long streak, it takes a new witness.
func (b *batcher) convict(ctx context.Context, x *round, h *held, why error) {
	if err := b.Reject(ctx, &h.Message, why); err != nil {
		b.control, x.failure = nil, err
		return
	}
	if b.guilty == nil || len(b.guilty) >= MaxRejected {
		b.guilty = map[string]int{}
	}
	b.guilty[h.Topic]++
	h.done = true
	b.Up()
}

// endRound pauses because nothing more can be learned now.
func (b *batcher) endRound(ctx context.Context, x *round) error {
	failure, flows := x.failure, b.allStruck()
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
	b.Retried()
	early := (flows || len(b.batch) < fewHeld) && retry.Requested(failure) == 0
	if err := b.awaitWitness(ctx, x.backoff.next(failure), early); err != nil {
		return err
	}
	x.next(b.attempts)
	waiting := b.Status().Backlog
	if err := b.takeAll(ctx); err != nil {
		return err
	}
	stuck := x.crowded && waiting > len(b.batch)
	x.crowded, x.failure = waiting > len(b.batch), nil
	if stuck && len(b.batch) < fewHeld && x.pauses > 6 && time.Since(b.steppedBack) > stepBackEvery {
		b.stepBack(ctx)
	}
	return nil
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
		case <-b.arrived:
		}
		if err := b.takeAll(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stepBack moves a few large messages to the end of the queue, because no witness fits into the window beside them.
func (b *batcher) stepBack(ctx context.Context) {
	b.steppedBack = time.Now()
	if b.behind == nil || len(b.behind) >= MaxRejected {
		b.behind = map[identity]doubt{}
	}
	for i := range b.batch {
		h := &b.batch[i]
		wrapped, err := encode(rejected(&h.Message, ""))
		if err != nil || hidden.Get(b.Broker).Requeue(ctx, b.retryTopic(), wrapped) != nil {
			return // the others stay, and wait
		}
		h.done = true
		if h.refusals > 0 && b.Rehearse == nil {
			b.behind[h.identity()] = h.doubt
		}
	}
}

// recognize gives a message that has stepped back its evidence.
func (b *batcher) recognize(h *held) {
	if len(b.behind) > 0 {
		h.doubt = b.behind[h.identity()]
		delete(b.behind, h.identity())
	}
}
