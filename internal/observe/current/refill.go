package current

import (
	"hash/maphash"
)

// Refill adds the messages of the history to a table, the newest first. They all came before those that it has.
type Refill struct {
	table *Table
	wants func(topic string) bool
	seed  maphash.Seed
	seen  map[uint64]bool // the hashes of the shapes so far
}

// Refill begins a refill with the topics that pass a test.
func (t *Table) Refill(wants func(topic string) bool) *Refill {
	return &Refill{table: t, wants: wants, seed: maphash.MakeSeed(), seen: map[uint64]bool{}}
}

// Add parses a message, unless a newer one had the same fields. It reports whether the table has room for more.
func (r *Refill) Add(m Message) bool {
	if !HasValues(m.Topic, len(m.Payload)) {
		return true
	}
	hash := shapeOf(maphash.String(r.seed, m.Topic), m.Payload)
	if r.seen[hash] {
		return true
	}
	t := r.table
	if len(r.seen) > t.o.Bytes/256 {
		clear(r.seen)
	}
	r.seen[hash] = !t.inbox.interestIn(m.Topic).Selective
	t.mu.Lock()
	t.earliest--
	number := t.earliest
	hasRoom := t.bytes < t.room()-t.room()/8
	t.mu.Unlock()
	if hasRoom && r.wants(m.Topic) {
		t.merge(&numbered{m, number}, t.o.SenderOf(&m), false)
	}
	return hasRoom
}
