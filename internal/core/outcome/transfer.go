package outcome

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// A ledger moves to another store without its copies, because that store numbers sessions and messages anew. Import
// holds each waiting row open, queueing the message gives the row its new copies, and EndImport ends the hold.

// Entry is a tracked message with some or all of its rows.
type Entry struct {
	Head
	Pruned     Counts // the rows that are gone
	LastPruned int64  // when the latest of them was closed, in Unix milliseconds
	Rows       []Row
}

// Row is a recipient of an Entry.
type Row struct {
	Client string
	// Fate is the outcome of a closed row. A waiting row has only what a later drop must take into account: the state
	// Sent if another copy was sent with QoS 0, or Uncertain.
	Fate      Fate
	Closed    int64 // in Unix milliseconds; 0 while the row waits
	Published bool
}

// Waits reports whether the row has no outcome yet.
func (r Row) Waits() bool { return r.Closed == 0 }

// ParseReason returns the reason with the given name.
func ParseReason(name string) (r Reason, ok bool) {
	for i := math.MaxUint8; i >= 0; i-- { // downwards, because numbers that are not in use have the name of Unknown
		if Reason(i).String() == name {
			return Reason(i), true
		}
	}
	return 0, false
}

// Export yields all messages, the oldest first, with their rows ordered by client.
func (l *Ledger) Export(yield func(Entry) bool) {
	l.mu.Lock()
	all := slices.Clone(l.messages)
	l.mu.Unlock()
	for _, m := range all {
		if !yield(l.export(m)) {
			return
		}
	}
}

func (l *Ledger) export(m *message) Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := Entry{Head: m.Head, LastPruned: m.lastPruned}
	e.Pruned.add(m.pruned)
	for _, r := range m.rows {
		e.Rows = append(e.Rows, r.export())
	}
	slices.SortFunc(e.Rows, func(a, b Row) int { return cmp.Compare(a.Client, b.Client) })
	return e
}

func (r *row) export() Row {
	switch {
	case r.stage != open:
		return Row{Client: r.client, Fate: r.fate, Closed: r.closed, Published: r.stage == published}
	case r.fate.State == Sent:
		return Row{Client: r.client, Fate: r.fate}
	}
	possiblySent := r.fate.Uncertain || slices.ContainsFunc(r.copies, Copy.IsDirect) // direct deliveries do not move
	return Row{Client: r.client, Fate: Fate{Uncertain: possiblySent}}
}

// Import adds a message and its rows. It leaves alone what the ledger has already, so it can be repeated. The closed
// rows are visible at once.
func (l *Ledger) Import(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.find(e.ID)
	switch {
	case m == nil && len(e.Rows) == 0 && e.Pruned == Counts{}: // nothing would ever prune it
		return
	case m == nil:
		m = l.insertMessage(e.Head)
		m.lastPruned = e.LastPruned
		m.pruned = e.Pruned.byState()
		m.counts = m.pruned
		m.confirmed = true
		l.touchMessage(m)
	case m.isSpent():
		l.spent = slices.DeleteFunc(l.spent, func(x *message) bool { return x == m })
		l.spentSize -= m.cost()
	}
	for _, r := range e.Rows {
		if l.rows[rowKey{m, r.Client}] == nil {
			l.importRow(m, r)
		}
	}
	l.noteSpent(m)
}

func (l *Ledger) importRow(m *message, from Row) {
	r := l.insertRow(m, from.Client)
	r.fate = from.Fate
	r.closed = from.Closed
	l.touchRow(r)
	if from.Waits() {
		l.addCopy(r, Copy{})
		return
	}
	l.show(r)
	if from.Published {
		l.markPublished(r)
	} else {
		l.unpublished = append(l.unpublished, r)
	}
}

// Rejoin is like Add, but creates no row. It is for a message that is queued before its closed rows are imported.
func (l *Ledger) Rejoin(id ID, client string, c Copy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.rows[rowKey{l.find(id), client}]; r != nil && r.stage == open && !r.fate.isAnswer() {
		l.addCopy(r, c)
	}
}

// EndImport ends the hold on an imported row. If the message has not been queued for the client, the row gets the fate
// missing. That may be zero if the caller knows that the message was queued.
func (l *Ledger) EndImport(k Key, missing Fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.rows[rowKey{l.find(k.ID), k.Client}]
	if r == nil || !slices.Contains(r.copies, Copy{}) {
		return
	}
	l.removeCopy(r, Copy{})
	l.decided = append(l.decided, r)
	if len(r.copies) == 0 && r.fate.State == Waiting && missing.State != Waiting {
		l.record(r, missing)
	}
}

// Append appends the encoding of an entry.
func (e *Entry) Append(b []byte) []byte {
	b = e.Head.Append(append(b, e.ID[:]...))
	b = binary.AppendUvarint(b, uint64(e.LastPruned))
	for _, n := range e.Pruned.byState() {
		b = binary.AppendUvarint(b, uint64(n))
	}
	for _, r := range e.Rows {
		b = r.Fate.Append(appendText(b, r.Client))
		b = appendFlag(binary.AppendUvarint(b, uint64(r.Closed)), r.Published)
	}
	return b
}

// ParseEntry decodes what Entry.Append has written.
func ParseEntry(b []byte) (Entry, error) {
	if len(b) < len(ID{}) {
		return Entry{}, ErrDamaged
	}
	from := reader{b: b[len(ID{}):]}
	e := Entry{Head: from.head(ID(b)), LastPruned: int64(from.number())}
	var pruned [states]int32
	for i := range pruned {
		pruned[i] = int32(from.number())
	}
	e.Pruned.add(pruned)
	for len(from.b) > 0 {
		e.Rows = append(e.Rows, Row{Client: from.text(), Fate: from.fate(), Closed: int64(from.number()), Published: from.byte() != 0})
	}
	return e, from.end()
}

func (c Counts) byState() [states]int32 {
	return [states]int32{
		Waiting: int32(c.Waiting), Acknowledged: int32(c.Acknowledged), Rejected: int32(c.Rejected), Sent: int32(c.Sent),
		Dropped: int32(c.Dropped), Unmatched: int32(c.Unmatched),
	}
}
