package feed

import (
	"maps"
	"slices"
	"strings"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// ruleDeclarations implements rule.Declarations. A rule does not know who has sent a message, so the last sender on
// the topic stands in.
type ruleDeclarations struct{ values *Feed }

// DeclarationsForRules returns the declarations as rules need them.
func (f *Feed) DeclarationsForRules() rule.Declarations { return ruleDeclarations{f} }

func (a ruleDeclarations) Read(topic string, payload []byte, wants func(field string) bool) []reading.Reading {
	f := a.values
	if len(f.Index().On(topic)) == 0 || recorder.Hides(&packet.Message{Topic: topic, Payload: payload}, "", f.settings().Except) {
		return nil
	}
	return f.Index().Read(&current.Message{Topic: topic, Payload: payload, Millis: time.Now().UnixMilli()}, f.SenderAt(topic), wants)
}

func (a ruleDeclarations) Replaces(r *reading.Reading) bool {
	return a.values.Index().Replacing(r, a.values.SenderAt(r.Topic)) != nil
}

func (a ruleDeclarations) ListedName(topic string) string {
	if !a.values.isZigbee(topic) {
		return ""
	}
	return strings.TrimPrefix(topic, zigbee.DefaultBase)
}

func (a ruleDeclarations) Began() time.Time {
	d := a.values.declarations
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.UnixMilli(d.period.Began)
}

func (a ruleDeclarations) TopicOf(field string) string {
	if e := a.values.Index().Entity(field); e != nil {
		return e.Topic
	}
	return ""
}

func (a ruleDeclarations) PayloadField(key, topic string) string {
	return a.values.Index().PayloadField(key, topic)
}

func (a ruleDeclarations) Meaning(field, text string) string {
	if e := a.values.Index().Entity(field); e != nil {
		return e.Meaning(text)
	}
	return ""
}

func (a ruleDeclarations) Class(field string) string {
	x := a.values.Index()
	if d := x.DeviceOf(field); d != nil {
		return x.Entity(field).ClassAmong(d.Entities)
	}
	return ""
}

func (a ruleDeclarations) TextAt(field, text string, sent, now time.Time) (_ string, since time.Time) {
	if e := a.values.Index().Entity(field); e != nil {
		return e.TextAt(text, sent, now)
	}
	return text, sent
}

func (a ruleDeclarations) Known(after uint64, wants func(field string) bool) (all []rule.Known, revision uint64) {
	f := a.values
	if !f.filled.Load() {
		return nil, 0
	}
	f.ReadRetained()
	f.catchUp()
	revision = 1 + f.declarations.edition.Load()
	if revision == after {
		return nil, revision
	}
	for _, v := range f.Declared(wants) {
		// Without a history, the rule itself may have heard a newer value.
		if v.Source != current.Imported && (f.Keeps(v.Topic) || after == 0) && !f.isLongGone(v) {
			onlyRetained := v.Source == current.Retained && f.Keeps(v.Topic)
			all = append(all, rule.Known{Reading: f.presentReading(v), At: v.At, OnlyRetained: onlyRetained})
		}
	}
	return all, revision
}

func (a ruleDeclarations) UnreadDetectors() (all []reading.Reading) {
	x := a.values.Index()
	for _, d := range x.Devices {
		for _, e := range d.Entities {
			if e.UnreadHazard() != "" && x.IsEntitled(e) && !a.values.isZigbee(e.Topic) && !a.isGuessed(e) {
				q := reading.Quantity{Field: e.Field}
				all = append(all, reading.Reading{Quantity: q, Topic: e.Topic, Title: e.Name, Device: d.Name})
			}
		}
	}
	return all
}

// isGuessed reports whether the messages of an unread detector tell of its hazard without the template.
func (a ruleDeclarations) isGuessed(e *declared.Entity) bool {
	return slices.ContainsFunc(a.values.Find(current.Selection{Topic: e.Topic})[0].Values, func(v current.Value) bool {
		return !reading.IsDeclared(v.Field) && v.Detection() != reading.NoDetector && v.Hazard() == e.UnreadHazard()
	})
}

// presentReading returns a value as a rule must start from it: off, if it has turned off by itself.
func (f *Feed) presentReading(v *current.Value) reading.Reading {
	r := v.Reading
	if e := f.Index().Entity(v.Field); e != nil {
		r.Text, _ = e.TextAt(v.Text, v.At, time.Now())
	}
	return r
}

// ForRule returns the current values on the topics that a rule covers. ready is false while the table is refilled.
func (f *Feed) ForRule(covers func(*reading.Reading) bool) (all []rule.Known, ready bool) {
	if !f.filled.Load() {
		return nil, false
	}
	f.ReadRetained()
	for _, v := range f.Matching(func(v *current.Value) bool { return covers(&v.Reading) }) {
		switch {
		case f.isLongGone(&v): // like an imported value, it must keep its retained copy from raising an alert
			all = append(all, rule.Known{Reading: v.Reading, At: v.At, Imported: true})
		case v.Source == current.Retained:
			all = append(all, rule.Known{Reading: v.Reading, At: v.At, IsCopy: true})
		case v.Source == current.Imported:
			if f.isStillImported(v.Topic) {
				all = append(all, rule.Known{Reading: v.Reading, At: v.At, Imported: true})
			}
		case !f.isOrphan(&v):
			all = append(all, rule.Known{Reading: f.presentReading(&v), At: v.At, MayBeOld: v.Source == current.Glimpsed})
		}
	}
	return all, true
}

// isLongGone reports whether a value is the low battery of a device that has sent nothing for history.keep. A
// discovered detector may be quiet for longer, and a short history says nothing about a device that reports daily.
func (f *Feed) isLongGone(v *current.Value) bool {
	isRecent := func(x *current.Value) bool { return time.Since(x.At) <= max(f.KeepsFor(), 7*day) }
	if isRecent(v) || !v.IsLowBattery(true) {
		return false
	}
	x := f.Index()
	d := x.DeviceOf(v.Field)
	if d == nil {
		return true
	}
	values := f.Declared(func(field string) bool { return x.DeviceOf(field) == d })
	return !d.HasDetector && !slices.ContainsFunc(slices.Collect(maps.Values(values)), isRecent)
}
