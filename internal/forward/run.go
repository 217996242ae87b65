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
	// checkPeriod is how often a node tries to take a forward's session, or checks that it still holds the session.
	checkPeriod = time.Second
	// graceChecks is the number of checks for which a node leaves a free session alone, because the previous holder
	// may only be reconnecting.
	graceChecks = 2
	// editTime is the timeout for a change to the session.
	editTime = 20 * time.Second
	// retireAfter is the number of checks for which no node of a cluster may have run a forward, before a node that
	// lacks its configuration stops it from collecting. The delay is long because the other nodes may be restarting.
	retireAfter = 600
)

// Open returns the queue of a standalone forward, which no Set manages. The queue starts to collect messages at once.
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
	free := graceChecks // consecutive checks at which no node had the session
	for {
		successor := q.handover.takeSuccessor()
		if successor != "" && stop != nil {
			halt()
			q.handOn(successor)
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
		if free > 0 && free <= graceChecks && err == nil && !q.handover.isInvited() {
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
		mine = err == nil
		switch {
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
		if clock.Sleep(ctx, clock.Aligned(checkPeriod)) != nil {
			return
		}
	}
}

// work runs the worker, and restarts it whenever it returns. work stops when ctx ends or when another node is to take
// the forward over.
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

// retireWhenLeft periodically checks whether any node is running the forward. After retireAfter consecutive checks have
// found no such node, it stops the forward from collecting messages. It returns when ctx ends.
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
