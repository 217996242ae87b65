package outcome

import "slices"

// One client that never collects its messages must not fill the ledger. Once waiting rows take three quarters of it, a
// client with more than its share still gets its messages, but their rows close at once as Untracked.

// clientShares is the number of shares in a ledger.
const clientShares = 16

// isTight reports whether shares apply. The caller holds mu.
func (l *Ledger) isTight(limit int64) bool { return l.pinned > limit-limit/4 }

func exceedsShare(rows int32, limit int64) bool {
	return int64(rows)*(headCost+rowCost) > limit/clientShares
}

// countWaiting adds n to the rows that wait for a client. The caller holds mu.
func (l *Ledger) countWaiting(r *row, n int32) {
	r.of.counts[Waiting] += n
	l.waiting[r.client] += n
	if l.waiting[r.client] == 0 {
		delete(l.waiting, r.client)
	}
}

// LimitShare closes the row of a client if the client has used up its share of a ledger of the given size. Call it
// between Begin and Add.
func (l *Ledger) LimitShare(id ID, client string, limit int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isTight(limit) || !exceedsShare(l.waiting[client], limit) {
		return
	}
	if r := l.openRow(l.find(id), client, false); r != nil {
		l.record(r, Drop(Untracked, true))
	}
}

// Crowding returns the sorted IDs of the clients whose messages are not tracked now.
func (l *Ledger) Crowding(limit int64) (clients []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isTight(limit) {
		return nil
	}
	for client, rows := range l.waiting {
		if exceedsShare(rows, limit) {
			clients = append(clients, client)
		}
	}
	slices.Sort(clients)
	return clients
}

// CountUntracked counts the rows of the selected messages that have closed as Untracked.
func (l *Ledger) CountUntracked(s Selection) (n int) {
	l.each(s, func(m *message) bool {
		for i := 0; i < len(m.rows) && m.counts[Dropped] > 0; i++ {
			if m.rows[i].fate.isUntracked() {
				n++
			}
		}
		return true
	})
	return n
}

func (f Fate) isUntracked() bool { return f.State == Dropped && f.Reason == Untracked }
