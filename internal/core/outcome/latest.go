package outcome

import "slices"

// A message with Head.Latest replaces the earlier messages of its topic that still wait. The ledger only marks those.
// The broker then withdraws them, and their rows close as Replaced. A crash in between delivers both, in order.

// topicKey names a list of the messages that have pinned rows.
type topicKey struct {
	topic      string
	isReplaced bool
}

func (m *message) topicKey() topicKey { return topicKey{m.Topic, m.Replaced} }

// link adds a message to the list of its topic. The caller holds mu.
func (l *Ledger) link(m *message) {
	m.next = l.pinnedOn[m.topicKey()]
	if m.next != nil {
		m.next.previous = m
	}
	l.pinnedOn[m.topicKey()] = m
}

// unlink undoes link. The caller holds mu.
func (l *Ledger) unlink(m *message) {
	switch {
	case m.previous != nil:
		m.previous.next = m.next
	case m.next != nil:
		l.pinnedOn[m.topicKey()] = m.next
	default:
		delete(l.pinnedOn, m.topicKey())
	}
	if m.next != nil {
		m.next.previous = m.previous
	}
	m.previous = nil
	m.next = nil
}

// markEarlier marks the messages that a new one replaces. The caller holds mu.
func (l *Ledger) markEarlier(latest *message) {
	for key := (topicKey{topic: latest.Topic}); l.pinnedOn[key] != nil; {
		m := l.pinnedOn[key]
		l.unlink(m)
		m.Replaced = true
		l.link(m)
		l.touchMessage(m)
	}
	if l.pinnedOn[topicKey{latest.Topic, true}] != nil {
		l.replacing[latest.Topic] = latest
	}
}

// TakeLatest returns the durable messages that have replaced others since the last call, one for each topic.
func (l *Ledger) TakeLatest() (latest []ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for topic, m := range l.replacing {
		if m.confirmed {
			latest = append(latest, m.ID)
			delete(l.replacing, topic)
		}
	}
	return latest
}

// ReplacedBy returns the waiting messages that the given ones replace. A message stays if one of the clients for which
// it waits does not get the later one, because that client would otherwise get neither.
func (l *Ledger) ReplacedBy(latest []ID) (replaced []ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range latest {
		later := l.find(id)
		if later == nil {
			continue
		}
		missesLater := func(r *row) bool {
			next := l.rows[rowKey{later, r.client}]
			return r.stage == open && (next == nil || (len(next.copies) == 0 && next.fate.State == Dropped && !next.fate.isUntracked()))
		}
		for m := l.pinnedOn[topicKey{later.Topic, true}]; m != nil; m = m.next {
			if m.number < later.number && m.counts[Waiting] > 0 && !slices.ContainsFunc(m.rows, missesLater) {
				replaced = append(replaced, m.ID)
			}
		}
	}
	return replaced
}
