package disk

import (
	"context"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The ledger changes under the engine's lock, together with the queues, and seal writes both into one batch. So the
// disk never has a row that disagrees with its queue. A copy is named by the numbers of its session and its message.

// ledgerPrefix begins the keys of the ledger's records.
const ledgerPrefix = 't'

// rowsPerLock is how many rows WithdrawTracked handles each time it takes the lock.
const rowsPerLock = 1024

func (e *Engine) newLedger() *outcome.Ledger {
	isRecipient := func(clientID string) bool { return ownclient.IsRecipient(clientID, e.o.Forwards) }
	return outcome.New(outcome.Options{IsRecipient: isRecipient, RetainedID: e.RetainedID})
}

// Ledger implements store.Tracker.
func (e *Engine) Ledger() *outcome.Ledger { return e.ledger }

// CanTrack implements store.Tracker.
func (e *Engine) CanTrack() bool { return true }

// PublishesOutcomes implements store.Tracker.
func (e *Engine) PublishesOutcomes() bool { return true }

// SyncLedger implements store.Tracker. It also waits for the rows that have just closed, unless the disk has no room.
func (e *Engine) SyncLedger(ctx context.Context) error {
	e.mu.Lock()
	uncommitted := e.open.hasRows || (e.committing != nil && e.committing.hasRows)
	if !uncommitted || e.writeError() != nil {
		e.mu.Unlock()
		return nil
	}
	over := make(commitOrDelay, 1)
	e.requestCommit(over, 0)
	e.mu.Unlock()
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// commitOrDelay is signalled when a commit has ended, or has to wait for room on the disk.
type commitOrDelay chan struct{}

// Done implements store.Completer.
func (c commitOrDelay) Done(tok uint64, _ error) { c.Delayed(tok) }

// Delayed implements store.DelayObserver.
func (c commitOrDelay) Delayed(uint64) { background.Wake(c) }

// AddDirect implements store.Tracker.
func (e *Engine) AddDirect(id outcome.ID, clientID string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ledger.Add(id, clientID, outcome.Copy{}) {
		e.commitRows()
	}
}

// SettleDirect implements store.Tracker.
func (e *Engine) SettleDirect(id outcome.ID, clientID string, f outcome.Fate) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ledger.SettleDirect(id, clientID, f) {
		e.commitRows()
	}
}

// MarkPublished implements store.Tracker.
func (e *Engine) MarkPublished(_ context.Context, keys []outcome.Key) error {
	return e.changeLedger(func() { e.ledger.MarkPublished(keys) })
}

// Prune implements store.Tracker.
func (e *Engine) Prune(_ context.Context, g outcome.Garbage) error {
	return e.changeLedger(func() { e.ledger.Prune(g) })
}

// changeLedger makes a change that needs no commit of its own, because the broker repeats it after a crash.
func (e *Engine) changeLedger(change func()) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.writeError(); err != nil {
		return err
	}
	change()
	e.open.hasRows = true
	e.open.saveWithin(time.Second)
	if e.ledger.Unsaved() >= segSize {
		e.requestCommit(nil, 0)
	}
	return nil
}

// WithdrawTracked implements store.Tracker. Like Withdraw, it works on a full disk.
func (e *Engine) WithdrawTracked(ctx context.Context, ids []outcome.ID, dryRun bool) (w outcome.Withdrawal, err error) {
	for _, id := range ids {
		for rows := range slices.Chunk(e.ledger.OpenRows(id), rowsPerLock) {
			if err := ctx.Err(); err != nil {
				return w, err
			}
			if err := e.withdrawRows(&w, rows, dryRun); err != nil {
				return w, err
			}
		}
	}
	if dryRun {
		return w, nil
	}
	e.mu.Lock()
	return w, e.commitAndUnlock(ctx)
}

func (e *Engine) withdrawRows(w *outcome.Withdrawal, rows []outcome.OpenRow, dryRun bool) error {
	e.mu.Lock()
	defer e.unlock()
	if err := e.writeError(); err != nil {
		return err
	}
	for _, r := range rows {
		q := e.sessions.Get(r.Client)
		w.CountRow(r, func(c outcome.Copy) (ok, possiblySent bool) {
			isQueued := q != nil && q.sid == c.Session && e.ledger.Has(c) && q.place(c.Position) < 0
			if !isQueued {
				return false, false
			}
			possiblySent = q.possiblySent(c.Position)
			if !dryRun {
				q.removeListed([]uint64{c.Position}, func(r *ref) { q.lose(r.lsn, store.Withdrawn) })
			}
			return true, possiblySent
		})
	}
	return nil
}

// The functions below need mu.

// commitRows makes the open group write the changes of the ledger, and requests its commit.
func (e *Engine) commitRows() {
	e.open.hasRows = true
	e.requestCommit(nil, 0)
}

// refuseTracked returns an error if the disk or the ledger has no room for a new tracked message.
func (e *Engine) refuseTracked(t *store.Tracking, to []store.Target) error {
	switch {
	case e.err != nil:
		return e.err
	case e.space.full.Load():
		return e.space.refusal()
	case !t.Fits(e.ledger, to, nameOf):
		return store.ErrLedgerFull
	}
	return nil
}

// openRow records that a tracked message has been queued with the given number.
func (q *queue) openRow(m *packet.Publish, lsn uint64) {
	if q.e.ledger.Add(store.TrackedID(m), q.ClientID(), outcome.Copy{Session: q.sid, Position: lsn}) {
		q.has |= hasRows
		q.e.commitRows()
	}
}

// missRow records that the full queue has not taken a tracked message.
func (q *queue) missRow(m *packet.Publish) {
	q.e.ledger.Miss(store.TrackedID(m), q.ClientID(), store.QueueFull.Fate(false))
	q.e.commitRows()
}

// settle records the fate of a message, if it is tracked and its fate is not known yet.
func (q *queue) settle(lsn uint64, f outcome.Fate) {
	if q.has&hasRows != 0 {
		q.settleRow(lsn, f)
	}
}

// settleRow is the part of settle that is not inlined.
func (q *queue) settleRow(lsn uint64, f outcome.Fate) {
	if q.e.ledger.Settle(outcome.Copy{Session: q.sid, Position: lsn}, f) {
		q.e.commitRows()
	}
}

// unknownFate is for a message that leaves its queue without a recorded reason.
func unknownFate() outcome.Fate { return outcome.Drop(outcome.Unknown, true) }

// possiblySent reports whether a queued message may have been sent before a crash.
func (q *queue) possiblySent(lsn uint64) bool { return q.w != nil && lsn <= q.w.resendUpTo }

// moveRows gives the rows of the messages that HandOn moves to their new members. from may be nil.
func (e *Engine) moveRows(from *queue, moves []store.Move) {
	for _, x := range moves {
		if !x.Done || !store.IsTracked(x.Msg) {
			continue
		}
		var source outcome.Copy
		if from != nil {
			source = outcome.Copy{Session: from.sid, Position: x.LSN}
			x.WasSent = x.WasSent || (!x.Taken && from.possiblySent(x.LSN))
		}
		x.MoveRow(e.ledger, source)
		e.commitRows()
	}
}

// sealRows closes the decided rows, and adds the changes of the ledger to a batch.
func (e *Engine) sealRows(b *pebble.Batch) {
	e.ledger.Close(e.o.Clock.Wall(e.o.Clock.Now()).UnixMilli())
	prefixed := []byte{ledgerPrefix}
	e.ledger.Save(func(key, value []byte) {
		prefixed = append(prefixed[:1], key...)
		if value == nil {
			b.Delete(prefixed, nil)
		} else {
			b.Set(prefixed, value, nil)
		}
	})
}

// confirmRows shows the rows that sealRows has closed.
func (e *Engine) confirmRows() {
	hasOutcomes := e.ledger.Confirm()
	if hasOutcomes {
		e.o.OnOutcomes()
	}
}

// row loads a record of the ledger.
func (l *loading) row(key, v []byte) error {
	if err := l.e.ledger.Load(key[1:], v); err != nil {
		return errShort
	}
	return nil
}

// noteUnfinished connects an unfinished message to its row, if it has one.
func (l *loading) noteUnfinished(q *queue, lsn uint64) {
	c := outcome.Copy{Session: q.sid, Position: lsn}
	if l.e.ledger.Has(c) {
		q.has |= hasRows
		l.tracked[c] = true
	}
}

func nameOf(s store.Session) string { return s.(*queue).ClientID() }
