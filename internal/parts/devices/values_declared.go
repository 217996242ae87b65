package devices

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// shown has the values of a device, in no order.
type shown struct {
	series     []DeviceSeries
	incomplete string // why values may be missing or old
}

// shownValues returns the values of some devices: the declared ones, and those that no declared one replaces.
func (a *API) shownValues(some ...*subject) []shown {
	wanted := each(some, (*subject).selection)
	values := a.values.DeclaredValues()
	all := make([]shown, len(some))
	for i, found := range a.values.FindValues(wanted...) {
		x := some[i]
		all[i] = shown{x.combine(found.Values, values), found.Incomplete}
		a.setStaleTimes(x, all[i].series)
		if x.source == fromDeclaration && len(all[i].series) > 0 { // nothing was selected for it
			all[i].incomplete = ""
		}
		if x.declarations.IsIncomplete(current.Sender{Client: x.ID, User: x.User}) {
			all[i].incomplete = "the device's discovery messages have reached their memory limit, so devices and values may be missing"
		}
	}
	return all
}

// setStaleTimes sets from when each value of a device can be superseded: after a day, or once the history has dropped
// it. A value that a rule matches keeps its place.
func (a *API) setStaleTimes(x *subject, all []DeviceSeries) {
	limit := day
	if keep := a.values.KeepsFor(); keep > 0 {
		limit = min(limit, keep)
	}
	isMatched := map[reading.Quantity]bool{}
	if m := a.runningMonitor(); m != nil && x.matches() != nil {
		for _, rule := range m.Rules() {
			for _, match := range rule.Matches {
				isMatched[match.Quantity()] = true
			}
		}
	}
	for i, s := range all {
		if !isMatched[s.quantity()] {
			all[i].staleAt = s.At.Add(limit)
		}
	}
}

// combine returns the device's declared values, and the others that it has sent.
func (x *subject) combine(sent []current.Value, values declared.Values) []DeviceSeries {
	all := seriesOf(slices.DeleteFunc(sent, func(v current.Value) bool {
		mayBeReplaced := x.declared() != nil || (x.declarations != nil && isCommanded(x.declarations, v.Topic))
		return reading.IsDeclared(v.Field) || (mayBeReplaced && isReplaced(x.declarations, &v, values))
	}))
	if x.declared() == nil {
		return all
	}
	for _, e := range x.declared().entities {
		if v := values[e.Field]; v != nil {
			s := declaredSeries(v, e, values)
			s.Field = x.declarations.PayloadField(s.Key, s.Topic)
			all = append(all, s)
		}
	}
	keepFieldsUnique(all)
	return all
}

// keepFieldsUnique gives a declared value its key as the field, if another value has the same filter and field.
func keepFieldsUnique(all []DeviceSeries) {
	uses := map[reading.Quantity]int{}
	for _, s := range all {
		uses[reading.Quantity{Filter: s.Filter, Field: s.Field}]++
	}
	for i, s := range all {
		if uses[reading.Quantity{Filter: s.Filter, Field: s.Field}] > 1 {
			all[i].Field = s.quantity().Field
		}
	}
}

// valuesIn returns the values in one message of the device.
func (x *subject) valuesIn(m current.Message) []DeviceSeries {
	values := declared.Values{}
	for _, r := range x.readDeclared(m, nil) {
		values[r.Field] = new(current.ValueAt(r, time.Now().UnixMilli())) // so that it does not count as expired
	}
	all := x.combine(current.ValuesIn(m), values)
	for i := range all {
		all[i].At = time.UnixMilli(m.Millis).UTC()
	}
	return all
}

// readDeclared returns the declared values in a message of the device.
func (x *subject) readDeclared(m current.Message, wants func(field string) bool) []reading.Reading {
	if x.declared() == nil || !current.HasValues(m.Topic, len(m.Payload)) {
		return nil
	}
	return slices.DeleteFunc(x.declarations.Read(&m, x.sender, wants), func(r reading.Reading) bool { return r.Text == "" })
}

func declaredSeries(v *current.Value, e *declared.Entity, values declared.Values) DeviceSeries {
	s := newSeries(v)
	s.entity = e
	s.Key = e.Field
	s.Name = e.Name
	if !v.Raw && !s.Alarm && !s.Low { // an owner who looks later must still see an alarm
		s.Value, _ = e.TextAt(s.Value, v.At, time.Now())
	}
	s.Meaning = e.Meaning(s.Value)
	if v.Raw {
		s.Meaning = ""
		s.Raw = true
	}
	hasExpired := e.Expiry > 0 && time.Since(v.At) > time.Duration(e.Expiry)*time.Second
	s.failed = s.failed || hasExpired || values.Available(e).Text == declared.Off
	return s
}

// unreadDeclaration describes a declaration of the device that finds no value on a topic with values, or returns "".
func (a *API) unreadDeclaration(x *subject, shown []DeviceSeries) string {
	values := a.values.DeclaredValues()
	isAsked := map[string]bool{}
	for _, s := range shown {
		if isAsked[s.Topic] {
			continue
		}
		isAsked[s.Topic] = true
		entities := slices.DeleteFunc(slices.Clone(x.declarations.On(s.Topic)), func(e *declared.Entity) bool {
			return e.IsAvailability() || x.declarations.DeviceOf(e.Field).From.User != x.sender.User
		})
		if len(entities) == 0 || slices.ContainsFunc(entities, func(e *declared.Entity) bool { return values[e.Field] != nil }) {
			continue
		}
		e := entities[0]
		text := fmt.Sprintf("the discovered value %q has not appeared in messages on %q", e.Name, s.Topic)
		if e.Template != "" {
			text += fmt.Sprintf("; its template is %.100q", e.Template)
		}
		if e.IsBinary() {
			text += fmt.Sprintf("; it expects %q or %q", e.On, e.Off)
		}
		return text
	}
	return ""
}

// mainClasses has the entry of mainNames for the declared classes that are not in that list themselves.
var mainClasses = map[string]string{
	"door": "contact", "window": "contact", "opening": "contact", "garage_door": "contact", "moisture": "soil_moisture",
	"carbon_dioxide": "co2", "atmospheric_pressure": "pressure",
}

func rankOfDeclared(s *DeviceSeries) int {
	e := s.entity
	name := cmp.Or(mainClasses[e.Class], e.Class)
	if slices.Contains(strings.Fields("switch light lock cover"), e.Component) {
		name = "state"
	}
	switch i := slices.Index(mainNames, name); {
	case s.Alarm:
		return rankAlarm
	case e.Minor && !s.Low:
		return rankHousekeeping
	case s.isDetector:
		return rankDetector
	case s.Raw:
		return rankMinor
	case i >= 0:
		return rankMain + i
	case s.Numeric:
		return rankNumber
	}
	return rankText
}
