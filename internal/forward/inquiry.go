package forward

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// An inquiry lasts while the destination refuses the first message of the batch. This file carries out the actions that
// blame.go chooses, and reports their results back.

// inquire takes the next step while the first message of the batch is refused.
func (b *batcher) inquire(ctx context.Context) error {
	if err := b.takeAll(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(b.batch, func(h held) bool { return h.done }) { // the window has reached a peeked message
		return nil
	}
	if slices.ContainsFunc(b.batch, func(h held) bool { return h.rateLimited }) {
		for i := range b.batch {
			b.findTarget(&b.batch[i])
		}
	}
	switch next, i := b.blame.next(b.batch, time.Now()); next {
	case takePause:
		return b.endRound(ctx)
	case writeOne:
		return b.attempt(ctx, b.batch[i:i+1])
	case writeRun:
		return b.attempt(ctx, b.run(i, b.writeSize))
	case peekAhead:
		return b.peek(ctx)
	case rehearseOne:
		b.rehearse(ctx, new(b.batch[i].message()))
	case rehearseKnownGood:
		b.rehearse(ctx, b.blame.knownGood)
	}
	return ctx.Err()
}

// findTarget sets h.target and returns it.
func (b *batcher) findTarget(h *held) uint64 {
	if h.target == 0 && b.Target != nil {
		h.target = b.Target(new(h.message()))
	}
	return h.target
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

// rehearse finds out whether the destination would accept m, and records the result.
func (b *batcher) rehearse(ctx context.Context, m *Message) {
	err := b.Rehearse(ctx, m)
	if err == nil {
		b.EndStreak()
	} else if !IsRefusal(err) && !IsRejection(err) && ctx.Err() == nil {
		b.awaitDestination(ctx, err)
		return
	}
	b.blame.rehearsed(m, err, time.Now())
}

// refused records that h was refused when written alone, and sets it aside if there is enough evidence against it.
func (b *batcher) refused(ctx context.Context, h *held, why error) {
	atFault := b.blame.refused(b.batch, h, why, time.Now())
	if h.strikes > 0 {
		b.outages.noteStrike(why, time.Now())
	}
	if h.isRepeat && (atFault || h.refusals >= refusalsPerStrike) { // some servers refuse what they already have
		b.Log.Warn("the destination refuses the repetition of a message, and has received an older one last", "topic", h.Topic, "err", why)
		h.done = true
		b.unblock()
		return
	}
	if !atFault {
		return
	}
	if err := b.Reject(ctx, new(h.message()), why); err != nil {
		b.blame.setAsideFailed(err)
		return
	}
	b.blame.wasSetAside(h.Topic)
	h.done = true
	b.unblock()
}

// endRound reports the last refusal in the forward's status, pauses, and starts the next round.
func (b *batcher) endRound(ctx context.Context) error {
	failure := b.blame.round.failure
	switch {
	case failure == nil: // nothing has been refused since the last success or pause
	case b.blame.destinationWorks(b.batch):
		b.showFirst()
		b.Trouble(failure)
	case fault.Of(failure)[0].Hint == "" && len(b.batch) == 1:
		b.stall(fault.WithHint(failure, "the next message shows whether this one or the destination is at fault; "+
			b.command("skip")+" sets it aside now"))
	default:
		b.stall(failure)
	}
	pause := b.backoff.next(failure)
	if failure != nil {
		b.Retried()
	} else if rest := time.Until(b.batch[0].notBefore); rest > 0 {
		pause = min(pause, rest)
	}
	if err := b.awaitNextRound(ctx, pause, b.blame.wantsNewMessage(b.batch)); err != nil {
		return err
	}
	b.blame.nextRound(time.Now())
	waiting := b.Status().Backlog
	err := b.takeAll(ctx)
	b.blame.refilled(waiting > len(b.batch)+len(b.overtaking.newest))
	return err
}

// awaitNextRound pauses. If early is set, a new message for the destination ends the pause.
func (b *batcher) awaitNextRound(ctx context.Context, pause time.Duration, early bool) error {
	over := time.NewTimer(pause)
	defer over.Stop()
	for before := len(b.batch); !early || len(b.batch) == before; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-over.C:
			return nil
		case <-b.nudged:
			clearRetryAfter(b.batch)
			return nil
		case <-b.arrived:
		}
		if err := b.takeAll(ctx); err != nil {
			return err
		}
	}
	return nil
}
