package disk

import (
	"context"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// checkedLedger is what a check needs to compare the rows of tracked messages with the queues.
type checkedLedger struct {
	complete map[outcome.ID]bool          // the messages that have lost no row to pruning
	waits    map[outcome.Key]bool         // for each row, whether it is open
	awaited  map[outcome.Copy]outcome.Key // the stored copies of rows that have not been found in a queue yet
}

// loadLedger reads the records of the ledger.
func (c *checker) loadLedger(ctx context.Context) {
	l := outcome.New(outcome.Options{Volatile: true})
	c.unreadable(ctx, c.each(ctx, ledgerPrefix, func(key, val []byte) error { return l.Load(key[1:], val) }, c.bad))
	c.ledger = checkedLedger{map[outcome.ID]bool{}, map[outcome.Key]bool{}, map[outcome.Copy]outcome.Key{}}
	for e := range l.Export {
		c.sum.Tracked++
		c.sum.Outcomes += len(e.Rows)
		c.ledger.complete[e.ID] = e.Pruned == outcome.Counts{}
		for _, r := range e.Rows {
			c.ledger.waits[outcome.Key{ID: e.ID, Client: r.Client}] = r.Waits()
		}
		for _, r := range l.OpenRows(e.ID) {
			for _, x := range r.Copies {
				if !x.IsDirect() {
					c.ledger.awaited[x] = r.Key
				}
			}
		}
	}
}

// waiter is a session that has not finished a message.
type waiter struct {
	sid      uint64
	answered bool // its PUBREC has come
}

// findRows checks that a queued message has a row for each of its sessions, if it is tracked.
func (c *checker) findRows(m *packet.Publish, lsn uint64, waiters []waiter) {
	id := store.TrackedID(m)
	for _, w := range waiters {
		row := outcome.Key{ID: id, Client: c.sessions[w.sid].id}
		queued := outcome.Copy{Session: w.sid, Position: lsn}
		if c.ledger.awaited[queued] == row {
			delete(c.ledger.awaited, queued)
			continue
		}
		waits, exists := c.ledger.waits[row]
		hasOutcome := w.answered || (exists && !waits)
		isRecipient := !ownclient.Is(row.Client) && row.Client != store.LeafID
		if c.ledger.complete[id] && isRecipient && !hasOutcome {
			c.fault(Fault{Of: describeRow(row), What: fmt.Sprintf("it is queued as message %d, but no outcome waits for it", lsn)})
		}
	}
}

// strayRows reports the rows that wait for a message that is not queued. The messages of an ended session may still
// have been on their way to other members of a shared subscription. The next start closes those rows.
func (c *checker) strayRows() {
	for x, row := range c.ledger.awaited {
		if c.sessions[x.Session] == nil && x.Session <= c.sid {
			c.sum.Leftovers++
		} else {
			c.fault(Fault{Of: describeRow(row), What: fmt.Sprintf("it waits for message %d, which is not in the queue", x.Position)})
		}
	}
}

func describeRow(k outcome.Key) string {
	return fmt.Sprintf("tracked message %s for client %q", k.ID, k.Client)
}

// describeLedgerKey describes a record of the ledger. key must be longer than an ID, and has no prefix.
func describeLedgerKey(key []byte) string {
	id := outcome.ID(key)
	if client := key[len(id)+1:]; len(client) > 0 {
		return describeRow(outcome.Key{ID: id, Client: string(client)})
	}
	return fmt.Sprintf("tracked message %s", id)
}
