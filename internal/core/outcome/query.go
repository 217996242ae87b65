package outcome

import (
	"slices"

	"github.com/myelin-mqtt/myelin/topic"
)

// messagesAtOnce is how many messages a search visits each time it takes the lock, which the store needs too.
const messagesAtOnce = 1024

// Selection chooses tracked messages. The zero value chooses all.
type Selection struct {
	ID     ID     // zero: any
	Filter string // a topic filter; empty: any topic
	// Topics has the only topics that may be selected, unless it is nil.
	Topics map[string]bool
	// SparesRetained makes a withdrawal keep the retained copies.
	SparesRetained bool
}

// HasTopic reports whether the selection allows a topic.
func (s *Selection) HasTopic(name string) bool {
	return (s.Filter == "" || topic.Match(s.Filter, name)) && (s.Topics == nil || s.Topics[name])
}

// Counts says how many recipients are in each state.
type Counts struct {
	Waiting      int `json:"waiting" doc:"The message is queued or in flight."`
	Acknowledged int `json:"acknowledged" doc:"The client has acknowledged it. That does not prove that it has executed a command."`
	Rejected     int `json:"rejected" doc:"The client has answered with an error code."`
	Sent         int `json:"sent" doc:"It was sent with QoS 0, which has no acknowledgement."`
	Dropped      int `json:"dropped" doc:"It has expired, was withdrawn, or was dropped for another reason."`
	Unmatched    int `json:"unmatched" doc:"It had no recipient."`
}

func (c *Counts) add(n [states]int32) {
	c.Waiting += int(n[Waiting])
	c.Acknowledged += int(n[Acknowledged])
	c.Rejected += int(n[Rejected])
	c.Sent += int(n[Sent])
	c.Dropped += int(n[Dropped])
	c.Unmatched += int(n[Unmatched])
}

// Query asks for rows, the newest message first.
type Query struct {
	Selection
	Client string  // empty: any
	States []State // of the listed rows; empty: any. It does not affect the counts.
	After  Key     // the Next of the previous page, or zero
	Limit  int     // of the listed rows; 0 asks only for the counts
}

// Page answers a Query.
type Page struct {
	Messages int // how many are selected
	Counts   Counts
	Items    []Outcome
	Next     Key // zero on the last page
	// Incomplete means that rows may be missing from the list, because they have been pruned.
	Incomplete bool
}

// Query lists and counts rows.
func (l *Ledger) Query(q Query) (p Page) {
	var last Key
	l.each(q.Selection, func(m *message) bool {
		p.Messages++
		p.Incomplete = p.Incomplete || !m.isComplete()
		rows := m.rows
		if q.Client == "" {
			p.Counts.add(m.counts)
		} else if r := l.rows[rowKey{m, q.Client}]; r != nil {
			var n [states]int32
			n[r.visibleFate().State] = 1
			p.Counts.add(n)
			rows = []*row{r}
		} else {
			return true
		}
		if q.Limit == 0 || p.Next != (Key{}) || !q.mayList(m) {
			return true
		}
		for _, r := range q.first(rows, q.Limit+1-len(p.Items)) {
			if len(p.Items) == q.Limit {
				p.Next = last
				break
			}
			p.Items = append(p.Items, r.outcome())
			last = r.key()
		}
		return true
	})
	if q.ID == (ID{}) && l.hasSpent() { // whole messages may be gone as well
		p.Incomplete = true
	}
	return p
}

func (l *Ledger) hasSpent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.spent) > 0
}

// mayList reports whether the page can have rows of a message.
func (q *Query) mayList(m *message) bool {
	isOnEarlierPage := q.After != Key{} && m.ID.Compare(q.After.ID) > 0
	hasState := func(s State) bool { return m.counts[s] > 0 }
	return !isOnEarlierPage && (len(q.States) == 0 || slices.ContainsFunc(q.States, hasState))
}

// first returns the first n rows that the query lists, in order.
func (q *Query) first(rows []*row, n int) (first []*row) {
	byClient := func(a, b *row) int { return a.key().compare(b.key()) }
	var bound *row // n rows before this one have been found
	for _, r := range rows {
		switch {
		case len(q.States) > 0 && !slices.Contains(q.States, r.visibleFate().State):
		case r.of.ID == q.After.ID && r.client <= q.After.Client:
		case bound != nil && r.client > bound.client:
		default:
			first = append(first, r)
		}
		if len(first) == 2*n {
			slices.SortFunc(first, byClient)
			first = first[:n]
			bound = first[n-1]
		}
	}
	slices.SortFunc(first, byClient)
	return first[:min(n, len(first))]
}

// Summary is a tracked message with the counts of its recipients.
type Summary struct {
	Head
	Counts Counts
}

// Summaries returns up to limit messages, the newest first. Unless before is zero, they are older than that message.
func (l *Ledger) Summaries(s Selection, before ID, limit int) (all []Summary) {
	l.each(s, func(m *message) bool {
		if before == (ID{}) || m.ID.Compare(before) < 0 {
			summary := Summary{Head: m.Head}
			summary.Counts.add(m.counts)
			all = append(all, summary)
		}
		return len(all) < limit
	})
	return all
}

// Entered is a row with its message.
type Entered struct {
	Recipient
	Head   *Head // its ID, topic, time, sender and correlation data never change
	Closed int64 // in Unix milliseconds; meaningless while the row waits
}

// Outcome returns the row as users see it.
func (r Entered) Outcome() Outcome { return r.Head.outcome(r.Client, r.Fate, r.Closed) }

// Visit calls f for each row of the selected messages, the newest message first, and returns a page without items. The
// ledger is locked during each call.
func (l *Ledger) Visit(s Selection, f func(Entered)) (p Page) {
	l.each(s, func(m *message) bool {
		p.Messages++
		p.Counts.add(m.counts)
		p.Incomplete = p.Incomplete || !m.isComplete()
		for _, r := range m.rows {
			f(Entered{Recipient{r.client, r.visibleFate()}, &m.Head, r.closed})
		}
		return true
	})
	p.Incomplete = p.Incomplete || (s.ID == ID{} && l.hasSpent())
	return p
}

// TopicsOf returns the topics of the selected messages.
func (l *Ledger) TopicsOf(s Selection) map[string]bool {
	topics := map[string]bool{}
	l.each(s, func(m *message) bool {
		topics[m.Topic] = true
		return true
	})
	return topics
}

// Recipient is a row as queries see it.
type Recipient struct {
	Client string
	Fate
}

// Recipients returns the rows of a message in no order, and the counts of those that have been pruned.
func (l *Ledger) Recipients(id ID) (all []Recipient, pruned Counts) {
	l.each(Selection{ID: id}, func(m *message) bool {
		all = make([]Recipient, len(m.rows))
		for i, r := range m.rows {
			all[i] = Recipient{r.client, r.visibleFate()}
		}
		pruned.add(m.pruned)
		return false
	})
	return all, pruned
}

// Withdrawable returns the selected messages that wait for a recipient.
func (l *Ledger) Withdrawable(s Selection) (waiting []ID) {
	l.each(s, func(m *message) bool {
		if m.counts[Waiting] > 0 {
			waiting = append(waiting, m.ID)
		}
		return true
	})
	slices.Reverse(waiting)
	return waiting
}

// OpenRow is a row with the copies that it waits for.
type OpenRow struct {
	Key
	Copies []Copy
}

// OpenRows returns the rows of a message that wait for copies, in no particular order.
func (l *Ledger) OpenRows(id ID) (all []OpenRow) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.find(id)
	if m == nil {
		return nil
	}
	for _, r := range m.rows {
		if len(r.copies) > 0 {
			all = append(all, OpenRow{r.key(), slices.Clone(r.copies)})
		}
	}
	return all
}

// Knows reports whether the ledger has a message.
func (l *Ledger) Knows(id ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.find(id) != nil
}

// Has reports whether a row waits for a stored copy.
func (l *Ledger) Has(c Copy) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stored[c] != nil
}

// RulesOut reports whether the outcome of a client says that it has not got the message, and never will. A shared
// subscription must not hand the message on to that client.
func (l *Ledger) RulesOut(id ID, client string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.rows[rowKey{l.find(id), client}]
	return r != nil && len(r.copies) == 0 && r.fate.State == Dropped && !r.fate.Uncertain
}

// Withdrawal counts the rows that a withdrawal has found.
type Withdrawal struct {
	Count     int // the message was withdrawn
	Uncertain int // the part of Count that may have been sent before a crash
	Underway  int // the message was already on its way, and stays
	Retained  int // retained copies, which are not rows
	Untracked int // the message may still be queued, but the ledger does not know where
}

// Add adds the counts of another withdrawal.
func (w *Withdrawal) Add(other Withdrawal) {
	w.Count += other.Count
	w.Uncertain += other.Uncertain
	w.Underway += other.Underway
	w.Retained += other.Retained
	w.Untracked += other.Untracked
}

// CountRow counts a row according to its stored copies. withdrawn says whether a copy was still queued, and whether it
// may have been sent all the same. A row that has only direct copies is not counted.
func (w *Withdrawal) CountRow(r OpenRow, withdrawn func(Copy) (ok, possiblySent bool)) {
	stored := slices.DeleteFunc(slices.Clone(r.Copies), Copy.IsDirect)
	stays := false
	uncertain := false
	for _, c := range stored {
		ok, possiblySent := withdrawn(c)
		if !ok {
			stays = true
		}
		uncertain = uncertain || possiblySent
	}
	switch {
	case len(stored) == 0:
	case stays:
		w.Underway++
	case uncertain:
		w.Count++
		w.Uncertain++
	default:
		w.Count++
	}
}

// each calls f with the lock held for the selected messages, the newest first, until f returns false.
func (l *Ledger) each(s Selection, f func(*message) bool) {
	visit := func(m *message) bool {
		isSelected := m.confirmed && s.HasTopic(m.Topic)
		return !isSelected || f(m)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.ID != (ID{}) {
		if m := l.find(s.ID); m != nil {
			visit(m)
		}
		return
	}
	for i, visited := len(l.messages)-1, 1; i >= 0; i, visited = i-1, visited+1 {
		m := l.messages[i]
		if !visit(m) {
			return
		}
		if visited%messagesAtOnce == 0 {
			l.mu.Unlock() // the store may be waiting
			l.mu.Lock()
			i, _ = l.search(m.ID)
		}
	}
}

func (r *row) key() Key { return Key{r.of.ID, r.client} }

// visibleFate returns the fate that queries show. A row waits until its outcome is durable.
func (r *row) visibleFate() Fate {
	if r.stage < unpublished {
		return Fate{}
	}
	return r.fate
}

func (r *row) outcome() Outcome { return r.of.outcome(r.client, r.visibleFate(), r.closed) }
