package current

import (
	"strconv"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

// Memo is a standing alarm, or what has ended one. An end is kept so that an old retained message, or another node,
// cannot bring the alarm back. Memos are stored, and nodes exchange them, so the names in JSON must stay.
type Memo struct {
	Sender
	Topic  string `json:"topic"`
	Field  string `json:"field,omitempty"`
	Path   string `json:"path,omitempty"`
	Value  string `json:"value,omitempty"` // empty if the topic was cleared
	Millis int64  `json:"ms"`
	Since  int64  `json:"since,omitempty"` // when a standing alarm began
}

// Changed returns a channel that gets a value when an alarm begins or ends.
func (t *Table) Changed() <-chan struct{} { return t.changed }

// Memos returns what must outlast a restart, in no order. It leaves out the topics that the history does not get.
func (t *Table) Memos() (all []Memo) {
	t.Flush()
	t.mu.Lock()
	defer t.mu.Unlock()
	for g := range t.remembered {
		for i := range g.entries {
			e := &g.entries[i]
			switch {
			case !e.remembered || e.source > Unrecorded:
			case e.kind == isCleared:
				all = append(all, Memo{Topic: e.field, Millis: e.millis})
			default:
				r := g.reading(e)
				all = append(all, Memo{g.sender.Sender, r.Topic, r.Field, r.Path, r.Text, e.millis, t.alarms[r.Quantity]})
			}
		}
	}
	return all
}

// Recall adds the memos of an earlier run or of another node, unless the table has newer values.
func (t *Table) Recall(all []Memo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range all {
		g := t.groupOf(m.Topic, m.Sender, m.Millis)
		e := entry{millis: m.Millis, number: beforeAll, source: Unrecorded, remembered: true}
		r := reading.Reading{Quantity: reading.Quantity{Filter: g.filter, Field: m.Field}, Topic: m.Topic, Path: m.Path, Text: m.Value}
		if m.Value == "" {
			e.number = 0 // it follows the messages of its millisecond that the history has
			t.put(g, m.Topic, e.as(isCleared, m.Topic))
		} else {
			_, err := strconv.ParseFloat(m.Value, 64)
			r.Numeric = err == nil
			t.put(g, m.Topic, e.with(&r))
		}
		if since, stands := t.alarms[r.Quantity]; stands && m.Since != 0 && since <= m.Millis {
			t.alarms[r.Quantity] = min(since, m.Since)
		}
		t.makeRoom()
	}
}
