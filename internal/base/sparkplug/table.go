package sparkplug

import (
	"cmp"
	"container/list"
)

// MaxTable is about how many bytes a Table takes at most. That is enough for 200,000 metrics with names of 40 bytes.
const MaxTable = 32 << 20

// What a birth and a metric take beyond their names.
const (
	birthCost  = 768
	metricCost = 112
)

// Table knows the aliases and data types from the last birth of each edge node and device, also after their deaths.
// When it is full, it forgets those that have been silent the longest. The zero value is an empty table. It is not
// safe for concurrent use.
type Table struct {
	MaxBytes int // in place of MaxTable, unless it is 0

	births map[string]*list.Element // by topic
	recent list.List                // of *birth, the last used at the back
	size   int
}

type birth struct {
	topic string
	names map[uint64]string // by alias
	types map[string]dataType
	size  int
}

func (b *birth) learn(m Metric, typ dataType, withAlias bool) {
	b.types[m.Name] = typ
	if m.HasAlias && withAlias {
		b.names[m.Alias] = m.Name
	}
	b.size += metricCost + len(m.Name)
}

// Decode returns the message in a payload. A birth replaces what the table knows of its node or device. Decode fails
// for a topic that ParseTopic refuses, and for a payload that is invalid or beyond the limits. After such a birth the
// table knows nothing of its sender, whose aliases may have changed.
func (t *Table) Decode(topic string, payload []byte) (Message, error) {
	parsed, ok := ParseTopic(topic)
	if !ok {
		return Message{}, errTopic
	}
	if parsed.IsBirth() {
		return t.learn(parsed.Birth(), payload)
	}
	d := decoder{birth: &birth{}}
	if e := t.births[parsed.Birth()]; e != nil {
		t.recent.MoveToBack(e)
		d.birth = e.Value.(*birth)
	}
	return d.message(payload)
}

func (t *Table) learn(topic string, payload []byte) (Message, error) {
	t.forget(topic)
	b := &birth{topic: topic, names: map[uint64]string{}, types: map[string]dataType{}, size: birthCost + len(topic)}
	m, err := (&decoder{birth: b, learning: true}).message(payload)
	if err != nil || len(b.types) == 0 {
		return m, err
	}
	if t.births == nil {
		t.births = map[string]*list.Element{}
	}
	t.births[topic] = t.recent.PushBack(b)
	t.size += b.size
	for t.size > cmp.Or(t.MaxBytes, MaxTable) {
		t.forget(t.recent.Front().Value.(*birth).topic)
	}
	return m, nil
}

func (t *Table) forget(topic string) {
	if e := t.births[topic]; e != nil {
		t.size -= t.recent.Remove(e).(*birth).size
		delete(t.births, topic)
	}
}
