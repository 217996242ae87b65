package current

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// group has the entries of one topic, or of the topics on which a device reports the same quantities.
type group struct {
	filter  string
	sender  *sender
	index   int     // in sender.groups
	sent    int64   // when the sender wrote, in Unix milliseconds
	entries []entry // sorted by kind and field
}

// kind says what an entry records. All kinds but isValue only qualify older values.
type kind uint8

const (
	isValue   kind = iota // with no text, it only keeps an ended alarm from coming back
	isUnclear             // a detector has sent a value with no known meaning
	isNull                // the field was null, which is how Tasmota reports a failed sensor
	isBusRead             // a Tasmota has listed all its working DS18x20 thermometers
	isCleared             // field is a topic that has got an empty message
)

// entry is the newest fact of one kind about a field. There may be a million entries, so it is kept small.
type entry struct {
	field, text             string
	detail                  *detail // nil if the topic is the filter, the path is the field, and there is no unit
	millis                  int64
	number                  int64 // grows in the order of arrival
	source                  Source
	kind                    kind
	numeric, onMains, alarm bool
	raw                     bool // see reading.Reading
	muted                   bool // it would be an alarm, see Mute
	remembered              bool // it is an alarm or has ended one, see Memos
}

type detail struct {
	topic, path, unit string
	changed           int64 // see Value.Changed
	isWill            bool  // see Value.IsWill
}

// These are the approximate sizes with their places in maps and slices, apart from strings.
const (
	entryBytes  = 96
	detailBytes = 64
	groupBytes  = 136
	senderBytes = 184
	alarmBytes  = 192
)

func (e *entry) bytes() int {
	n := entryBytes + len(e.field) + len(e.text)
	if d := e.detail; d != nil {
		n += detailBytes + len(d.topic) + len(d.path) + len(d.unit)
	}
	if e.remembered {
		n += alarmBytes
	}
	return n
}

func (s *Sender) bytes() int { return senderBytes + len(s.Client) + len(s.User) }

// follows reports whether e comes from a later message than other. e may be nil. The order of the history counts more
// than a time, because a clock may be wrong.
func (e *entry) follows(other *entry) bool {
	switch {
	case e == nil:
		return false
	case e.source == Recorded && other.source == Recorded, e.millis == other.millis, isInFuture(max(e.millis, other.millis)):
		return e.number > other.number
	}
	return e.millis > other.millis
}

// isInFuture allows for the clocks of other nodes.
func isInFuture(millis int64) bool { return time.Until(time.UnixMilli(millis)) > 5*time.Second }

func (g *group) search(k kind, field string) (index int, found bool) {
	return sort.Find(len(g.entries), func(i int) int {
		return cmp.Or(cmp.Compare(k, g.entries[i].kind), strings.Compare(field, g.entries[i].field))
	})
}

// find returns an entry, or nil.
func (g *group) find(k kind, field string) *entry {
	if i, found := g.search(k, field); found {
		return &g.entries[i]
	}
	return nil
}

func (g *group) reading(e *entry) reading.Reading {
	d := cmp.Or(e.detail, &detail{topic: g.filter, path: e.field})
	return reading.Reading{
		Quantity: reading.Quantity{Filter: g.filter, Field: e.field}, Topic: d.topic, Path: d.path, Text: e.text, Unit: d.unit,
		Numeric: e.numeric, OnMains: e.onMains, Raw: e.raw,
	}
}

// with returns e with the value r.
func (e entry) with(r *reading.Reading) entry {
	e.field = strings.Clone(r.Field)
	e.text = strings.Clone(r.Text)
	e.numeric = r.Numeric
	e.onMains = r.OnMains
	e.raw = r.Raw
	if r.Topic != r.Filter || r.Path != r.Field || r.Unit != "" || reading.IsDeclared(r.Field) {
		e.detail = &detail{topic: r.Topic, path: r.Path, unit: r.Unit, changed: e.millis}
	}
	switch r.Detection() {
	case reading.Alarm:
		e.alarm = e.source != Imported
		e.remembered = e.remembered || e.alarm
	case reading.Unclear:
		e.kind = isUnclear
	}
	return e
}

// as returns e as an entry without a value.
func (e entry) as(k kind, field string) entry {
	e.kind = k
	e.field = field
	return e
}

// The table ignores messages beyond these limits, as rules do.
const (
	maxPayload = 256 << 10
	maxTopic   = 1024
)

// HasValues reports whether the table reads a message. It leaves out the broker's own topics, discovery data, debug
// output and the lists of zigbee2mqtt.
func HasValues(topic string, size int) bool {
	if size > maxPayload || len(topic) > maxTopic || strings.HasPrefix(topic, "$SYS/") || strings.HasPrefix(topic, outcome.Prefix) {
		return false
	}
	last := topic[strings.LastIndexByte(topic, '/')+1:]
	switch last {
	case "debug", "announce":
		return last == topic
	case "config":
		if strings.HasPrefix(topic, "homeassistant/") {
			return false
		}
	case "devices", "definitions", "groups", "info":
		if strings.HasSuffix(topic[:len(topic)-len(last)], "/bridge/") {
			return false
		}
	}
	return !strings.Contains(topic, "/discover")
}

// parse appends the entries that a message gives.
func parse(all []entry, m *numbered) []entry {
	topic := strings.Clone(m.Topic)
	place := entry{millis: m.Millis, number: m.number, source: m.Source}
	if reading.IsCommand(topic) {
		return all
	}
	if len(m.Payload) == 0 {
		return append(all, place.as(isCleared, topic))
	}
	values, err := reading.Report(topic, reading.MaskSecrets(topic, m.Payload))
	if err != nil {
		return all
	}
	var hasThermometer, hasSensor bool
	for v := range values {
		r := v.Reading(topic)
		e := place.with(&r)
		if m.Client == "" && m.Source == Recorded {
			e.detail = &detail{topic: r.Topic, path: r.Path, unit: r.Unit, changed: e.millis, isWill: true}
		}
		all = append(all, e)
		hasThermometer = hasThermometer || isOnBus(v.Field)
		hasSensor = hasSensor || v.Field != "Time"
	}
	// Tasmota leaves a failed thermometer out, and sends only the time if no sensor is left. Other messages on the
	// topic may be events, which say nothing about thermometers.
	if strings.HasSuffix(topic, "/SENSOR") && (hasThermometer || !hasSensor) {
		all = append(all, place.as(isBusRead, ""))
	}
	if !mayHaveNull(m.Payload) {
		return all
	}
	fields, _ := reading.Values(m.Payload) // Report has decoded it
	for f, decoded := range fields {
		if decoded != nil {
			continue
		}
		if q, isValue := reading.QuantityOf(topic, f.Path); isValue {
			all = append(all, place.as(isNull, q.Field))
		}
	}
	return all
}

// mayHaveNull reports whether a payload has one of the words with which firmware says that it has no number.
func mayHaveNull(payload []byte) bool {
	for _, word := range [...]string{"null", "nan", "NaN", "NAN", "inf", "Inf", "INF"} {
		if bytes.Contains(payload, []byte(word)) {
			return true
		}
	}
	return false
}

// ValuesIn returns the values of a single message.
func ValuesIn(m Message) (all []Value) {
	if !HasValues(m.Topic, len(m.Payload)) {
		return nil
	}
	g := group{filter: reading.FilterOf(m.Topic)}
	for _, e := range parse(nil, &numbered{Message: m}) {
		if e.kind <= isUnclear {
			all = append(all, ValueAt(g.reading(&e), m.Millis))
		}
	}
	return all
}

// ValueAt returns the value of a single message, with its time in Unix milliseconds.
func ValueAt(r reading.Reading, millis int64) Value {
	v := Value{Reading: r, At: time.UnixMilli(millis).UTC()}
	if r.Detection() == reading.Alarm {
		v.AlarmSince = v.At
	}
	return v
}

// isOnBus reports whether a field belongs to one of Tasmota's DS18x20 thermometers.
func isOnBus(field string) bool { return strings.HasPrefix(field, "DS18") }

// usualEntries is the number of entries of a message that merge collects without an allocation.
const usualEntries = 32

// merge parses a message, and keeps what is newer than the table. thinned says that other messages were skipped. merge
// returns how long it took to run templates and to make room, which the size of the message does not limit.
func (t *Table) merge(m *numbered, from Sender, thinned bool) time.Duration {
	declared, took := t.interpret(m, from, nil)
	buffer := t.buffers.Get().(*[usualEntries]entry)
	defer t.buffers.Put(buffer)
	return took + t.insert(m, append(parse(buffer[:0], m), declared...), from, thinned)
}

func (t *Table) insert(m *numbered, entries []entry, from Sender, thinned bool) time.Duration {
	if len(entries) == 0 || (t.o.Ignores != nil && t.o.Ignores(&m.Message, from)) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.groupOf(m.Topic, from, m.Millis)
	if thinned {
		g.sender.thinned = time.Now().Unix()
	}
	if g.entries == nil {
		g.entries = make([]entry, 0, len(entries))
	}
	for _, e := range entries {
		t.put(g, m.Topic, from, e)
	}
	return t.makeRoom()
}

// groupOf returns the group of a topic, and gives it to its latest sender. The caller holds mu.
func (t *Table) groupOf(topic string, from Sender, millis int64) *group {
	return t.groupWithFilter(reading.FilterOf(topic), from, millis)
}

func (t *Table) groupWithFilter(filter string, from Sender, millis int64) *group {
	g := t.groups[filter]
	switch {
	case g == nil:
		g = &group{filter: strings.Clone(filter)}
		t.groups[g.filter] = g
		t.bytes += groupBytes + len(filter)
	case g.sender.includes(from):
		g.sent = max(g.sent, millis)
		return g
	case millis < g.sent && g.sender.Client != "" && !isInFuture(g.sent):
		return g
	default:
		t.detach(g)
	}
	s := t.senders[from]
	if s == nil {
		s = &sender{Sender: Sender{strings.Clone(from.Client), from.User, from.UserID}}
		t.senders[s.Sender] = s
		t.bytes += s.bytes()
	}
	g.sender = s
	g.index = len(s.groups)
	g.sent = millis
	s.groups = append(s.groups, g)
	return g
}

// includes reports whether all that is known of another sender agrees with s. So a will, which has no sender, leaves
// a topic with its device.
func (s *Sender) includes(other Sender) bool {
	return *s == Sender{cmp.Or(other.Client, s.Client), cmp.Or(other.User, s.User), cmp.Or(other.UserID, s.UserID)}
}

// detach takes a group from its sender. The caller holds mu.
func (t *Table) detach(g *group) {
	s := g.sender
	last := len(s.groups) - 1
	s.groups[g.index] = s.groups[last]
	s.groups[g.index].index = g.index
	s.groups = slices.Delete(s.groups, last, last+1)
	if last == 0 {
		delete(t.senders, s.Sender)
		t.bytes -= s.bytes()
	}
}

// put adds an entry from a message on a topic, unless the group has a newer one. The caller holds mu.
func (t *Table) put(g *group, topic string, from Sender, e entry) {
	if g.find(isCleared, topic).follows(&e) {
		return
	}
	if e.kind <= isUnclear && reading.IsDeclared(e.field) && !t.moveDeclared(g, &e) {
		return
	}
	var old entry
	i, found := g.search(e.kind, e.field)
	switch {
	case found && !e.follows(&g.entries[i]):
		return
	case found:
		old = g.entries[i]
		e.remembered = e.remembered || old.remembered
		if old.muted && e.alarm {
			e.alarm = false
			e.muted = true
		}
		g.entries[i] = e
		t.bytes -= old.bytes()
	default:
		g.entries = slices.Insert(g.entries, i, e)
	}
	t.bytes += e.bytes()
	if e.remembered && !t.remembered[g] {
		t.remembered[g] = true
		t.inbox.setAlarmed(g.filter, true)
	}
	if e.alarm != old.alarm || e.muted != old.muted || (old.alarm && t.hasLapsed(&old, e.millis)) {
		t.setAlarm(g, &e, e.alarm)
	}
	if e.alarm {
		q := reading.Quantity{Filter: g.filter, Field: e.field}
		if g.sender.includes(from) {
			from = g.sender.Sender
		}
		t.alarms[q] = alarm{t.alarms[q].since, from}
	}
	if e.kind == isCleared {
		t.clear(g, e)
	}
}

// clear removes the values that came on a topic before it was cleared. The caller holds mu.
func (t *Table) clear(g *group, cleared entry) {
	var ends []entry
	t.remove(g, func(e *entry) bool {
		isOld := e.kind <= isUnclear && g.reading(e).Topic == cleared.field && cleared.follows(e)
		if isOld {
			t.removals++
		}
		if isOld && e.remembered {
			end := cleared.as(isValue, e.field)
			end.detail = e.detail
			end.remembered = true
			ends = append(ends, end)
		}
		return isOld
	})
	for _, end := range ends {
		t.put(g, cleared.field, Sender{}, end)
	}
}

// remove deletes some entries of a group, and the group if it is empty then. The caller holds mu.
func (t *Table) remove(g *group, which func(*entry) bool) {
	var declared []string
	kept := g.entries[:0]
	for i := range g.entries {
		e := &g.entries[i]
		if !which(e) {
			kept = append(kept, *e)
			continue
		}
		t.bytes -= e.bytes()
		if t.declared[e.field] == g {
			declared = append(declared, e.field)
		}
		if e.alarm {
			t.setAlarm(g, e, false)
		}
	}
	if len(kept) < len(g.entries) {
		g.entries = append([]entry(nil), kept...)
	}
	for _, field := range declared {
		if g.find(isValue, field) == nil && g.find(isUnclear, field) == nil {
			delete(t.declared, field)
		}
	}
	if len(kept) == 0 {
		t.detach(g)
		delete(t.groups, g.filter)
		delete(t.remembered, g)
		t.inbox.setAlarmed(g.filter, false)
		t.bytes -= groupBytes + len(g.filter)
	}
}

// setAlarm begins or ends the alarm of an entry. The caller holds mu.
func (t *Table) setAlarm(g *group, e *entry, stands bool) {
	q := reading.Quantity{Filter: g.filter, Field: e.field}
	delete(t.alarms, q)
	if stands {
		t.alarms[q] = alarm{since: e.millis}
	}
	t.revision++
	signal(t.changed)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
