package rule

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file follows a value from its message to the start and the end of its match.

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

	// tableFilter is the filter of a rule's table, whose keys do not depend on the rule's own filter.
	tableFilter = "-"
	// awaitedKey is the key of the entry that stands for the first value of a rule with Silent, until that value comes.
	awaitedKey = "-"
)

// unreadableValue is the latest value of a quantity, which the rule cannot judge.
type unreadableValue struct{ topic, words, hint string }

// hearValues judges the values in a message. The table is locked.
func (r *Rule) hearValues(_ string, at time.Time, m *packet.Publish) {
	name := string(m.Topic())
	switch size := len(m.Payload()); {
	case isReplay(m), r.past.isOutdatedCopy(m, at), m.Retain() && r.Users != nil && r.Users.IsLeftOver(name):
		return
	case size > r.longestMessage() || len(name) > longestTopic:
		r.noteLongMessage(name)
		return
	case size == 0:
		r.noteCleared(name)
		r.past.noteCleared(name)
		return
	case r.Each != "":
		r.readerOf(m, at).hearPayload(nil)
		return
	}
	covered := r.readDeclared(name, m.Payload())
	if r.mayCoverUndeclared(name, m.Payload()) {
		covered = append(covered, r.readUndeclared(name, m.Payload())...)
	}
	r.noteFormat(name, m.Payload(), covered)
	if r.Time != "" && len(covered) > 0 {
		r.readerOf(m, at).hearPayload(covered)
		return
	}
	for _, v := range r.past.admit(covered, m, at, func(v *reading.Reading) verdict { return r.judgeOwn(v, "") }) {
		r.noteSample(&valueSample{Reading: v, at: at, taken: firstAccepted(m, at), retained: m.Retain()})
	}
}

// mayCoverUndeclared spares a rule with a wide filter the decoding of most messages.
func (r *Rule) mayCoverUndeclared(name string, payload []byte) bool {
	if !r.hasAnyField() || r.Subscribe != WholeHome {
		return !r.isDeclared()
	}
	if r.Is == IsLowBattery {
		return strings.Contains(name, "battery") || bytes.Contains(payload, []byte("battery"))
	}
	mayName, _ := reading.Skim(name, payload)
	return mayName
}

// readUndeclared returns the fields of a message that the rule covers.
func (r *Rule) readUndeclared(name string, payload []byte) (covered []reading.Reading) {
	values, err := reading.Report(name, payload)
	if err != nil {
		r.unread++
		return nil
	}
	for v := range values {
		if !r.covers(v.Quantity, v.Path) {
			continue
		}
		if len(covered) == maxCovered {
			r.unread++
			break
		}
		covered = append(covered, v.Reading(name))
	}
	return slices.DeleteFunc(covered, func(v reading.Reading) bool { return r.distrusts(&v) })
}

func isReplay(m *packet.Publish) bool {
	for key := range m.User() {
		if string(key) == reading.ReplayProperty {
			return true
		}
	}
	return false
}

// firstAccepted returns when the first broker has accepted a message that has waited behind a bridge, in Unix ms. It
// returns 0 for other messages.
func firstAccepted(m *packet.Publish, arrived time.Time) int64 {
	for key, value := range m.User() {
		if string(key) != reading.TimeProperty {
			continue
		}
		if ms, err := strconv.ParseInt(string(value), 10, 64); err == nil && ms > 0 && ms < arrived.UnixMilli() {
			return ms
		}
	}
	return 0
}

// noteCleared records an empty message, with which zigbee2mqtt gives up the topic of a renamed or removed device.
func (r *Rule) noteCleared(name string) {
	if !topic.HasWildcard(r.Subscribe) {
		r.Facts.Cleared = name
	}
	r.clear(name)
	maps.DeleteFunc(r.unreadable, func(_ string, v unreadableValue) bool { return v.topic == name })
}

// clear lets the next run end the entries of a topic.
func (r *Rule) clear(name string) {
	if r.cleared == nil {
		r.cleared = map[string]bool{}
	}
	if len(r.cleared) < track.MaxDevices {
		r.cleared[name] = true
	}
}

// judgeSample records a value that the rule covers. x has the terms of its device.
func (r *Rule) judgeSample(s *valueSample, x terms) {
	v := &s.Reading
	name := v.Topic
	at := s.at
	key := keyOf(v.Quantity)
	r.remember(key, s, x)
	if !x.isJudged() {
		r.checked.remove(r.checkedName(s))
		delete(r.unreadable, key)
		return
	}
	rule := r.with(x)
	verdict := rule.judge(v)
	if verdict == unreadable {
		r.noteUnreadable(key, v)
	}
	if verdict < good {
		return
	}
	r.checked.add(r.checkedName(s))
	r.Facts.Seen = r.scope
	r.Facts.Cleared = ""
	delete(r.cleared, name)
	delete(r.unreadable, key)
	d := r.All[key]
	r.endPulse(d, at)
	if d == nil || d.Over {
		if verdict != bad && r.Silent == 0 {
			return
		}
		d = r.observe(key, observation{Device: r.deviceOf(name), Field: v.Field, Path: v.Path, Unit: v.Unit}, at)
		if d == nil {
			return
		}
	}
	d.Topic = name
	d.List = r.listKey()
	d.Item = s.item
	if verdict == bad {
		d.Crossed = rule.crossedOwn(v.Text)
	}
	d.setTitle(v.Title)
	d.Device = cmp.Or(v.Device, d.Device)
	text := v.Text
	if r.probe.HidesPayloads() {
		text = ""
	}
	if r.Time == "" && s.taken == 0 { // the backlog is over
		d.Lag = 0
	} else if r.Time == "" { // a bridge keeps the order, whatever the clock at its far end does
		s.taken = max(s.taken, d.Taken)
	}
	switch {
	case r.Silent > 0:
		r.noteUpdate(key, text, at, s.retained)
	case verdict == barelyGood && (d.Matched || d.Gone):
	case s.taken != 0 && (verdict == bad || d.Taken != 0):
		r.noteTimed(d, s, verdict == bad, text)
	case verdict == bad:
		r.noteBad(d, text, at)
	default:
		r.noteGood(d, text, at)
	}
}

func (r *Rule) noteUnreadable(key string, v *reading.Reading) {
	words := r.deviceOf(v.Topic) + ": the rule cannot read " + v.Label()
	if !r.probe.HidesPayloads() {
		words += fmt.Sprintf(", which is %.40q", v.Text)
	}
	const hint = "let the device send a number such as 12.5 without a unit, or true and false"
	r.keepUnreadable(key, unreadableValue{v.Topic, words, hint})
}

func (r *Rule) keepUnreadable(key string, v unreadableValue) {
	delete(r.unreadable, key)
	if len(r.unreadable) < probe.MaxListed {
		r.unreadable[key] = v
	}
}

// deviceOf returns the name of the device that publishes on a topic. All topics of a Tasmota or Shelly give one name.
func (r *Rule) deviceOf(name string) string {
	if r.OneDevice != "" {
		return r.OneDevice
	}
	if r.Declarations != nil && r.Subscribe == WholeHome {
		name = cmp.Or(r.Declarations.ListedName(name), name)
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
	return cmp.Or(fixedLevels(track.DeviceName(r.Subscribe, filter)), fixedLevels(filter), name)
}

// noteUpdate records a value for a rule with Silent. A retained value may be old, so it is no update.
func (r *Rule) noteUpdate(key, text string, at time.Time, retained bool) {
	d, _ := r.Hear(key, at, retained)
	if awaited := r.All[awaitedKey]; awaited != nil && !awaited.Over {
		r.endMatch(awaited, probe.Recovered, "a value has come", at)
		awaited.Over = true
	}
	if retained {
		return
	}
	d.Good = text
	if d.Matched {
		r.endWell(d, probe.Recovered, r.goodEvidence(d), at)
	}
	d.Gone = false
	d.Away = at.UnixMilli()
}

func (r *Rule) noteBad(d *entry, text string, at time.Time) {
	if d.GoodAt != 0 {
		d.BadAt = at.UnixMilli()
		d.GoodAt = 0
	}
	r.hasStayedGood = false
	d.Bad = text
	d.Heard = at.UnixMilli()
	r.matchIfDue(d, at)
}

func (r *Rule) noteGood(d *entry, text string, at time.Time) {
	r.matchIfDue(d, at)
	if !d.Matched {
		d.Over = true
		return
	}
	d.Good = text
	if d.GoodAt != 0 {
		return
	}
	d.GoodAt = at.UnixMilli()
	d.Hold = r.holdAfter(time.Duration(d.GoodAt-d.Heard) * time.Millisecond)
}

// holdAfter returns how long a value must be good to end a match. interval is the time between its last two readings.
func (r *Rule) holdAfter(interval time.Duration) time.Duration {
	if !r.hasLimit() {
		return max(r.For, leastHold)
	}
	return max(r.For, leastHold, min(holdIntervals*interval, longestIntervalHold))
}

// matchIfDue begins the match of a value that has been bad for long enough.
func (r *Rule) matchIfDue(d *entry, now time.Time) {
	if !d.Matched && !d.Gone && (r.For == 0 || r.ListeningTime(now)-d.Listened >= r.For) {
		d.Matched = true
	}
}

// endIfAccepted ends the entry of a value that a changed limit accepts. rule has the limits of the value's device.
func (r *Rule) endIfAccepted(d *entry, rule *settings, now time.Time) {
	switch verdict := rule.judgeText(d.Bad); {
	case d.Bad == "" || verdict == bad:
		return
	case verdict >= good && rule.hasLimit():
		accepted := probe.Evidence{Name: d.label(), State: r.describe(d, d.Bad), Detail: ", within the new limit"}
		r.endWell(d, probe.WithinNewLimit, accepted, now)
	default: // the rule looks for something else now, which says nothing about the value
		r.endMatch(d, probe.NotSelected, probe.RuleChanged, now)
	}
	d.Over = true
}

// adopt ends the entries that an earlier form of the rule has left, unless the present form would have made them too.
func (r *run) adopt(now time.Time) {
	filter := r.filter()
	r.Lock()
	defer r.Unlock()
	for key, d := range r.All {
		isCovered := d.Topic == filter
		if key != awaitedKey {
			isCovered = r.coversEntry(filter, d)
		}
		if key != awaitedKey && !reading.IsDeclared(d.Field) && d.List == "" {
			d.Device = r.deviceOf(d.Topic)
		}
		if !r.hasOwnLimits() {
			d.Crossed = ""
		}
		if !isCovered {
			r.endMatch(d, probe.NotSelected, probe.RuleChanged, now)
			d.Over = true
		} else if !r.hasAnyField() && !r.hasOwnLimits() {
			r.endIfAccepted(d, r.settings, now)
		}
	}
}

func (r *Rule) coversEntry(filter string, d *entry) bool {
	return (r.isDeclared() || track.IsDevice(filter, d.Topic)) && r.covers(d.quantity(), d.Path) && d.List == r.listKey()
}

// checkValues begins and ends the matches that are due, and reports all matches.
func (r *run) checkValues(now time.Time) error {
	r.Lock()
	defer r.Unlock()
	r.judgeSettled(now)
	if len(r.cleared) > 0 {
		r.forgetSamples(func(s *valueSample) bool { return r.cleared[s.Topic] })
	}
	r.followUsers(now)
	if awaited := r.All[awaitedKey]; r.Silent > 0 && r.Facts.Seen != r.scope && (awaited == nil || awaited.Over) {
		r.observe(awaitedKey, observation{Device: cmp.Or(r.OneDevice, r.filter()), Topic: r.filter()}, now)
	}
	cleared := r.cleared
	r.cleared = nil
	for key, d := range r.All {
		r.endPulse(d, now)
		switch {
		case d.Over:
			if !d.stored.known || d.stored.over {
				delete(r.All, key)
			}
		case cleared[d.Topic] && d.Matched && !d.Reported: // this run reports the match, and the next one ends it
			d.Reported = true
			r.clear(d.Topic)
		case cleared[d.Topic]:
			r.endMatch(d, probe.TopicCleared, "", now)
			d.Over = true
		case r.Silent > 0:
			r.checkUpdates(key, d, now)
		default:
			r.checkValue(d, now)
		}
	}
	r.report()
	return r.failure()
}

func (r *run) checkUpdates(key string, d *entry, now time.Time) {
	quiet := r.ListeningTime(now) - d.Listened
	isOverdue := r.StillMonitored(key, d, now, quiet) && quiet > r.Silent+d.Grace(r.Silent)
	if !isOverdue {
		r.endMatch(d, probe.WithinNewLimit, "", now) // an update would have ended the match already
	}
	d.Matched = isOverdue
	d.Reported = isOverdue
	r.NoteSilence(&d.Entry, quiet, r.Silent, now)
}

// checkValue ends a match only after a run has reported it, so that no short match is missed.
func (r *run) checkValue(d *entry, now time.Time) {
	r.matchIfDue(d, now)
	if d.Reported && d.hasRecovered(now) {
		if last := r.latest[keyOf(d.quantity())]; last != nil { // a device may send the same readings again
			last.reported = append(last.reported[max(len(last.reported)-maxEarlier+1, 0):], period{From: d.Away, To: d.GoodAt})
		}
		r.endWell(d, probe.Recovered, r.goodEvidence(d), time.UnixMilli(d.GoodAt))
		d.Over = true
		return
	}
	d.Reported = d.Matched
	r.NoteAbsence(&d.Entry, r.ListeningTime(now)-d.Listened, r.For, now)
}

// failure returns why the rule cannot do its work, or nil.
func (r *run) failure() error {
	switch {
	case r.HasRefused(len(r.All)) || r.hasTooManyLatest:
		text := fmt.Sprintf("more than %d values: further ones are not watched", track.MaxDevices)
		return probe.Fail(probe.FailLimit, text, "divide the devices among several rules")
	case r.Facts.Cleared == r.filter():
		text := "the topic " + r.Facts.Cleared + " was cleared, and no value has come since"
		const hint = "was the device renamed or removed? Then remove this rule, and add one for the new name"
		return probe.Fail(probe.FailResponse, text, hint)
	case len(r.unjudged) > 0:
		return r.unjudgedFailure()
	case len(r.unreadable) > 0:
		first := r.unreadable[slices.Min(slices.Collect(maps.Keys(r.unreadable)))]
		return probe.Fail(probe.FailResponse, first.words, first.hint)
	case r.Facts.Seen != r.scope && r.format.fault != "":
		const hint = "a rule with a field needs JSON, and a rule without one needs only the value"
		return probe.Fail(probe.FailResponse, r.format.fault, hint)
	}
	return nil
}

// RemoveDevice implements track.Tracker.
func (r *Rule) RemoveDevice(x track.Removal) {
	r.Lock()
	defer r.Unlock()
	for key, d := range r.All {
		if !d.Over && key != awaitedKey && (x.Topics[d.Topic] || x.Fields[d.Field]) {
			r.endMatch(d, probe.DeviceRemoved, "", time.Now())
			d.Over = true
		}
	}
}

// Forget implements track.Tracker. It hides the entries of a device until their values are good again.
func (r *Rule) Forget(name string) error {
	r.Lock()
	defer r.Unlock()
	err := fmt.Errorf("forget %.100q: %w", name, track.ErrNoDevice)
	if r.forgetSamples(func(s *valueSample) bool { return s.Device == name }) {
		maps.DeleteFunc(r.unreadable, func(_ string, v unreadableValue) bool { return r.deviceOf(v.topic) == name })
		err = nil
	}
	for key, d := range r.All {
		if d.Device != name || d.Over {
			continue
		}
		err = nil
		r.endMatch(d, probe.Forgotten, "", time.Now())
		if d.GoodAt != 0 { // the good value has come already
			d.Over = true
		} else if !d.Gone {
			r.Remove(key, d)
		}
	}
	return err
}
