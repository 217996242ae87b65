package probe

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// A rule keeps one entry in its deviceTable for each quantity whose value is bad. With Silent, it keeps one for each
// quantity. In an entry, Away is when the trouble began, and Listened is the listening time from which For or Silent
// counts.

const (
	// leastHold is the shortest time for which a value must be good to end a match.
	leastHold = time.Minute
	// A number must also be good for holdIntervals of its device's intervals, up to longestIntervalHold. Otherwise a
	// sensor that reports every five minutes would begin and end a match with each message near the limit.
	holdIntervals       = 3
	longestIntervalHold = time.Hour

	// Each covered value may cost a search of the payload and an entry with a copy of the topic. So a rule reads only
	// topics up to longestTopic bytes, and only maxCovered values of a message.
	longestTopic = 1024
	maxCovered   = maxFields

	// ruleFilter is the filter of a rule's table, whose keys do not depend on the rule's own filter.
	ruleFilter = "-"
	// awaitedKey is the key of the entry that stands for the first value of a rule with Silent, until that value comes.
	awaitedKey = "-"
)

// observation is what a rule knows about a quantity. It is stored.
type observation struct {
	Device string `json:"device"`
	ID     string `json:"id,omitempty"` // of the device, from Options.Identify
	Topic  string `json:"topic"`
	Field  string `json:"field,omitempty"`
	Path   string `json:"path,omitempty"`
	Unit   string `json:"unit,omitempty"`
	Title  string `json:"title,omitempty"` // of a declared value
	Label  string `json:"label,omitempty"` // from Options.Identify
	// Bad and Good are the latest values of each sort. They are empty if the probe must not show payloads.
	Bad  string `json:"bad,omitempty"`
	Good string `json:"good,omitempty"`
	// BadAt and GoodAt are when the value last turned so, as Unix time in ms. GoodAt is 0 while the value is bad.
	BadAt   int64         `json:"bad_at,omitempty"`
	GoodAt  int64         `json:"good_at,omitempty"`
	Hold    time.Duration `json:"hold,omitempty"` // how long after GoodAt the match ends
	Matched bool          `json:"matched,omitempty"`
	Over    bool          `json:"over,omitempty"`    // the entry stays only until the file knows of its end
	Crossed string        `json:"crossed,omitempty"` // the words for the limit, if each device has its own
	List    string        `json:"list,omitempty"`    // see Check.listKey
	Item    string        `json:"item,omitempty"`    // see valueSample
	ownTimes

	identified  bool // Options.Identify was asked
	wasDeclared bool // this node has had its declaration
}

// ruleTable is the part of a deviceTable that only rules use.
type ruleTable struct {
	ruleFacts
	stored       ruleFacts                  // as last written to the file
	cleared      map[string]bool            // topics that were cleared since the last run
	unreadable   map[string]unreadableValue // by key, or by topic for a whole message; at most MaxListed
	format       payloadFormat
	checked      checkedDevices
	past         rulePast
	declarations uint64 // their revision at the last run
	unread       int    // messages since the last run that were too large to read whole

	waiting          map[string][]valueSample // by key, in the order of arrival
	waitingCount     int
	latest           map[string]*lastSample // by key
	hasTooManyLatest bool
	unjudged         map[string][]string // the names of devices by their problem, see followUsers
}

// unreadableValue is the latest value of a quantity, which the rule cannot judge.
type unreadableValue struct{ topic, words, hint string }

// ruleFacts is what is stored about a rule as a whole.
type ruleFacts struct {
	Seen    string `json:"seen,omitempty"`    // the Probe.scope in which a value was seen
	Cleared string `json:"cleared,omitempty"` // the rule's only topic, if no value has come since it was cleared
	Stale   string `json:"stale,omitempty"`   // see rulePast.stale
}

// value runs a rule. Its connection stays open between runs, and each message is judged when it arrives. A run that
// finds matches succeeds, and reports them in Result.Finding. It fails only if the rule cannot do its work.
func value(ctx context.Context, r *Run) error {
	t := &r.Probe.listener.table
	broken := r.takeEnd() // connect again at once, because a missed message may be the only one
	r.leaveFormerTopic()
	fresh, err := r.keepListening(ctx, r.Probe.hearValues)
	if err != nil {
		return err
	}
	if fresh {
		r.adopt(t, time.Now())
		if err := clock.Sleep(ctx, min(retainedQuiet, r.Timeout/2)); err != nil {
			return err
		}
	}
	r.catchUp(t, time.Now())
	undeclared := r.followDeclarations(t, time.Now())
	now := time.Now()
	r.awaitSenders(t)
	err = r.checkValues(t, now)
	r.identifyDevices(ctx, t)
	return cmp.Or(broken, r.takeDecryptError(), undeclared, err, r.checkDetectors(t))
}

// hearValues judges the values in a message. The table is locked.
func (p *Probe) hearValues(t *deviceTable, _ string, at time.Time, m *packet.Publish) {
	name := string(m.Topic())
	switch size := len(m.Payload()); {
	case isReplay(m), m.Retain() && p.users != nil && p.users.IsLeftOver(name):
		return
	case size > p.longestMessage() || len(name) > longestTopic:
		p.noteLongMessage(t, name)
		return
	case size == 0:
		p.noteCleared(t, name)
		t.rule.past.noteCleared(name)
		return
	case p.Each != "":
		p.hearPayload(t, at, m, nil)
		return
	}
	covered := p.readDeclared(name, m.Payload())
	if p.mayCoverUndeclared(name, m.Payload()) {
		covered = append(covered, p.readUndeclared(t, name, m.Payload())...)
	}
	p.noteFormat(t, name, m.Payload(), covered)
	if p.Time != "" && len(covered) > 0 {
		p.hearPayload(t, at, m, covered)
		return
	}
	for _, v := range t.rule.past.admit(covered, m, at, func(v *reading.Reading) verdict { return p.judgeOwn(v, "") }) {
		p.noteValue(t, &v, at, m.Retain())
	}
}

// mayCoverUndeclared spares a rule with a wide filter the decoding of most messages.
func (p *Probe) mayCoverUndeclared(name string, payload []byte) bool {
	if !p.hasAnyField() || p.Subscribe != WholeHome {
		return !p.isDeclared()
	}
	if p.Is == IsLowBattery {
		return strings.Contains(name, "battery") || bytes.Contains(payload, []byte("battery"))
	}
	mayName, _ := reading.Skim(name, payload)
	return mayName
}

// readUndeclared returns the fields of a message that the rule covers.
func (p *Probe) readUndeclared(t *deviceTable, name string, payload []byte) (covered []reading.Reading) {
	values, err := reading.Report(name, payload)
	if err != nil {
		t.rule.unread++
		return nil
	}
	for v := range values {
		if !p.covers(v.Quantity, v.Path) {
			continue
		}
		if len(covered) == maxCovered {
			t.rule.unread++
			break
		}
		covered = append(covered, v.Reading(name))
	}
	return slices.DeleteFunc(covered, func(v reading.Reading) bool { return p.distrusts(&v) })
}

func isReplay(m *packet.Publish) bool {
	for key := range m.User() {
		if string(key) == reading.ReplayProperty {
			return true
		}
	}
	return false
}

// noteCleared records an empty message, with which zigbee2mqtt gives up the topic of a renamed or removed device.
func (p *Probe) noteCleared(t *deviceTable, name string) {
	if !topic.HasWildcard(p.Subscribe) {
		t.rule.Cleared = name
	}
	t.rule.clear(name)
	maps.DeleteFunc(t.rule.unreadable, func(_ string, v unreadableValue) bool { return v.topic == name })
}

// clear lets the next run end the entries of a topic.
func (t *ruleTable) clear(name string) {
	if t.cleared == nil {
		t.cleared = map[string]bool{}
	}
	if len(t.cleared) < maxDevices {
		t.cleared[name] = true
	}
}

// judgeSample records a value that the rule covers. x has the terms of its device.
func (p *Probe) judgeSample(t *deviceTable, s *valueSample, x terms) {
	v := &s.Reading
	name := v.Topic
	at := s.at
	key := keyOf(v.Quantity)
	p.remember(t, key, s, x)
	if !x.isJudged() {
		t.rule.checked.remove(p.checkedName(s))
		delete(t.rule.unreadable, key)
		return
	}
	rule := p.with(x)
	verdict := rule.judge(v)
	if verdict == unreadable {
		p.noteUnreadable(t, key, v)
	}
	if verdict < good {
		return
	}
	t.rule.checked.add(p.scope, p.checkedName(s))
	t.rule.Seen = p.scope
	t.rule.Cleared = ""
	delete(t.rule.cleared, name)
	delete(t.rule.unreadable, key)
	d := t.all[key]
	p.endPulse(t, d, at)
	if d == nil || d.Value.Over {
		if verdict != bad && p.Silent == 0 {
			return
		}
		d = t.observe(key, &observation{Device: p.deviceOf(name), Field: v.Field, Path: v.Path, Unit: v.Unit}, at)
		if d == nil {
			return
		}
	}
	d.Value.Topic = name
	d.Value.List = p.listKey()
	d.Value.Item = s.item
	if verdict == bad {
		d.Value.Crossed = rule.crossedOwn(v.Text)
	}
	d.Value.setTitle(v.Title)
	d.Value.Device = cmp.Or(v.Device, d.Value.Device)
	text := v.Text
	if p.hidesValues() {
		text = ""
	}
	switch {
	case p.Silent > 0:
		p.noteUpdate(t, key, text, at, s.retained)
	case verdict == barelyGood && (d.Value.Matched || d.Gone):
	case s.taken != 0 && (verdict == bad || d.Value.Taken != 0):
		p.noteTimed(t, d, s, verdict == bad, text)
	case verdict == bad:
		p.noteBad(t, d, text, at)
	default:
		p.noteGood(t, d, text, at)
	}
}

func (p *Probe) noteUnreadable(t *deviceTable, key string, v *reading.Reading) {
	words := p.deviceOf(v.Topic) + ": the rule cannot read " + v.Label()
	if !p.hidesValues() {
		words += fmt.Sprintf(", which is %.40q", v.Text)
	}
	const hint = "let the device send a number such as 12.5 without a unit, or true and false"
	t.rule.noteUnreadable(key, unreadableValue{v.Topic, words, hint})
}

func (t *ruleTable) noteUnreadable(key string, v unreadableValue) {
	if t.unreadable == nil {
		t.unreadable = map[string]unreadableValue{}
	}
	delete(t.unreadable, key)
	if len(t.unreadable) < MaxListed {
		t.unreadable[key] = v
	}
}

// hidesValues reports whether payloads must stay out of results and files.
func (p *Probe) hidesValues() bool { return p.discreet || p.device != nil }

// observe begins the entry of a quantity. It returns nil if the table is full. mu is held.
func (t *deviceTable) observe(key string, o *observation, at time.Time) *device {
	before := t.all[key]
	if before == nil && !t.makeRoom() {
		t.tooMany = true
		return nil
	}
	d := t.add(key, at)
	d.Unheard = false
	d.Away = at.UnixMilli()
	d.Value = o
	o.BadAt = d.Away
	if before != nil && before.stored.known && !before.stored.over {
		d.stored = durableState{known: true, replaced: true}
	}
	return d
}

// deviceOf returns the name of the device that publishes on a topic. All topics of a Tasmota or Shelly give one name.
func (p *Probe) deviceOf(name string) string {
	if p.oneDevice != "" {
		return p.oneDevice
	}
	if p.declarations != nil && p.Subscribe == WholeHome {
		name = cmp.Or(p.declarations.ListedName(name), name)
	}
	fixedLevels := func(filter string) string {
		var levels []string
		for level := range topic.Levels(filter) {
			if level != "+" {
				levels = append(levels, level)
			}
		}
		return strings.Join(levels, "/")
	}
	filter := reading.FilterOf(name)
	return cmp.Or(fixedLevels(deviceName(p.Subscribe, filter)), fixedLevels(filter), name)
}

// noteUpdate records a value for a rule with Silent. A retained value may be old, so it is no update.
func (p *Probe) noteUpdate(t *deviceTable, key, text string, at time.Time, retained bool) {
	d, _ := t.hear(key, at, retained)
	if awaited := t.all[awaitedKey]; awaited != nil && !awaited.Value.Over {
		p.endMatch(t, awaited, Recovered, "a value has come", at)
		awaited.Value.Over = true
	}
	if retained {
		return
	}
	d.Value.Good = text
	if d.Value.Matched {
		p.endMatch(t, d, Recovered, p.goodWords(d.Value), at)
	}
	d.Gone = false
	d.Away = at.UnixMilli()
}

func (p *Probe) noteBad(t *deviceTable, d *device, text string, at time.Time) {
	o := d.Value
	if o.GoodAt != 0 {
		o.BadAt = at.UnixMilli()
		o.GoodAt = 0
	}
	o.Bad = text
	d.Heard = at.UnixMilli()
	p.matchIfDue(t, d, at)
}

func (p *Probe) noteGood(t *deviceTable, d *device, text string, at time.Time) {
	o := d.Value
	p.matchIfDue(t, d, at)
	if !o.Matched {
		o.Over = true
		return
	}
	o.Good = text
	if o.GoodAt != 0 {
		return
	}
	o.GoodAt = at.UnixMilli()
	o.Hold = p.holdAfter(time.Duration(o.GoodAt-d.Heard) * time.Millisecond)
}

// holdAfter returns how long a value must be good to end a match. interval is the time between its last two readings.
func (p *Probe) holdAfter(interval time.Duration) time.Duration {
	if !p.hasLimit() {
		return max(p.For, leastHold)
	}
	return max(p.For, leastHold, min(holdIntervals*interval, longestIntervalHold))
}

// matchIfDue begins the match of a value that has been bad for long enough.
func (p *Probe) matchIfDue(t *deviceTable, d *device, now time.Time) {
	if !d.Value.Matched && !d.Gone && (p.For == 0 || t.time(now)-d.Listened >= p.For) {
		d.Value.Matched = true
	}
}

// endIfAccepted ends the entry of a value that a changed limit accepts. rule has the limits of the value's device.
func (p *Probe) endIfAccepted(t *deviceTable, d *device, rule *Check, now time.Time) {
	o := d.Value
	switch verdict := rule.judgeText(o.Bad); {
	case o.Bad == "" || verdict == bad:
		return
	case verdict >= good && rule.hasLimit():
		p.endMatch(t, d, WithinNewLimit, o.label()+" is "+p.describe(o, o.Bad)+", within the new limit", now)
	default: // the rule looks for something else now, which says nothing about the value
		p.endMatch(t, d, NotSelected, endRule, now)
	}
	o.Over = true
}

// adopt ends the entries that an earlier form of the rule has left, unless the present form would have made them too.
func (r *Run) adopt(t *deviceTable, now time.Time) {
	filter := r.filter()
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, d := range t.all {
		o := d.Value
		isCovered := o.Topic == filter
		if key != awaitedKey {
			isCovered = r.coversEntry(filter, o)
		}
		if key != awaitedKey && !reading.IsDeclared(o.Field) && o.List == "" {
			o.Device = r.deviceOf(o.Topic)
		}
		if r.Time == "" {
			o.ownTimes = ownTimes{}
		}
		if !r.hasOwnLimits() {
			o.Crossed = ""
		}
		if !isCovered {
			r.endMatch(t, d, NotSelected, endRule, now)
			o.Over = true
		} else if !r.hasAnyField() && !r.hasOwnLimits() {
			r.endIfAccepted(t, d, &r.Check, now)
		}
	}
}

func (p *Probe) coversEntry(filter string, o *observation) bool {
	return (p.isDeclared() || isDevice(filter, o.Topic)) && p.covers(o.quantity(), o.Path) && o.List == p.listKey()
}

func (o *observation) label() string { return cmp.Or(o.Label, o.Title, o.quantity().Label()) }

func (o *observation) setTitle(title string) {
	if o.Title != title {
		o.Title = title
		o.Label = ""
		o.identified = false
	}
}

func (o *observation) quantity() reading.Quantity {
	return reading.Quantity{Filter: reading.FilterOf(o.Topic), Field: o.Field}
}

// checkValues begins and ends the matches that are due, and reports all matches.
func (r *Run) checkValues(t *deviceTable, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.judgeSettled(t, now)
	if len(t.rule.cleared) > 0 {
		t.rule.forgetSamples(func(s *valueSample) bool { return t.rule.cleared[s.Topic] })
	}
	r.followUsers(t, now)
	if awaited := t.all[awaitedKey]; r.Silent > 0 && t.rule.Seen != r.scope && (awaited == nil || awaited.Value.Over) {
		t.observe(awaitedKey, &observation{Device: cmp.Or(r.oneDevice, r.filter()), Topic: r.filter()}, now)
	}
	cleared := t.rule.cleared
	t.rule.cleared = nil
	for key, d := range t.all {
		r.endPulse(t, d, now)
		switch o := d.Value; {
		case o.Over:
			if !d.stored.known || d.stored.over {
				delete(t.all, key)
			}
		case cleared[o.Topic] && o.Matched && !d.Reported: // this run reports the match, and the next one ends it
			d.Reported = true
			t.rule.clear(o.Topic)
		case cleared[o.Topic]:
			r.endMatch(t, d, TopicCleared, "", now)
			o.Over = true
		case r.Silent > 0:
			r.checkUpdates(t, key, d, now)
		default:
			r.checkValue(t, d, now)
		}
	}
	r.report(t)
	return r.ruleFailure(t)
}

func (r *Run) checkUpdates(t *deviceTable, key string, d *device, now time.Time) {
	quiet := t.time(now) - d.Listened
	isOverdue := r.stillMonitored(t, key, d, now, quiet) && quiet > r.Silent+d.grace(r.Silent)
	if !isOverdue {
		r.endMatch(t, d, WithinNewLimit, "", now) // an update would have ended the match already
	}
	d.Value.Matched = isOverdue
	d.Reported = isOverdue
	t.noteSilence(d, quiet, r.Silent, now)
}

// checkValue ends a match only after a run has reported it, so that no short match is missed.
func (r *Run) checkValue(t *deviceTable, d *device, now time.Time) {
	o := d.Value
	r.matchIfDue(t, d, now)
	if d.Reported && o.hasRecovered(now) {
		if last := t.rule.latest[keyOf(o.quantity())]; last != nil { // a device may send the same readings again
			last.reported = append(last.reported[max(len(last.reported)-maxEarlier+1, 0):], period{From: d.Away, To: o.GoodAt})
		}
		r.endMatch(t, d, Recovered, r.goodWords(o), time.UnixMilli(o.GoodAt))
		o.Over = true
		return
	}
	d.Reported = o.Matched
	t.noteAbsence(d, t.time(now)-d.Listened, r.For, now)
}

// ruleFailure returns why the rule cannot do its work, or nil.
func (r *Run) ruleFailure(t *deviceTable) error {
	t.tooMany = t.tooMany && len(t.all) >= maxDevices
	switch {
	case t.tooMany || t.rule.hasTooManyLatest:
		text := fmt.Sprintf("more than %d values: further ones are not watched", maxDevices)
		return &failure{FailLimit, text, "divide the devices among several rules"}
	case t.rule.Cleared == r.filter():
		text := "the topic " + t.rule.Cleared + " was cleared, and no value has come since"
		return &failure{FailResponse, text, "was the device renamed or removed? Then remove this rule, and add one for the new name"}
	case len(t.rule.unjudged) > 0:
		return t.rule.unjudgedFailure()
	case len(t.rule.unreadable) > 0:
		first := t.rule.unreadable[slices.Min(slices.Collect(maps.Keys(t.rule.unreadable)))]
		return &failure{FailResponse, first.words, first.hint}
	case t.rule.Seen != r.scope && t.rule.format.scope == r.scope && t.rule.format.fault != "":
		return &failure{FailResponse, t.rule.format.fault, "a rule with a field needs JSON, and a rule without one needs only the value"}
	}
	return nil
}

// forgetValues hides the entries of a device until their values are good again. The table is locked.
func (p *Probe) forgetValues(t *deviceTable, name string) error {
	err := fmt.Errorf("forget %.100q: %w", name, ErrNoDevice)
	if t.rule.forgetSamples(func(s *valueSample) bool { return s.Device == name }) {
		maps.DeleteFunc(t.rule.unreadable, func(_ string, v unreadableValue) bool { return p.deviceOf(v.topic) == name })
		err = nil
	}
	for key, d := range t.all {
		o := d.Value
		if o.Device != name || o.Over {
			continue
		}
		err = nil
		p.endMatch(t, d, Forgotten, "", time.Now())
		if o.GoodAt != 0 { // the good value has come already
			o.Over = true
		} else if !d.Gone {
			t.remove(key, d)
		}
	}
	return err
}
