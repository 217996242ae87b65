package current

import (
	"hash/maphash"
	"math"
)

// Refill adds the messages of the history to a table, the newest first. They all came before those that it has heard.
type Refill struct {
	// SavedAt is when the restored values were saved, in Unix milliseconds. Later messages may replace them, so these
	// are added even to a full table.
	SavedAt int64

	table *Table
	wants func(topic string) bool
	seed  maphash.Seed
	seen  map[uint64]bool // hashes of the shapes so far, and of the senders and topics whose declared values are found
	found map[string]bool // the declared fields that have their newest value
}

// Refill begins a refill with the topics that pass a test.
func (t *Table) Refill(wants func(topic string) bool) *Refill {
	return &Refill{
		SavedAt: math.MaxInt64, table: t, wants: wants, seed: maphash.MakeSeed(), seen: map[uint64]bool{}, found: map[string]bool{},
	}
}

// Add parses a message, unless a newer one had the same fields. Even a digit can decide what a template does, so each
// declared value is looked for in every message until it is found. Add reports whether the table has room for more.
func (r *Refill) Add(m Message) bool {
	if !HasValues(m.Topic, len(m.Payload)) {
		return true
	}
	t := r.table
	topic := maphash.String(r.seed, m.Topic)
	shape := shapeOf(topic, m.Payload)
	if len(m.Payload) == 1 { // an availability of 0 or 1; see dateChange
		shape = mixAll(topic, m.Payload)
	}
	isRepeat := r.seen[shape]
	origin := mix(topic, 0) ^ maphash.String(r.seed, m.Client)
	if isRepeat && (t.inbox.interestIn(m.Topic).Bytes == 0 || r.seen[origin]) {
		return true
	}
	if len(r.seen) > t.o.Bytes/256 {
		clear(r.seen)
	}
	r.seen[shape] = true
	t.mu.Lock()
	t.earliest--
	x := &numbered{m, t.earliest}
	hasRoom := t.bytes < t.room()-t.room()/8 || m.Millis >= r.SavedAt
	t.mu.Unlock()
	switch {
	case !hasRoom || !r.wants(m.Topic):
	case isRepeat:
		r.seen[origin] = r.addMissing(x)
	default:
		t.merge(x, t.o.SenderOf(&x.Message), false)
	}
	return hasRoom
}

// addMissing adds the declared values that were not found in a newer message, and reports whether none was missing.
func (r *Refill) addMissing(m *numbered) (isComplete bool) {
	isComplete = len(m.Payload) > 0 // no template reads an empty message
	from := r.table.o.SenderOf(&m.Message)
	entries, _ := r.table.interpret(m, from, func(field string) bool {
		isComplete = isComplete && r.found[field]
		return !r.found[field]
	})
	for _, e := range entries {
		r.found[e.field] = e.kind == isValue
	}
	r.table.insert(m, entries, from, false)
	return isComplete
}
