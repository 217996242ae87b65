package outcome

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
)

// A store keeps the ledger as records with keys, to which it adds a prefix of its own. Numbers are unsigned varints,
// and a text is preceded by its length.
//
//	key               value
//	ID 0x00           head: topic, time, sender, correlation data, packet ID, flags; the time of the latest pruned
//	                  row, and the number of pruned rows in each state
//	ID 0x01 client    row: stage, fate, time of closing; then each copy's session and position

const (
	headRecord = 0
	rowRecord  = 1
)

// The stages of a stored row.
const (
	storedOpen = iota
	storedClosed
	storedPublished
)

// ErrDamaged means that a record of the ledger is truncated or has an impossible value.
var ErrDamaged = errors.New("damaged record of a tracked message")

func (l *Ledger) touchMessage(m *message) {
	if !m.changed && !l.o.Volatile {
		m.changed = true
		l.changedMessages = append(l.changedMessages, m)
	}
}

func (l *Ledger) touchRow(r *row) {
	if !r.changed && !l.o.Volatile {
		r.changed = true
		l.changedRows = append(l.changedRows, r)
	}
}

// Unsaved returns the number of records that Save would write.
func (l *Ledger) Unsaved() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.changedMessages) + len(l.changedRows)
}

// Save calls write for each record that has changed since the last call. value is nil if the record is deleted. Both
// slices are valid only during the call. No change may have been made since the last Close.
func (l *Ledger) Save(write func(key, value []byte)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var key, value []byte
	for _, m := range l.changedMessages {
		m.changed = false
		key = append(append(key[:0], m.ID[:]...), headRecord)
		if m.gone {
			write(key, nil)
			continue
		}
		value = m.append(value[:0])
		write(key, value)
	}
	for _, r := range l.changedRows {
		r.changed = false
		key = append(append(append(key[:0], r.of.ID[:]...), rowRecord), r.client...)
		if r.stage == gone {
			write(key, nil)
			continue
		}
		value = r.append(value[:0])
		write(key, value)
	}
	l.changedMessages = nil
	l.changedRows = nil
}

// Load adds a record that Save has written. The records must come in the order of their keys, and Loaded must follow
// the last one.
func (l *Ledger) Load(key, value []byte) error {
	const idSize = len(ID{})
	if len(key) <= idSize {
		return ErrDamaged
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := ID(key)
	m := l.find(id)
	client := string(key[idSize+1:])
	switch {
	case key[idSize] == headRecord && m == nil && client == "":
		return l.loadMessage(id, &reader{b: value})
	case key[idSize] == rowRecord && m != nil && l.rows[rowKey{m, client}] == nil:
		return l.loadRow(m, client, &reader{b: value})
	}
	return ErrDamaged
}

// Loaded completes a series of calls of Load.
func (l *Ledger) Loaded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.changedRows {
		r.changed = false
	}
	l.changedRows = nil
	byTime := func(a, b *row) int { return cmp.Compare(a.closed, b.closed) }
	slices.SortStableFunc(l.unpublished, byTime)
	slices.SortStableFunc(l.published, byTime)
	for _, m := range l.messages {
		l.noteSpent(m)
	}
	slices.SortStableFunc(l.spent, func(a, b *message) int { return cmp.Compare(a.lastPruned, b.lastPruned) })
}

// Recover settles the copies that a restart has lost: all direct ones, and the stored ones for which isQueued returns
// false. It reports whether there were any.
func (l *Ledger) Recover(isQueued func(Copy) bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rows {
		for _, c := range slices.Clone(r.copies) {
			why := BrokerFailed
			if !c.IsDirect() {
				if isQueued(c) {
					continue
				}
				why = Unknown
			}
			l.removeCopy(r, c)
			l.record(r, Drop(why, true))
			changed = true
		}
	}
	return changed
}

// Append appends the encoding of a head, without its ID.
func (h *Head) Append(b []byte) []byte {
	b = appendText(b, h.Topic)
	b = binary.AppendUvarint(b, uint64(h.Published))
	b = appendText(b, h.Sender)
	b = appendText(b, string(h.Correlation))
	b = binary.AppendUvarint(b, uint64(h.PacketID))
	var flags byte
	for i, isSet := range [...]bool{h.Retain, h.Latest, h.Replaced} {
		if isSet {
			flags |= 1 << i
		}
	}
	return append(b, flags)
}

// ParseHead decodes what Head.Append has written.
func ParseHead(id ID, b []byte) (Head, error) {
	r := reader{b: b}
	h := r.head(id)
	return h, r.end()
}

// Append appends the encoding of a fate.
func (f Fate) Append(b []byte) []byte {
	b = append(b, byte(f.State), byte(f.Code), byte(f.Reason))
	return appendFlag(appendFlag(b, f.Uncertain), f.Retained)
}

// ParseFate decodes what Fate.Append has written.
func ParseFate(b []byte) (Fate, error) {
	r := reader{b: b}
	f := r.fate()
	return f, r.end()
}

func (m *message) append(b []byte) []byte {
	b = binary.AppendUvarint(m.Append(b), uint64(m.lastPruned))
	for _, n := range m.pruned {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (l *Ledger) loadMessage(id ID, from *reader) error {
	h := from.head(id)
	lastPruned := int64(from.number())
	var pruned [states]int32
	for i := range pruned {
		pruned[i] = int32(from.number())
	}
	if err := from.end(); err != nil {
		return err
	}
	m := l.insertMessage(h)
	m.lastPruned = lastPruned
	m.pruned = pruned
	m.counts = pruned
	m.confirmed = true
	return nil
}

func (r *row) append(b []byte) []byte {
	switch r.stage {
	case open:
		b = append(b, storedOpen)
	case published:
		b = append(b, storedPublished)
	default:
		b = append(b, storedClosed)
	}
	b = binary.AppendUvarint(r.fate.Append(b), uint64(r.closed))
	for _, c := range r.copies {
		b = binary.AppendUvarint(binary.AppendUvarint(b, c.Session), c.Position)
	}
	return b
}

func (l *Ledger) loadRow(m *message, client string, from *reader) error {
	stage := from.byte()
	fate := from.fate()
	closed := int64(from.number())
	var copies []Copy
	for len(from.b) > 0 {
		copies = append(copies, Copy{Session: from.number(), Position: from.number()})
	}
	isOpen := stage == storedOpen && len(copies) > 0 && !fate.isAnswer()
	isClosed := (stage == storedClosed || stage == storedPublished) && len(copies) == 0 && fate.State != Waiting
	isTaken := func(c Copy) bool { return l.stored[c] != nil }
	if from.end() != nil || (!isOpen && !isClosed) || slices.ContainsFunc(copies, isTaken) {
		return ErrDamaged
	}
	r := l.insertRow(m, client)
	r.fate = fate
	r.closed = closed
	for _, c := range copies {
		l.addCopy(r, c)
	}
	switch stage {
	case storedClosed:
		l.show(r)
		l.unpublished = append(l.unpublished, r)
	case storedPublished:
		l.show(r)
		l.markPublished(r)
	}
	return nil
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func appendFlag(b []byte, flag bool) []byte {
	if flag {
		return append(b, 1)
	}
	return append(b, 0)
}

// reader decodes a record. After a fault, it returns zero values.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) fail() { *r = reader{bad: true} }

// end returns an error unless the whole record has been read.
func (r *reader) end() error {
	if r.bad || len(r.b) > 0 {
		return ErrDamaged
	}
	return nil
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.fail()
		return 0
	}
	x := r.b[0]
	r.b = r.b[1:]
	return x
}

func (r *reader) number() uint64 {
	x, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return x
}

func (r *reader) text() string {
	n := r.number()
	if n > uint64(len(r.b)) {
		r.fail()
		return ""
	}
	text := string(r.b[:n])
	r.b = r.b[n:]
	return text
}

func (r *reader) head(id ID) Head {
	h := Head{ID: id, Topic: r.text(), Published: int64(r.number()), Sender: r.text()}
	if correlation := r.text(); correlation != "" {
		h.Correlation = []byte(correlation)
	}
	h.PacketID = uint16(r.number())
	flags := r.byte()
	for i, flag := range [...]*bool{&h.Retain, &h.Latest, &h.Replaced} {
		*flag = flags&(1<<i) != 0
	}
	return h
}

func (r *reader) fate() Fate {
	f := Fate{State: State(r.byte()), Code: packet.Reason(r.byte()), Reason: Reason(r.byte())}
	f.Uncertain = r.byte() != 0
	f.Retained = r.byte() != 0
	if f.State >= states {
		r.fail()
		return Fate{}
	}
	return f
}
