package rule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/payload/extract"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// This file reads a message for a rule with Time or Each. The expressions are those of the sinks.

const (
	// defaultItemName is the default of the setting item_name.
	defaultItemName = "item.id ?? item.device ?? item.sensor ?? item.name ?? item.mac"
	// Limits of a message for a rule with Each.
	maxListBytes = 1 << 20
	maxElements  = 10_000
	// maxAhead is how far a device's clock may be ahead. A wrong time zone is off by more.
	maxAhead = 10 * time.Minute
)

// payloadReader holds the compiled settings Time, TimeZone, Each and ItemName.
type payloadReader struct {
	time, each, itemName *extract.Formula // nil if the rule has none
	zone                 *time.Location
}

// listKey identifies the elements that the rule reads. It is empty without Each.
func (c *settings) listKey() string { return strings.TrimSpace(c.Each + " " + c.ItemName) }

// compilePayload compiles the settings of a payloadReader.
func (b *builder) compilePayload() {
	var err error
	if b.reader.zone, err = extract.ParseZone(b.TimeZone); err != nil {
		b.fault("time_zone", extract.ZoneHint, "%v", err)
	}
	var names extract.Names
	if b.Each != "" {
		b.reader.each = b.formula("each", b.Each, names)
		names.Others = []string{extract.Item}
		b.reader.itemName = b.formula("item_name", cmp.Or(b.ItemName, defaultItemName), names)
		b.Field = slices.Clone(b.Field)
		for i, field := range b.Field {
			b.Field[i] = strings.TrimPrefix(field, extract.Item+".")
		}
	}
	if b.Time != "" {
		b.reader.time = b.formula("time", b.Time, names)
	}
	switch {
	case b.Time != "" && b.Silent != 0:
		b.fault("time", "", "cannot be combined with silent, which counts from the arrival of a value")
	case b.Each == "" && b.ItemName != "":
		b.fault("item_name", "", "requires each")
	case b.Each != "" && b.isDeclared():
		b.fault("each", "name a field of the elements", "cannot be combined with a discovered value")
	}
}

func (b *builder) formula(field, source string, names extract.Names) *extract.Formula {
	f, err := extract.Compile(source, names)
	if err != nil {
		b.fault(field, "an expression can use "+names.Known(), "%v", err)
	}
	return f
}

// messageReader reads the samples of one message.
type messageReader struct {
	*Rule
	m     *packet.Publish
	topic string
	at    time.Time
	vars  extract.Variables
	// The first problem of the message, and what to do about it.
	problem, hint string
}

func (r *Rule) readerOf(m *packet.Publish, at time.Time) *messageReader {
	return &messageReader{Rule: r, m: m, topic: string(m.Topic()), at: at}
}

// hearPayload judges the message for a rule with Time or Each. covered has the values of a message without Each. The
// table is locked.
func (r *messageReader) hearPayload(covered []reading.Reading) {
	r.vars = extract.NewVariables(r.topic, len(r.m.Payload()))
	for key, value := range r.m.User() {
		r.vars.AddUserProperty(string(key), string(value))
	}
	r.vars["time"] = r.at.UTC()
	var all []valueSample
	if r.Each == "" {
		all = r.samplesOf(covered, "")
	} else {
		all = r.readList()
	}
	sortByTime(all)
	for i := range all {
		if r.Time != "" {
			all[i].taken = cmp.Or(all[i].taken, r.at.UnixMilli())
		}
		r.noteSample(&all[i])
	}
	switch {
	case r.problem != "" && r.mayConcernRule():
		r.keepUnreadable(r.topic, unreadableValue{r.topic, r.deviceOf(r.topic) + ": " + r.problem, r.hint})
	case len(all) > 0:
		delete(r.unreadable, r.topic)
	}
}

// mayConcernRule is false for a message of a device that the rule does not select. Any list may have selected elements.
func (r *messageReader) mayConcernRule() bool {
	return r.Each != "" || r.termsOf(r.topic, "").isSelected
}

// readList returns the covered values in the elements of the message's list.
func (r *messageReader) readList() (all []valueSample) {
	if reading.IsCommand(r.topic) {
		return nil
	}
	list, err := r.evaluate(r.reader.each)
	items := extract.Items(list)
	if len(items) > maxElements {
		err = fmt.Errorf("it has more than %d elements", maxElements)
	}
	if err != nil {
		r.noteProblem("the list", err, "check the setting each, or let the device send shorter lists")
		return nil
	}
	for i, item := range items {
		r.vars[extract.Item] = item
		values, name, err := r.readElement(item, i)
		if err != nil {
			r.noteProblem("element "+strconv.Itoa(i), err, "check the settings each and item_name")
			continue
		}
		all = append(all, r.samplesOf(values, name)...)
		if len(all) > maxWaiting {
			r.noteProblem("the list", fmt.Errorf("it has more than %d values", maxWaiting), "let the device send shorter lists")
			break
		}
	}
	r.checkNames(all)
	return all
}

// readElement returns the covered values of an element, and its name. With Time, the elements without a name are the
// successive readings of one device. Without Time, their positions tell them apart.
func (r *messageReader) readElement(item any, position int) (values []reading.Reading, name string, _ error) {
	if item == nil {
		return nil, "", nil
	}
	text, err := extract.Text(item)
	if err != nil {
		return nil, "", err
	}
	const plainTopic = "element" // the envelopes of vendors do not apply
	if values = r.readUndeclared(plainTopic, []byte(text)); len(values) == 0 {
		return nil, "", nil
	}
	result, err := r.evaluate(r.reader.itemName)
	if err == nil {
		name, err = extract.Text(result)
	}
	if len(name) > reading.MaxName {
		err = fmt.Errorf("its name is longer than %d bytes", reading.MaxName)
	}
	shown := name
	if name == "" && r.Time == "" {
		shown = strconv.Itoa(position)
	}
	device := r.deviceOf(r.topic)
	for i := range values {
		v := &values[i]
		v.Topic = r.topic
		v.Filter = reading.FilterOf(r.topic)
		if shown != "" {
			v.Title = v.Label()
			v.Device = device + "/" + shown
			v.Field = strings.TrimSuffix("["+shown+"]."+v.Field, ".")
		}
	}
	return values, name, err
}

// checkNames finds a list whose elements belong to several devices, but have no names that the rule knows.
func (r *messageReader) checkNames(all []valueSample) {
	type moment struct {
		field string
		taken int64
	}
	texts := map[moment]string{}
	for _, s := range all {
		if s.item != "" || s.taken == 0 {
			continue
		}
		if text, isTaken := texts[moment{s.Field, s.taken}]; isTaken && text != s.Text {
			err := errors.New("elements without a name have different values for the same time")
			r.noteProblem("the list", err, "set item_name to what identifies a device, such as item.serial")
			return
		}
		texts[moment{s.Field, s.taken}] = s.Text
	}
}

// samplesOf adds the time to the values of the message or of its current element.
func (r *messageReader) samplesOf(values []reading.Reading, item string) (all []valueSample) {
	values = r.past.admit(values, r.m, r.at, func(v *reading.Reading) verdict { return r.judgeOwn(v, item) })
	var taken int64
	if r.Time == "" {
		taken = firstAccepted(r.m, r.at)
	} else if len(values) > 0 {
		var err error
		if taken, err = r.readTime(); err != nil {
			r.noteProblem("the time", err, "check the device's clock, time and time_zone; meanwhile the arrival time counts")
		}
	}
	for _, v := range values {
		all = append(all, valueSample{Reading: v, item: item, at: r.at, taken: taken, retained: r.m.Retain()})
	}
	return all
}

// readTime returns the time of the message or of its current element in Unix ms, or 0 if it has none.
func (r *messageReader) readTime() (int64, error) {
	v, err := r.evaluate(r.reader.time)
	if extract.IsMissing(v) {
		return 0, err
	}
	x, err := extract.ReadTime(v, r.reader.zone, r.at)
	switch {
	case err != nil:
		return 0, err
	case x.UnsetClock || x.At.Unix() <= 0:
		return 0, errors.New("the device's clock is not set")
	case x.At.Sub(r.at) > maxAhead:
		return 0, errors.New(x.At.UTC().Format(time.RFC3339) + " is in the future")
	}
	return x.At.UnixMilli(), nil
}

func (r *messageReader) evaluate(f *extract.Formula) (any, error) {
	if err := r.vars.AddPayload(r.m.Payload(), f.Uses); err != nil {
		return nil, err
	}
	return f.Evaluate(r.vars)
}

// noteProblem records that the rule cannot read a part of the message, unless there is an earlier problem.
func (r *messageReader) noteProblem(part string, err error, hint string) {
	if r.problem != "" {
		return
	}
	r.problem = "the rule cannot read " + part
	r.hint = hint
	if !r.probe.HidesPayloads() { // the error may quote the payload
		r.problem += ": " + err.Error()
	}
}

// noteLongMessage records a message that is too large to read. A gateway's list would hide many devices, so the rule
// fails.
func (r *Rule) noteLongMessage(topic string) {
	r.unread++
	if r.Each != "" && len(topic) <= longestTopic {
		words := fmt.Sprintf("%s: the rule cannot read the list: the message is larger than %d MiB", r.deviceOf(topic), maxListBytes>>20)
		r.keepUnreadable(topic, unreadableValue{topic, words, "let the device send shorter lists"})
	}
}

// longestMessage returns the size of the largest payload that the rule reads.
func (c *settings) longestMessage() int {
	if c.Each != "" {
		return maxListBytes
	}
	return probe.MaxJSON
}
