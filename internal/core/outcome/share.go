package outcome

import (
	"encoding/binary"
	"iter"
	"time"
)

// Share is what became of one message for a set of clients, such as those of one device.
type Share struct {
	Head
	Counts Counts // of their rows
	// Only is the outcome if they have one row, and nil if they have several. If they have none, and the message has a
	// row without a recipient, that row stands in for theirs. If it has only the rows of others, it is unmatched
	// for them.
	Only *Outcome
}

// Time returns when the message was accepted.
func (id ID) Time() time.Time { return time.Unix(0, int64(binary.BigEndian.Uint64(id[:]))) }

// Shares yields the messages that are older than before and have a Share for the clients, the newest first. It stops at
// the time from. The loop body runs without the ledger's lock.
func (l *Ledger) Shares(clients map[string]bool, from time.Time, before ID) iter.Seq[Share] {
	return func(yield func(Share) bool) {
		for next := before; ; {
			s, ok := l.shareBefore(clients, next)
			if !ok || s.ID.Time().Before(from) || (s.Counts != Counts{} && !yield(s)) {
				return
			}
			next = s.ID
		}
	}
}

// shareBefore returns the share of the newest message before the given ID. It has no counts if that is unknown.
func (l *Ledger) shareBefore(clients map[string]bool, before ID) (s Share, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i, _ := l.search(before)
	if i == 0 {
		return s, false
	}
	m := l.messages[i-1]
	s.Head = m.Head
	if !m.confirmed {
		return s, true
	}
	rows := l.rowsFor(m, clients)
	var n [states]int32
	for _, r := range rows {
		n[r.visibleFate().State]++
	}
	s.Counts.add(n)
	if len(rows) == 1 {
		s.Only = new(rows[0].outcome())
	}
	if len(rows) == 0 && m.isComplete() {
		s.Counts.Unmatched = 1
		s.Only = new(m.outcome("", Fate{State: Unmatched}, m.Published))
	}
	return s, true
}

// rowsFor returns the rows of a Share. Either the rows or the clients can be many, so it walks through the fewer.
func (l *Ledger) rowsFor(m *message, clients map[string]bool) (rows []*row) {
	if len(m.rows) < len(clients) {
		for _, r := range m.rows {
			if clients[r.client] {
				rows = append(rows, r)
			}
		}
	} else {
		for client := range clients {
			if r := l.rows[rowKey{m, client}]; r != nil {
				rows = append(rows, r)
			}
		}
	}
	if len(rows) > 0 {
		return rows
	}
	if r := l.rows[rowKey{m, ""}]; r != nil {
		return []*row{r}
	}
	return nil
}
