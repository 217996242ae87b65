package current

import (
	"bytes"
	"hash/maphash"
	"unicode/utf8"
)

// Refill adds the messages of the history to a table, the newest first. They all came before those that it has.
type Refill struct {
	table *Table
	wants func(topic string) bool
	seed  maphash.Seed
	seen  map[uint64]bool // the hashes of the shapes so far
	shape []byte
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
	r.shape = appendShape(append(append(r.shape[:0], m.Topic...), 0), m.Payload)
	hash := maphash.Bytes(r.seed, r.shape)
	if r.seen[hash] {
		return true
	}
	t := r.table
	if len(r.seen) > t.o.Bytes/256 {
		clear(r.seen)
	}
	r.seen[hash] = true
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

// appendShape appends a text or JSON payload with 0 in place of each run of digits, except in keys. Payloads of one
// shape have the same fields.
func appendShape(shape, payload []byte) []byte {
	if len(payload) > 0 && payload[0] >= utf8.RuneSelf { // CBOR
		return append(shape, payload...)
	}
	var quote, previousQuote int
	for i, c := range payload {
		switch {
		case '0' <= c && c <= '9':
			if shape[len(shape)-1] != '0' {
				shape = append(shape, '0')
			}
			continue
		case c == '"':
			previousQuote = quote
			quote = i
		case c == ':' && len(bytes.TrimSpace(payload[quote:i])) == 1:
			shape = append(shape, payload[previousQuote:quote]...)
		}
		shape = append(shape, c)
	}
	return shape
}
