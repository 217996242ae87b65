package series

import (
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// Reader finds the values of a device, and applies its discovery messages to them.
type Reader struct {
	Device
	Declarations *declared.Index
	Sender       current.Sender // of its messages
}

// Combine returns the device's declared values, and the others that it has sent.
func (x Reader) Combine(sent []current.Value, values declared.Values) []DeviceSeries {
	all := Of(slices.DeleteFunc(sent, func(v current.Value) bool {
		mayBeReplaced := x.IsDeclared || (x.Declarations != nil && IsCommanded(x.Declarations, v.Topic))
		return reading.IsDeclared(v.Field) || (mayBeReplaced && IsReplaced(x.Declarations, &v, values))
	}))
	if !x.IsDeclared {
		return all
	}
	for _, e := range x.Entities {
		if v := values[e.Field]; v != nil {
			s := declaredSeries(v, e, values)
			s.Field = x.Declarations.PayloadField(s.Key, s.Topic)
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
			all[i].Field = s.Quantity().Field
		}
	}
}

// ValuesIn returns the values in one message of the device.
func (x Reader) ValuesIn(m current.Message) []DeviceSeries {
	values := declared.Values{}
	for _, r := range x.readDeclared(m, nil) {
		values[r.Field] = new(current.ValueAt(r, time.Now().UnixMilli())) // so that it does not count as expired
	}
	all := x.Combine(current.ValuesIn(m), values)
	for i := range all {
		all[i].At = time.UnixMilli(m.Millis).UTC()
	}
	return all
}

// readDeclared returns the declared values in a message of the device.
func (x Reader) readDeclared(m current.Message, wants func(field string) bool) []reading.Reading {
	if !x.IsDeclared || !current.HasValues(m.Topic, len(m.Payload)) {
		return nil
	}
	return slices.DeleteFunc(x.Declarations.Read(&m, x.Sender, wants), func(r reading.Reading) bool { return r.Text == "" })
}

func declaredSeries(v *current.Value, e *declared.Entity, values declared.Values) DeviceSeries {
	s := New(v)
	s.entity = e
	s.Key = e.Field
	s.Name = e.Name
	if !v.Raw && !s.Alarm && !s.Low { // an owner who looks later must still see a low battery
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

// UnreadDeclaration describes a declaration of the device that finds no value on a topic with values, or returns "".
func (x Reader) UnreadDeclaration(shown []DeviceSeries, values declared.Values) string {
	isAsked := map[string]bool{}
	for _, s := range shown {
		if isAsked[s.Topic] {
			continue
		}
		isAsked[s.Topic] = true
		entities := slices.DeleteFunc(slices.Clone(x.Declarations.On(s.Topic)), func(e *declared.Entity) bool {
			return e.IsAvailability() || x.Declarations.DeviceOf(e.Field).From.User != x.Sender.User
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

// IsCommanded reports whether a declared value shares its topic with commands. Its last sender may then be any app.
func IsCommanded(x *declared.Index, topic string) bool {
	return slices.ContainsFunc(x.On(topic), func(e *declared.Entity) bool { return e.Commanded })
}

// IsReplaced reports whether a declared value takes the place of an undeclared one.
func IsReplaced(x *declared.Index, v *current.Value, values declared.Values) bool {
	if e := x.Replacing(&v.Reading, v.Sender); e != nil && values[e.Field] != nil {
		return true
	}
	return v.IsDetector() && slices.ContainsFunc(x.On(v.Topic), func(e *declared.Entity) bool {
		same := values[e.Field]
		return same != nil && same.Path == v.Path && same.Hazard() == v.Hazard() && same.Detection() == v.Detection()
	})
}
