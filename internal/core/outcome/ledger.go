package outcome

import (
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// Ledger has a head for each tracked message, and a row for each of its recipients. A row lists the copies of the
// message that are queued or in flight for that recipient. It closes with the first answer, or when its last copy is
// gone.
//
// A store uses the ledger in four steps:
//
//  1. Begin, Add, Miss, Settle and Move record what happens to messages.
//  2. Close ends a series of such changes, and closes the rows that are decided.
//  3. Save passes the changed records to the store, which commits them together with the changes of its queues.
//  4. Confirm reports that commit. Only then do queries and Unpublished show the new messages and closed rows.
//
// The records depend only on the calls, and not on the order of calls for different recipients, so the nodes of a
// cluster keep equal ledgers. The store serializes all changes. Queries may run at any time.
type Ledger struct {
	o Options

	mu        sync.Mutex
	messages  []*message // by ID
	rows      map[rowKey]*row
	stored    map[Copy]*row
	direct    map[uint64]map[*row]struct{} // by Copy.Session, unless that is 0
	size      int64                        // see Usage
	pinned    int64
	waiting   map[string]int32      // the number of rows, by client
	pinnedOn  map[topicKey]*message // the first of a list
	replacing map[string]*message   // by topic; see TakeLatest
	begins    uint64

	// These lists follow the steps above.
	begun, unconfirmedMessages []*message
	decided, unconfirmedRows   []*row
	changedMessages            []*message
	changedRows                []*row

	// These lists have the oldest first. An element that has moved on is skipped, and leaves when it is at the front.
	unpublished, published []*row
	spent                  []*message // they have no rows left
	spentSize              int64
}

// Options configure a Ledger. Its functions must not call the ledger.
type Options struct {
	// IsRecipient reports whether a client gets rows.
	IsRecipient func(clientID string) bool
	// RetainedID returns the ID of the retained message on a topic, or zero.
	RetainedID func(topic string) ID
	// SkipsSleepers means that the store itself decides whether an offline client gets a row for a retained message.
	// Otherwise the ledger removes such a row, because the client is a later subscriber.
	SkipsSleepers bool
	// Volatile means that Save is never called.
	Volatile bool
}

// Copy is one delivery of a message to a session. The store chooses the numbers.
type Copy struct {
	// Session is a number that no other session has. For a direct delivery, it is needed only for SettleSession.
	Session uint64
	// Position identifies the message in the session's queue. It is 0 for a direct delivery, which bypasses the store.
	Position uint64
}

// IsDirect reports whether the delivery bypasses the store.
func (c Copy) IsDirect() bool { return c.Position == 0 }

type message struct {
	Head
	rows           []*row
	counts         [states]int32 // as queries see them, including the pruned rows
	pruned         [states]int32
	previous, next *message // in Ledger.pinnedOn
	number         uint64   // in the order of Begin; 0 if it was loaded
	lastPruned     int64    // when the latest pruned row was closed
	pins           int32    // rows that are not published yet
	rowsFollow     bool     // see Begin
	confirmed      bool
	changed        bool
	gone           bool
}

type row struct {
	of      *message
	client  string
	copies  []Copy
	closed  int64 // in Unix milliseconds
	index   int32 // in of.rows
	fate    Fate  // while the row is open, that of the copies that are gone
	stage   stage
	changed bool
}

type rowKey struct {
	of     *message
	client string
}

// stage says how far a row has got.
type stage uint8

const (
	open        stage = iota
	unconfirmed       // it is closed, but a crash would open it again
	unpublished
	published
	gone
)

// New returns an empty ledger.
func New(o Options) *Ledger {
	return &Ledger{
		o: o, rows: map[rowKey]*row{}, stored: map[Copy]*row{}, direct: map[uint64]map[*row]struct{}{},
		waiting: map[string]int32{}, pinnedOn: map[topicKey]*message{}, replacing: map[string]*message{},
	}
}

// Begin adds a message. It is unmatched unless it gets a row before Close, or the caller promises rows for later.
func (l *Ledger) Begin(h Head, rowsFollow bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.find(h.ID) != nil {
		return
	}
	m := l.insertMessage(h)
	m.rowsFollow = rowsFollow
	l.begins++
	m.number = l.begins
	if h.Latest {
		l.markEarlier(m)
	}
	l.begun = append(l.begun, m)
	l.touchMessage(m)
}

// Add records a copy of a message for a client, and reports whether a row now waits for that copy. None does if the
// client is no recipient or already has its outcome. A retained message gets no further rows once it has lost some to
// Prune, because one of those may have been this client's.
func (l *Ledger) Add(id ID, client string, c Copy) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.openRow(l.find(id), client, false)
	if r != nil {
		l.addCopy(r, c)
	}
	return r != nil
}

// Miss records the fate of a copy that was never added, for example because a full queue did not take it. An empty
// client stands for a shared subscription without a member.
func (l *Ledger) Miss(id ID, client string, f Fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.openRow(l.find(id), client, false); r != nil {
		l.record(r, f)
	}
}

// Settle records the fate of a stored copy, and reports whether a row was waiting for that copy.
func (l *Ledger) Settle(c Copy, f Fate) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.stored[c]
	if r != nil {
		l.removeCopy(r, c)
		l.record(r, f)
	}
	return r != nil
}

// SettleDirect is like Settle for a direct delivery.
func (l *Ledger) SettleDirect(id ID, client string, f Fate) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.takeDirect(id, client)
	if r != nil {
		l.record(r, f)
	}
	return r != nil
}

// Release removes a direct copy that has only kept a row open until the real copies were added.
func (l *Ledger) Release(id ID, client string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.takeDirect(id, client); r != nil {
		l.decided = append(l.decided, r)
	}
}

// SettleSession records one fate for all direct deliveries to a session.
func (l *Ledger) SettleSession(session uint64, f Fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r := range l.direct[session] {
		for slices.Contains(r.copies, Copy{Session: session}) {
			l.removeCopy(r, Copy{Session: session})
		}
		l.record(r, f)
	}
}

// Holder is a client with one of its copies.
type Holder struct {
	Client string
	Copy   Copy
}

// Move passes a copy on to another member of a shared subscription. The first member keeps no row, unless it had
// further copies. If from.Copy is not in the ledger, Move takes a direct copy of from.Client instead. possiblySent says
// that the first member may have got the message. The result is as for Add.
func (l *Ledger) Move(id ID, from, to Holder, possiblySent bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	source := l.stored[from.Copy]
	if source != nil {
		l.removeCopy(source, from.Copy)
	} else {
		source = l.takeDirect(id, from.Client)
	}
	if source != nil {
		possiblySent = possiblySent || source.fate.Uncertain
		if possiblySent {
			source.notePossiblySent()
		}
		l.decided = append(l.decided, source)
	}
	r := l.openRow(l.find(id), to.Client, source != nil)
	if r == nil {
		return false
	}
	l.addCopy(r, to.Copy)
	if possiblySent {
		r.notePossiblySent()
	}
	return true
}

// notePossiblySent makes the outcome uncertain, should the row close as dropped.
func (r *row) notePossiblySent() {
	if r.fate.State != Sent {
		r.fate.Uncertain = true
	}
}

// Close closes the rows that are decided. now is in Unix milliseconds.
func (l *Ledger) Close(now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.decided {
		switch {
		case r.stage != open || len(r.copies) > 0:
		case r.fate.State == Waiting, l.isSleeper(r): // its only copy has moved, or it may still get one
			l.countWaiting(r, -1)
			l.removeRow(r)
			l.noteSpent(r.of)
			l.begun = append(l.begun, r.of)
		default:
			l.closeRow(r, now)
		}
	}
	for _, m := range l.begun {
		if !m.confirmed {
			l.unconfirmedMessages = append(l.unconfirmedMessages, m)
		}
		if len(m.rows) == 0 && m.isComplete() && !m.rowsFollow {
			r := l.insertRow(m, "")
			r.fate = Fate{State: Unmatched, Retained: l.isRetained(m)}
			l.closeRow(r, now)
		}
		m.rowsFollow = false
	}
	l.decided = nil
	l.begun = nil
}

// Confirm reports that everything before the last call of Close is durable. The result says whether that has left new
// outcomes to publish, or messages to replace.
func (l *Ledger) Confirm() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.unconfirmedMessages {
		m.confirmed = true
	}
	l.unconfirmedMessages = nil
	rows := l.unconfirmedRows
	l.unconfirmedRows = nil
	for _, r := range rows {
		l.show(r)
		l.unpublished = append(l.unpublished, r)
	}
	return len(rows)+len(l.replacing) > 0
}

// The methods below need mu.

// show makes the outcome of a closed row visible.
func (l *Ledger) show(r *row) {
	r.stage = unpublished
	l.countWaiting(r, -1)
	r.of.counts[r.fate.State]++
}

func (l *Ledger) closeRow(r *row, now int64) {
	if r.fate.State == Dropped && r.fate.Reason != Reason(event.DropExpired) && l.isRetained(r.of) {
		r.fate.Uncertain = true
	}
	if r.fate.State == Dropped && r.fate.Reason == Reason(event.DropWithdrawn) && r.of.Replaced {
		r.fate.Reason = Replaced
	}
	r.stage = unconfirmed
	r.closed = max(now, r.of.Published) // another node's clock may be ahead
	l.unconfirmedRows = append(l.unconfirmedRows, r)
	l.touchRow(r)
}

// isSleeper reports whether the client of a row was offline, and gets the retained message when it subscribes again.
func (l *Ledger) isSleeper(r *row) bool {
	return r.fate == Drop(Offline, false) && l.isRetained(r.of) && !l.o.SkipsSleepers
}

func (l *Ledger) isRetained(m *message) bool { return m.Retain && l.o.RetainedID(m.Topic) == m.ID }

// isComplete reports whether none of the message's rows has been pruned.
func (m *message) isComplete() bool { return m.pruned == [states]int32{} }

// search returns the index that a message has in l.messages, or would have.
func (l *Ledger) search(id ID) (i int, found bool) {
	return slices.BinarySearchFunc(l.messages, id, func(m *message, id ID) int { return m.ID.Compare(id) })
}

// find returns a message, or nil.
func (l *Ledger) find(id ID) *message {
	if i, found := l.search(id); found {
		return l.messages[i]
	}
	return nil
}

func (l *Ledger) insertMessage(h Head) *message {
	m := &message{Head: h}
	i, _ := l.search(h.ID)
	l.messages = slices.Insert(l.messages, i, m)
	l.size += h.cost()
	return m
}

// openRow returns the row of a client, and creates it if necessary. It returns nil if m is nil, if the client is no
// recipient, or if its row is decided for good. A message that has lost rows to Prune gets a new one only for a move.
func (l *Ledger) openRow(m *message, client string, isMove bool) *row {
	if m == nil || !l.o.IsRecipient(client) {
		return nil
	}
	r := l.rows[rowKey{m, client}]
	switch {
	case r == nil && (isMove || m.isComplete()):
		return l.insertRow(m, client)
	case r == nil || r.stage != open || r.fate.isAnswer() || r.fate.isUntracked():
		return nil
	}
	return r
}

// insertRow adds an open row without copies.
func (l *Ledger) insertRow(m *message, client string) *row {
	r := &row{of: m, client: client, index: int32(len(m.rows))}
	m.rows = append(m.rows, r)
	l.countWaiting(r, +1)
	l.rows[rowKey{m, client}] = r
	l.size += r.cost()
	l.pin(r, +1)
	return r
}

// removeRow deletes a row that has no copies. It leaves the counts alone.
func (l *Ledger) removeRow(r *row) {
	m := r.of
	last := m.rows[len(m.rows)-1]
	last.index = r.index
	m.rows[r.index] = last
	m.rows[len(m.rows)-1] = nil
	m.rows = m.rows[:len(m.rows)-1]
	if len(m.rows) < cap(m.rows)/4 {
		m.rows = slices.Clone(m.rows)
	}
	delete(l.rows, rowKey{m, r.client})
	l.size -= r.cost()
	if r.stage != published {
		l.pin(r, -1)
	}
	r.stage = gone
	l.touchRow(r)
}

// record adds the fate of one copy to an open row.
func (l *Ledger) record(r *row, f Fate) {
	r.fate = r.fate.and(f)
	for f.isAnswer() && len(r.copies) > 0 {
		l.removeCopy(r, r.copies[0])
	}
	l.decided = append(l.decided, r)
	l.touchRow(r)
}

func (l *Ledger) addCopy(r *row, c Copy) {
	r.copies = append(r.copies, c)
	switch {
	case !c.IsDirect():
		l.stored[c] = r
	case c.Session != 0 && l.direct[c.Session] == nil:
		l.direct[c.Session] = map[*row]struct{}{r: {}}
	case c.Session != 0:
		l.direct[c.Session][r] = struct{}{}
	}
	l.touchRow(r)
}

// removeCopy removes one copy, which the row must have.
func (l *Ledger) removeCopy(r *row, c Copy) {
	i := slices.Index(r.copies, c)
	r.copies = slices.Delete(r.copies, i, i+1)
	if len(r.copies) == 0 {
		r.copies = nil
	}
	l.touchRow(r)
	if slices.Contains(r.copies, c) {
		return
	}
	if !c.IsDirect() {
		delete(l.stored, c)
		return
	}
	delete(l.direct[c.Session], r)
	if len(l.direct[c.Session]) == 0 {
		delete(l.direct, c.Session)
	}
}

// takeDirect removes one direct copy of a client, and returns its row. It returns nil if there is no such copy.
func (l *Ledger) takeDirect(id ID, client string) *row {
	r := l.rows[rowKey{l.find(id), client}]
	if r == nil {
		return nil
	}
	i := slices.IndexFunc(r.copies, Copy.IsDirect)
	if i < 0 {
		return nil
	}
	l.removeCopy(r, r.copies[i])
	return r
}
