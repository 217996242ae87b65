package current

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// Declared values stand beside the undeclared ones of their message, which stored rules may name.

// Declarations interpret messages. declared.Index documents the methods, which must not call the table.
type Declarations interface {
	Read(m *Message, from Sender, wants func(field string) bool) []reading.Reading
	Describe(*reading.Reading)
	InterestIn(topic string) Interest
	PulseOf(field string) time.Duration
}

// Interest says which declarations a topic has.
type Interest struct {
	Bytes    int // the size of their templates, and a little more for each; 0: there are none
	Detector bool
}

func (in *inbox) interestIn(topic string) Interest {
	if d := in.declarations.Load(); d != nil {
		return (*d).InterestIn(topic)
	}
	return Interest{}
}

// hasLapsed reports whether the alarm of an entry has ended by itself at a time, because its device declares so.
func (t *Table) hasLapsed(e *entry, millis int64) bool {
	d := t.inbox.declarations.Load()
	if d == nil {
		return false
	}
	pulse := (*d).PulseOf(e.field)
	return pulse > 0 && millis-e.millis > pulse.Milliseconds()
}

// Declare sets the declarations for the messages that are parsed from now on.
func (t *Table) Declare(d Declarations) { t.inbox.declarations.Store(&d) }

// interpret returns the entries of the declared values in a message. A will counts as a message of the topic's sender.
// wants may be nil.
func (t *Table) interpret(m *numbered, from Sender, wants func(field string) bool) (all []entry, took time.Duration) {
	interest := t.inbox.interestIn(m.Topic)
	if interest.Bytes == 0 {
		return nil, 0
	}
	d := t.inbox.declarations.Load()
	began := time.Now()
	if last := t.SenderAt(m.Topic); last.includes(from) {
		from = last
	}
	place := entry{millis: m.Millis, number: m.number, source: m.Source}
	masked := m.Message
	masked.Payload = reading.MaskSecrets(m.Topic, m.Payload)
	for _, r := range (*d).Read(&masked, from, wants) {
		e := place.with(&r)
		e.detail.isWill = m.Client == "" && !m.Source.IsRetained()
		if r.Text == "" {
			e = place.as(isNull, r.Field)
		}
		all = append(all, e)
	}
	return all, min(time.Since(began), time.Duration(interest.Bytes)*time.Microsecond) // as in parseRun
}

// Reread adds the declared values of an earlier message.
func (t *Table) Reread(m Message) {
	if !HasValues(m.Topic, len(m.Payload)) {
		return
	}
	from := t.o.SenderOf(&m)
	m.Source = max(m.Source, Unrecorded) // only its time is known
	x := &numbered{m, beforeAll}
	entries, _ := t.interpret(x, from, nil)
	t.insert(x, entries, from, false)
}

// moveDeclared keeps each declared value in one group, although its topic may change or have a wildcard. It reports
// whether e belongs into g. The caller holds mu.
func (t *Table) moveDeclared(g *group, e *entry) bool {
	before := t.declared[e.field]
	if before == nil {
		t.declared[e.field] = g
		return true
	}
	old := before.find(e.kind, e.field)
	if old != nil && !e.follows(old) {
		old.dateChange(e)
		return false
	}
	if old != nil && old.text == e.text && old.source != Imported {
		e.detail.changed = min(e.detail.changed, old.detail.changed)
	}
	if before != g {
		t.remove(before, func(x *entry) bool { return x.field == e.field })
	}
	t.declared[e.field] = g
	return true
}

// dateChange corrects the time since which a declared value has had its text, given an older entry. After a start, a
// saved entry that agrees moves the time back, and a message of the history may then show a change in between.
func (e *entry) dateChange(older *entry) {
	switch {
	case older.text == e.text && older.isRestored():
		e.detail.changed = min(e.detail.changed, older.detail.changed)
	case older.text != e.text && older.millis > e.detail.changed:
		e.detail.changed = e.millis
	}
}

// Declared returns the declared values whose fields pass a test.
func (t *Table) Declared(wants func(field string) bool) map[string]*Value {
	t.update()
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]*Value{}
	for field, g := range t.declared {
		if !wants(field) {
			continue
		}
		for _, e := range []*entry{g.find(isValue, field), g.find(isUnclear, field)} {
			if e != nil && g.shows(e) {
				all[field] = new(t.valueOf(g, e))
			}
		}
	}
	return all
}
