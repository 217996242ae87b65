package feed

import (
	"cmp"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// maintain refills the table, and then saves it from time to time, until ctx ends. It refills the table again after a
// reload, and when a node has copied older messages from another one. The declarations up to declaredUntil are known.
func (f *Feed) maintain(ctx context.Context, declaredUntil int64) {
	defer f.saveValues()
	if f.repeating.Load() {
		f.awaitRepeats(ctx)
		f.repeating.Store(false)
		f.declarations.replay(ctx, declaredUntil)
		f.loadValues(ctx)
		f.refill(ctx)
	}
	f.filled.Store(true)
	begin := cmp.Or(f.history.Begin(), time.Now())
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.reconfigured:
			f.removeUnkept()
			f.saveValues()
			begin = time.Now().Add(time.Minute) // nothing counts as read
		case <-time.After(time.Minute):
		}
		if !f.hasHistory() {
			f.file.discard()
			continue
		}
		f.loadValues(ctx)
		if first := f.history.Begin(); !first.IsZero() && first.Before(begin.Add(-time.Second)) {
			begin = first
			f.declarations.replay(ctx, 0)
			f.refill(ctx)
		}
		f.saveValuesIfDue()
	}
}

// refillTime limits the reading of a large history after a start.
const refillTime = 20 * time.Second

// awaitRepeats waits until the history has taken the messages that waited in its queue at the start, or has made no
// progress for some seconds.
func (f *Feed) awaitRepeats(ctx context.Context) {
	const step, longestPause = 100 * time.Millisecond, 5 * time.Second
	quiet := time.Duration(0)
	wasEmpty := false
	for before := int64(0); quiet < longestPause && clock.Sleep(ctx, step) == nil; quiet += step {
		session, _ := f.o.Broker.Session(f.queue)
		if now := f.repeated.Load(); now != before {
			before = now
			quiet = 0
		} else if wasEmpty {
			return
		}
		wasEmpty = f.history.IsTaking() && session.Queued == 0
	}
}

// refill reads the history, the newest message first, for a limited time.
func (f *Feed) refill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refillTime)
	defer cancel()
	table := f.Refill(f.settings().Keeps)
	if !f.file.saved.IsZero() {
		table.SavedAt = f.file.saved.UnixMilli()
	}
	hasRoom := true
	err := f.history.ReadBack(ctx, recorder.Period{}, recorder.AllSenders(), func(r *recorder.Record) bool {
		hasRoom = table.Add(MessageOf(r))
		return hasRoom && ctx.Err() == nil
	})
	f.partial.Store(err != nil || ctx.Err() != nil || !hasRoom)
}
