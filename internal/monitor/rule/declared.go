package probe

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// Declarations tell a rule what the devices of its own broker have declared.
type Declarations interface {
	// Read returns the declared values of a message whose fields pass a test.
	Read(topic string, payload []byte, wants func(field string) bool) []reading.Reading
	// Replaces reports whether a declaration beats the guess about an undeclared value.
	Replaces(*reading.Reading) bool
	// ListedName returns the name of the device on a topic if its gateway's own list describes it, and otherwise "".
	// Such a device reports its battery in percent.
	ListedName(topic string) string
	// Known returns the current declared values whose fields pass a test. revision changes with the declarations, and
	// there are no values if it equals after. It is 0 while the broker is still reading them.
	Known(after uint64, wants func(field string) bool) (all []Known, revision uint64)
	// UnreadDetectors returns the topics and names of the detectors whose templates are not understood.
	UnreadDetectors() []reading.Reading
	// Began returns the time from which this node has heard all declarations.
	Began() time.Time
	// TopicOf returns the topic of a field, which may have wildcards, or "" if the field is not declared.
	TopicOf(field string) string
	// PayloadField returns the field that users see for a declared value on a topic.
	PayloadField(key, topic string) string
	// Meaning returns what a text of a field stands for, such as open for on, or "".
	Meaning(field, text string) string
	// Class returns the device class that can serve as the label of a field, or "".
	Class(field string) string
	// TextAt returns what a text of a field has become by now without a further message, and since when.
	TextAt(field, text string, sent, now time.Time) (_ string, since time.Time)
}

// WholeHome is the filter of a rule for all detectors or batteries.
const WholeHome = "#"

// isDeclared reports whether the rule is about one declared value.
func (c *Check) isDeclared() bool { return len(c.Field) == 1 && reading.IsDeclared(c.Field[0]) }

func (p *Probe) coversDeclared(field string) bool {
	return p.covers(reading.Quantity{Field: field}, "")
}

// readDeclared returns the declared values in a message that the rule covers.
func (p *Probe) readDeclared(topic string, payload []byte) []reading.Reading {
	if p.declarations == nil {
		return nil
	}
	return slices.DeleteFunc(p.declarations.Read(topic, payload, p.coversDeclared), func(v reading.Reading) bool { return v.Text == "" })
}

// distrusts reports whether a rule that selects values by their meaning must not go by the name of this one.
func (p *Probe) distrusts(v *reading.Reading) bool {
	if p.declarations == nil || !p.hasAnyField() || reading.IsDeclared(v.Field) {
		return false
	}
	mayBeVolts := p.Subscribe == WholeHome && v.IsLowBattery(true) && !v.IsLowBattery(p.declarations.ListedName(v.Topic) != "")
	return mayBeVolts || p.declarations.Replaces(v)
}

// endPulse notes the good value of an entry whose bad value has ended by itself. d may be nil.
func (p *Probe) endPulse(t *deviceTable, d *device, now time.Time) {
	if d == nil || p.declarations == nil || p.Silent > 0 || d.Value.Over || d.Value.GoodAt != 0 {
		return
	}
	text, since := p.declarations.TextAt(d.Value.Field, d.Value.Bad, time.UnixMilli(d.Heard), now)
	if text != d.Value.Bad && p.judgeText(text) == good {
		p.noteGood(t, d, text, since)
	}
}

// describe returns a value in the words of the page.
func (p *Probe) describe(o *observation, text string) string {
	if p.declarations == nil || p.Is == IsAlarm { // badWords names the hazard
		return o.describe(text)
	}
	return cmp.Or(p.declarations.Meaning(o.Field, text), o.describe(text))
}

// leaveFormerTopic ends the connection if the rule's declared value has moved to another topic.
func (r *Run) leaveFormerTopic() {
	if !r.isDeclared() {
		return
	}
	filter := r.filter()
	e := &r.Probe.listener
	e.mu.Lock()
	hasMoved := e.running && e.filter != filter
	e.mu.Unlock()
	if hasMoved {
		e.close()
	}
}

// followDeclarations judges the values that came before their declarations were read, and ends the entries that the
// declarations no longer support. It returns an error if the rule's only value is not declared any more.
func (r *Run) followDeclarations(t *deviceTable, now time.Time) error {
	if r.declarations == nil {
		return nil
	}
	filter := r.filter()
	t.mu.Lock()
	after := t.rule.declarations
	t.mu.Unlock()
	known, revision := r.declarations.Known(after, r.coversDeclared)
	if revision == 0 {
		return nil
	}
	began := r.declarations.Began()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rule.declarations = revision
	for _, v := range known {
		if isDevice(filter, v.Topic) && !t.hasHeard(&v) && !t.rule.past.isStale(&v) {
			r.noteValue(t, &v.Reading, now, true)
		}
	}
	for _, d := range t.all {
		o := d.Value
		isMissing := reading.IsDeclared(o.Field) && r.declarations.TopicOf(o.Field) == ""
		o.wasDeclared = o.wasDeclared || !isMissing
		isUnknown := o.Matched && !o.wasDeclared && max(d.Heard, d.Away) < began.UnixMilli() // older than this node
		isRemoved := isMissing && !isUnknown
		if isRemoved || r.distrusts(&reading.Reading{Quantity: o.quantity(), Topic: o.Topic, Path: o.Path}) {
			r.endMatch(t, d, Redeclared, "", now)
			o.Over = true
		}
	}
	if r.isDeclared() && r.declarations.TopicOf(r.Field[0]) == "" {
		return &failure{FailResponse, "the broker has no declaration of this value any more",
			"if the device was removed, remove this rule; the log says if declarations had no room"}
	}
	return nil
}

// checkDetectors returns an error if a rule for all detectors would miss the alarms of some.
func (r *Run) checkDetectors(t *deviceTable) error {
	t.mu.Lock()
	isReady := t.rule.declarations != 0
	t.mu.Unlock()
	if !isReady || !r.hasAnyField() || r.Is != IsAlarm {
		return nil
	}
	filter := r.filter()
	var names []string
	for _, v := range r.declarations.UnreadDetectors() {
		if isDevice(filter, v.Topic) {
			names = append(names, cmp.Or(v.Device, v.Topic)+" ("+v.Title+")")
		}
	}
	if names == nil {
		return nil
	}
	return &failure{FailResponse, "the rule cannot read the template of " + listNames(names),
		"the other detectors are still covered; simplify value_template in the discovery message, or remove that message"}
}
