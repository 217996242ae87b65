package mem

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A copy of a tracked message is named by its number, which no other queue has. Queues are locked one at a time, so a
// row could close before all its copies are queued. A direct copy therefore keeps it open until then.

func (e *Engine) newLedger() *outcome.Ledger {
	isRecipient := func(clientID string) bool { return ownclient.IsRecipient(clientID, e.o.Forwards) }
	return outcome.New(outcome.Options{IsRecipient: isRecipient, RetainedID: e.RetainedID, Volatile: true})
}

// Ledger implements store.Tracker.
func (e *Engine) Ledger() *outcome.Ledger { return e.ledger }

// SyncLedger implements store.Tracker.
func (e *Engine) SyncLedger(context.Context) error { return nil }

// CanTrack implements store.Tracker.
func (e *Engine) CanTrack() bool { return true }

// PublishesOutcomes implements store.Tracker.
func (e *Engine) PublishesOutcomes() bool { return true }

// AddDirect implements store.Tracker.
func (e *Engine) AddDirect(id outcome.ID, clientID string) {
	e.changeLedger(func() { e.ledger.Add(id, clientID, outcome.Copy{}) })
}

// SettleDirect implements store.Tracker.
func (e *Engine) SettleDirect(id outcome.ID, clientID string, f outcome.Fate) {
	e.changeLedger(func() { e.ledger.SettleDirect(id, clientID, f) })
}

// MarkPublished implements store.Tracker.
func (e *Engine) MarkPublished(_ context.Context, keys []outcome.Key) error {
	e.changeLedger(func() { e.ledger.MarkPublished(keys) })
	return nil
}

// Prune implements store.Tracker.
func (e *Engine) Prune(_ context.Context, g outcome.Garbage) error {
	e.changeLedger(func() { e.ledger.Prune(g) })
	return nil
}

// WithdrawTracked implements store.Tracker.
func (e *Engine) WithdrawTracked(ctx context.Context, ids []outcome.ID, dryRun bool) (w outcome.Withdrawal, err error) {
	for _, id := range ids {
		for _, r := range e.ledger.OpenRows(id) {
			if err := ctx.Err(); err != nil {
				return w, err
			}
			w.CountRow(r, func(c outcome.Copy) (ok, possiblySent bool) { return e.withdrawCopy(r.Client, c, dryRun), false })
		}
	}
	return w, nil
}

// withdrawCopy reports whether a copy is still queued, and drops it unless this is a dry run.
func (e *Engine) withdrawCopy(clientID string, c outcome.Copy, dryRun bool) bool {
	q := e.queueOf(clientID)
	if q == nil {
		return false
	}
	if dryRun {
		return len(q.appendWaiting(nil, c.Position, c.Position+1, 1)) > 0
	}
	return len(q.withdraw([]uint64{c.Position})) > 0
}

// changeLedger makes a change, and closes the rows that it has decided. The caller may hold a queue's lock.
func (e *Engine) changeLedger(change func()) {
	e.ledgerMu.Lock()
	defer e.ledgerMu.Unlock()
	change()
	e.ledger.Close(e.o.Wall().UnixMilli())
	hasOutcomes := e.ledger.Confirm()
	if hasOutcomes {
		e.o.OnOutcomes()
	}
}

// beginTracked adds a message to the ledger, and keeps the rows of its targets open until releaseRows.
func (e *Engine) beginTracked(t *store.Tracking, to []store.Target) {
	e.changeLedger(func() {
		t.Begin(e.ledger, to, func(s store.Session) string { return s.(*queue).id })
		for i := range to {
			e.ledger.Add(t.Head.ID, to[i].To.(*queue).id, outcome.Copy{})
		}
	})
}

func (e *Engine) releaseRows(id outcome.ID, to []store.Target) {
	e.changeLedger(func() {
		for i := range to {
			e.ledger.Release(id, to[i].To.(*queue).id)
		}
	})
}

// The methods below need the lock of the queue.

// openRow records that a tracked message has been queued with the given number.
func (q *queue) openRow(m *packet.Publish, lsn uint64) {
	q.e.changeLedger(func() { q.e.ledger.Add(store.TrackedID(m), q.id, outcome.Copy{Position: lsn}) })
}

// missRow records that the full queue has not taken a tracked message.
func (q *queue) missRow(m *packet.Publish) {
	q.e.changeLedger(func() { q.e.ledger.Miss(store.TrackedID(m), q.id, store.QueueFull.Fate(false)) })
}

// lose schedules the report of a queued message that is dropped, and records its fate.
func (q *queue) lose(d *store.Delivery, why store.Reason) {
	q.lost = append(q.lost, loss{d.Msg, why})
	if store.IsTracked(d.Msg) {
		q.e.settle(d.LSN, why.Fate(false))
	}
}

// noteTaken remembers a tracked message that Next returns.
func (q *queue) noteTaken(lsn uint64) {
	if q.taken.Load() == nil {
		q.taken.Store(&map[uint64]uint16{})
	}
	(*q.taken.Load())[lsn] = 0
}

// takenMessages returns the tracked messages that Next has returned, with their recorded packet identifiers.
func (q *queue) takenMessages() map[uint64]uint16 {
	if taken := q.taken.Load(); taken != nil {
		return *taken
	}
	return nil
}

// forgetTaken reports whether a message was among takenMessages, and removes it.
func (q *queue) forgetTaken(lsn uint64) bool {
	taken := q.takenMessages()
	_, was := taken[lsn]
	delete(taken, lsn)
	if len(taken) == 0 {
		q.taken.Store(nil)
	}
	return was
}

// settle records the fate of a stored copy. The caller may hold a queue's lock.
func (e *Engine) settle(lsn uint64, f outcome.Fate) {
	e.changeLedger(func() { e.ledger.Settle(outcome.Copy{Position: lsn}, f) })
}

// The methods below take the lock of the queue, but only if tracked messages are in flight.

// Ack implements store.Session.
func (q *queue) Ack(lsns ...uint64) {
	for _, lsn := range lsns {
		q.Settle(lsn, outcome.Answer(packet.Success))
	}
}

// Settle implements store.Session.
func (q *queue) Settle(lsn uint64, f outcome.Fate) {
	if q.taken.Load() == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.forgetTaken(lsn) {
		q.e.settle(lsn, f)
	}
}

// RecordPublish implements store.Session.
func (q *queue) RecordPublish(lsn uint64, id uint16, _ store.Completer, _ uint64) bool {
	if q.taken.Load() == nil {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.takenMessages()
	if _, isTracked := taken[lsn]; isTracked {
		taken[lsn] = id
	}
	return true
}

// RecordPubrec implements store.Session.
func (q *queue) RecordPubrec(id uint16, f outcome.Fate, _ store.Completer, _ uint64) bool {
	if q.taken.Load() == nil {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for lsn, recorded := range q.takenMessages() {
		if recorded == id {
			q.forgetTaken(lsn)
			q.e.settle(lsn, f)
			break
		}
	}
	return true
}
