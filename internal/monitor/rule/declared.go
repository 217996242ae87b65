package rule

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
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
func (c *settings) isDeclared() bool { return len(c.Field) == 1 && reading.IsDeclared(c.Field[0]) }

func (r *Rule) coversDeclared(field string) bool {
	return r.covers(reading.Quantity{Field: field}, "")
}

// readDeclared returns the declared values in a message that the rule covers.
func (r *Rule) readDeclared(topic string, payload []byte) []reading.Reading {
	if r.Declarations == nil {
		return nil
	}
	return slices.DeleteFunc(r.Declarations.Read(topic, payload, r.coversDeclared), func(v reading.Reading) bool { return v.Text == "" })
}

// distrusts reports whether a rule that selects values by their meaning must not go by the name of this one.
func (r *Rule) distrusts(v *reading.Reading) bool {
	if r.Declarations == nil || !r.hasAnyField() || reading.IsDeclared(v.Field) {
		return false
	}
	mayBeVolts := r.Subscribe == WholeHome && v.IsLowBattery(true) && !v.IsLowBattery(r.Declarations.ListedName(v.Topic) != "")
	return mayBeVolts || r.Declarations.Replaces(v)
}

// endPulse notes the good value of an entry whose bad value has ended by itself. d may be nil.
func (r *Rule) endPulse(d *entry, now time.Time) {
	if d == nil || r.Declarations == nil || r.Silent > 0 || d.Over || d.GoodAt != 0 {
		return
	}
	text, since := r.Declarations.TextAt(d.Field, d.Bad, time.UnixMilli(d.Heard), now)
	if text != d.Bad && r.judgeText(text) == good {
		r.noteGood(d, text, since)
	}
}

// describe returns a value in the words of the page.
func (r *Rule) describe(d *entry, text string) string {
	if r.Declarations == nil || r.Is == IsAlarm { // badWords names the hazard
		return d.describe(text)
	}
	return cmp.Or(r.Declarations.Meaning(d.Field, text), d.describe(text))
}

// followDeclarations judges the values that came before their declarations were read, and ends the entries that the
// declarations no longer support. It returns an error if the rule's only value is not declared any more.
func (r *run) followDeclarations(now time.Time) error {
	if r.Declarations == nil {
		return nil
	}
	filter := r.filter()
	r.Lock()
	after := r.revision
	r.Unlock()
	known, revision := r.Declarations.Known(after, r.coversDeclared)
	if revision == 0 {
		return nil
	}
	began := r.Declarations.Began()
	r.Lock()
	defer r.Unlock()
	r.revision = revision
	for _, v := range known {
		if track.IsDevice(filter, v.Topic) && !r.hasHeard(&v) && !r.past.isStale(&v) {
			r.noteValue(&v.Reading, now, true)
		}
	}
	for _, d := range r.All {
		isMissing := reading.IsDeclared(d.Field) && r.Declarations.TopicOf(d.Field) == ""
		d.wasDeclared = d.wasDeclared || !isMissing
		isUnknown := d.Matched && !d.wasDeclared && max(d.Heard, d.Away) < began.UnixMilli() // older than this node
		isRemoved := isMissing && !isUnknown
		if isRemoved || r.distrusts(&reading.Reading{Quantity: d.quantity(), Topic: d.Topic, Path: d.Path}) {
			r.endMatch(d, probe.Redeclared, "", now)
			d.Over = true
		}
	}
	if r.isDeclared() && r.Declarations.TopicOf(r.Field[0]) == "" {
		return probe.Fail(probe.FailResponse, "the broker has no declaration of this value any more",
			"if the device was removed, remove this rule; the log says if declarations had no room")
	}
	return nil
}

// checkDetectors returns an error if a rule for all detectors would miss the alarms of some.
func (r *run) checkDetectors() error {
	r.Lock()
	isReady := r.revision != 0
	r.Unlock()
	if !isReady || !r.hasAnyField() || r.Is != IsAlarm {
		return nil
	}
	filter := r.filter()
	var names []string
	for _, v := range r.Declarations.UnreadDetectors() {
		if track.IsDevice(filter, v.Topic) {
			names = append(names, cmp.Or(v.Device, v.Topic)+" ("+v.Title+")")
		}
	}
	if names == nil {
		return nil
	}
	return probe.Fail(probe.FailResponse, "the rule cannot read the template of "+track.ListNames(names),
		"the other detectors are still covered; simplify value_template in the discovery message, or remove that message")
}
