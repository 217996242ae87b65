package forward

import (
	"context"
	"errors"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

const (
	// checkPeriod is how often a node asks for a forward that it does not have, or checks that it still has it.
	checkPeriod = time.Second
	// courtesy is how long a node leaves a free session to the node that had it, which may be between two connections.
	courtesy = 2
	// editTime limits a change of the session.
	editTime = 20 * time.Second
	// retireAfter is how many checks a forward of a cluster must be without a node before one that does not know it
	// makes it stop collecting. The nodes that know it may be restarting.
	retireAfter = 600
)

// Open returns the queue of a forward without a Set. It collects messages from then on.
func Open(ctx context.Context, o Options, spec Spec) (*Queue, error) {
	q, err := o.open(spec)
	if err == nil {
		err = q.edit(func() error { return q.take(ctx) })
	}
	if errors.Is(err, store.ErrElsewhere) {
		err = nil
	}
	return q, err
}

// Run runs the worker whenever this node has the session, until ctx ends.
func (q *Queue) Run(ctx context.Context) {
	var stop func() // nil: the worker does not run
	halt := func() {
		if stop != nil {
			stop()
			stop = nil
		}
	}
	defer q.session.Leave()
	defer halt()
	if q.movable() {
		defer background.Start(ctx, q.compareNodes)()
	}
	mine := q.session.Held()
	free := courtesy
	for {
		heir := q.handover.takeHeir()
		if heir != "" && stop != nil {
			halt()
			q.handOn(heir)
			mine = false
			if clock.Sleep(ctx, checkPeriod) != nil { // until then, this node may seem to have the session
				return
			}
		}
		err := q.session.Welcome()
		if s, _ := q.Broker.Session(q.id); mine || s.Connected {
			free = 0
		} else {
			free++
		}
		if free > 0 && free <= courtesy && err == nil && !q.handover.isInvited() {
			err = store.ErrElsewhere
		}
		if err == nil {
			limited, cancel := context.WithTimeout(ctx, editTime)
			if mine {
				err = q.keep(limited)
			} else { // another node may have other filters
				err = q.edit(func() error { return q.take(limited) })
			}
			cancel()
		}
		switch mine = err == nil; {
		case ctx.Err() != nil:
			return
		case !mine:
			halt()
			q.session.Leave()
			if errors.Is(err, store.ErrElsewhere) || (q.Status().Node != "" && q.session.Welcome() != nil) {
				q.enter(Elsewhere)
			} else {
				q.Down(err)
			}
		case q.paused():
			halt()
			q.enter(Paused)
		case stop == nil:
			q.enter(Starting)
			stop = background.Start(ctx, q.work)
		}
		if clock.Sleep(ctx, checkPeriod) != nil {
			return
		}
	}
}

// work calls the worker again and again, until ctx ends or the forward is to move.
func (q *Queue) work(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	q.handover.setWorker(stop)
	defer q.handover.setWorker(nil)
	for pause := new(backoff); ; {
		began := time.Now()
		err := q.spec.Work(ctx, q)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			q.Down(err)
		}
		if time.Since(began) > stableAfter {
			*pause = backoff{}
		}
		select {
		case <-ctx.Done():
			return
		case <-q.nudged:
		case <-time.After(pause.next(err)):
		}
	}
}

// retireWhenLeft makes a forward stop collecting when no node has run it for long.
func (q *Queue) retireWhenLeft(ctx context.Context) {
	free := 0
	for range clock.Ticks(ctx.Done(), checkPeriod) {
		s, _ := q.Broker.Session(q.id)
		free++
		if s.Connected {
			free = 0
		}
		if free >= retireAfter && q.collects() {
			_ = q.retire(ctx) // it is tried again
		}
	}
}
