package outcome

import (
	"cmp"
	"slices"
	"time"
)

// A closed row is published, stays for queries, and is finally pruned. One broker chooses the rows for each step, and
// names them in a call of its store, so the ledgers of a cluster need not have their rows in the same order.

// Limits bound a ledger. A field that is 0 has its default.
type Limits struct {
	Keep    time.Duration // how long a closed row stays
	MaxSize int64         // see Usage
}

// The defaults of Limits.
const (
	DefaultKeep    = 7 * 24 * time.Hour
	DefaultMaxSize = 64 << 20
)

// WithDefaults returns the limits with a default for each field that is 0.
func (l Limits) WithDefaults() Limits {
	return Limits{Keep: cmp.Or(l.Keep, DefaultKeep), MaxSize: cmp.Or(l.MaxSize, DefaultMaxSize)}
}

// The memory of a head and of a row, apart from their texts. They decide which messages a cluster refuses, so a change
// needs a new cluster format.
const (
	headCost = 224
	rowCost  = 240
)

func (h *Head) cost() int64 {
	return int64(headCost + len(h.Topic) + len(h.Sender) + len(h.Correlation))
}

func (r *row) cost() int64 { return RowCost(r.client) }

// RowCost returns the bytes that the row of a client adds to a ledger.
func RowCost(client string) int64 { return int64(rowCost + len(client)) }

// pin counts a row that cannot be pruned if sign is 1, and stops counting it if sign is -1. The caller holds mu.
func (l *Ledger) pin(r *row, sign int32) {
	m := r.of
	wasPinned := m.pins > 0
	m.pins += sign
	l.pinned += int64(sign) * r.cost()
	if isPinned := m.pins > 0; isPinned != wasPinned {
		l.pinned += int64(sign) * m.cost()
		if isPinned {
			l.link(m)
		} else {
			l.unlink(m)
		}
	}
}

// Usage says how full a ledger is.
type Usage struct {
	Messages, Rows int
	Bytes          int64 // of memory, estimated
	Pinned         int64 // the part of Bytes that cannot be pruned, because its rows wait or are not published yet
}

// Usage returns how full the ledger is.
func (l *Ledger) Usage() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Usage{Messages: len(l.messages), Rows: len(l.rows), Bytes: l.size, Pinned: l.pinned}
}

// Cost returns the bytes that a message adds to a ledger. names is the total length of its recipients' client IDs.
func Cost(h *Head, recipients, names int) int64 {
	return h.cost() + int64(max(recipients, 1))*rowCost + int64(names)
}

// Fits reports whether pruning can make room for cost further bytes within limit.
func (l *Ledger) Fits(cost, limit int64) bool { return l.Usage().Pinned+cost <= limit }

// The most that one step publishes or prunes.
const (
	rowsAtOnce  = 1024
	bytesAtOnce = 256 << 10
)

// Unpublished returns the oldest outcomes that have not been published, with their keys.
func (l *Ledger) Unpublished() (keys []Key, outcomes []Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	bytes := int64(0)
	for _, r := range l.unpublished {
		if bytes >= bytesAtOnce {
			break
		}
		if r.stage == unpublished {
			keys = append(keys, r.key())
			outcomes = append(outcomes, r.outcome())
			bytes += r.of.cost() + int64(len(r.client))
		}
	}
	return keys, outcomes
}

// MarkPublished records that outcomes have been published.
func (l *Ledger) MarkPublished(keys []Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range keys {
		r := l.rows[rowKey{l.find(k.ID), k.Client}]
		if r != nil && r.stage == unpublished {
			l.markPublished(r)
			l.touchRow(r)
		}
	}
	l.unpublished = trimFront(l.unpublished, func(r *row) bool { return r.stage != unpublished })
}

func (l *Ledger) markPublished(r *row) {
	r.stage = published
	l.pin(r, -1)
	l.published = append(l.published, r)
}

// Garbage names what to prune.
type Garbage struct {
	Rows     []Key
	Messages []ID // they have no rows left
}

// IsEmpty reports whether there is nothing to prune.
func (g Garbage) IsEmpty() bool { return len(g.Rows)+len(g.Messages) == 0 }

// Garbage returns the next part of what has to go, so that the ledger has no published row that was closed before the
// given time, and takes at most limit bytes. Heads outlast their rows, because they still have the counts, but may take
// only a quarter of the limit.
func (l *Ledger) Garbage(before, limit int64) (g Garbage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	excess := l.size - limit
	spentExcess := l.spentSize - limit/4
	if len(l.published) == 0 {
		spentExcess = max(spentExcess, excess)
	}
	for _, m := range l.spent {
		if len(g.Messages) == rowsAtOnce || (m.lastPruned >= before && spentExcess <= 0) {
			break
		}
		if !m.gone {
			g.Messages = append(g.Messages, m.ID)
			spentExcess -= m.cost()
			excess -= m.cost()
		}
	}
	names := 0
	for _, r := range l.published {
		if len(g.Rows) == rowsAtOnce || names >= bytesAtOnce || (r.closed >= before && excess <= 0) {
			break
		}
		if r.stage == published {
			g.Rows = append(g.Rows, r.key())
			excess -= r.cost()
			names += len(r.client)
		}
	}
	return g
}

// Prune deletes published rows, and heads without rows.
func (l *Ledger) Prune(g Garbage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range g.Rows {
		if r := l.rows[rowKey{l.find(k.ID), k.Client}]; r != nil && r.stage == published {
			l.pruneRow(r)
		}
	}
	for _, id := range g.Messages {
		if m := l.find(id); m != nil && m.isSpent() && !m.gone {
			m.gone = true
			l.size -= m.cost()
			l.spentSize -= m.cost()
			l.touchMessage(m)
		}
	}
	l.published = trimFront(l.published, func(r *row) bool { return r.stage == gone })
	if len(g.Messages) > 0 {
		isGone := func(m *message) bool { return m.gone }
		l.messages = slices.DeleteFunc(l.messages, isGone)
		l.spent = trimFront(l.spent, isGone)
	}
}

func (l *Ledger) pruneRow(r *row) {
	m := r.of
	m.pruned[r.fate.State]++
	m.lastPruned = max(m.lastPruned, r.closed)
	l.removeRow(r)
	l.touchMessage(m)
	l.noteSpent(m)
}

// isSpent reports whether all rows of the message have been pruned.
func (m *message) isSpent() bool { return len(m.rows) == 0 && !m.isComplete() }

// noteSpent adds a message to l.spent if it has just lost its last row.
func (l *Ledger) noteSpent(m *message) {
	if m.isSpent() {
		l.spent = append(l.spent, m)
		l.spentSize += m.cost()
	}
}

// trimFront removes elements from the front of a list as long as isDone returns true.
func trimFront[T any](list []*T, isDone func(*T) bool) []*T {
	for len(list) > 0 && isDone(list[0]) {
		list[0] = nil
		list = list[1:]
	}
	if len(list) == 0 {
		return nil
	}
	return list
}
