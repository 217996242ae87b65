package reading

import (
	"cmp"
	"slices"
	"strings"
)

// Quantity identifies what one sensor measures: a topic, and a path in its payloads. Tasmota and Shelly are the
// exceptions, because they report one quantity on several topics.
type Quantity struct {
	Filter string // matches the topics of the quantity
	Field  string // its path, without a vendor's envelope; "" if the value is the whole payload
}

// QuantityOf returns the quantity at a path in the messages of a topic. isValue is false for commands, envelopes and
// answers that hold no measurements.
func QuantityOf(topic, path string) (q Quantity, isValue bool) {
	return sourceOf(topic).quantity(path)
}

// FilterOf returns the Filter of the quantities on a topic. It is the same for all reports of one Tasmota or Shelly.
func FilterOf(topic string) string { return sourceOf(topic).filter }

// answerLevels end the topics on which devices answer below the prefix of their commands.
var answerLevels = []string{"ack", "reply", "response", "result", "state", "status"}

// IsCommand reports whether a topic carries commands to a device.
func IsCommand(topic string) bool {
	levels := split(make([]string, 0, usualParts), topic, "/")
	isVerb := func(level string) bool { return level == "set" || level == "get" || level == "command" }
	isCall := strings.HasSuffix(topic, "/rpc") && !strings.HasSuffix(topic, shellyEvents)
	isPrefix := func(level string) bool { return level == "cmd" || level == "commands" }
	isAnswer := slices.Contains(answerLevels, levels[len(levels)-1])
	isBelowPrefix := slices.Contains(levels, "cmnd") || (!isAnswer && slices.ContainsFunc(levels, isPrefix))
	return isCall || isBelowPrefix || slices.ContainsFunc(levels[max(1, len(levels)-2):], isVerb)
}

// Name returns a short label: the last key of the field or, if the field says nothing, the last meaningful level of
// the topic.
func (q Quantity) Name() string {
	if IsDeclared(q.Field) {
		return declaredKind(q.Field)
	}
	if q.Field == "" || q.Field == "value" {
		levels := strings.Split(q.Filter, "/")
		if last := len(levels) - 1; last > 1 && (levels[last] == "state" || levels[last] == "value") {
			levels = levels[:last]
		}
		return cmp.Or(lastName(levels, "/"), q.Filter)
	}
	component, rest, _ := strings.Cut(q.Field, ".")
	kind, _, _ := strings.Cut(component, ":")
	switch {
	case strings.HasSuffix(q.Field, shellyBattery):
		return "battery"
	case rest == "alarm" && isShellyComponent(component): // as in smoke:0.alarm
		return kind
	}
	return lastName(split(make([]string, 0, usualParts), q.Field, "."), ".")
}

// Label is like Name, but includes the sensor if that is one of several, such as DS18B20-2.
func (q Quantity) Label() string {
	sensor, _, nested := strings.Cut(q.Field, ".")
	isNumbered := strings.ContainsAny(sensor, "-:") && !strings.HasSuffix(sensor, ":0")
	if nested && isNumbered {
		return sensor + " " + q.Name()
	}
	return q.Name()
}

// usualParts is the number of levels of a topic, or of keys in a path, for which callers of split reserve stack space.
const usualParts = 8

// split is like strings.Split, but appends to parts, and so allocates nothing while they fit.
func split(parts []string, text, separator string) []string {
	for part := range strings.SplitSeq(text, separator) {
		parts = append(parts, part)
	}
	return parts
}

// lastName returns the last part. An index stays with the name before it, as in relay/0.
func lastName(parts []string, separator string) string {
	first := len(parts) - 1
	for first > 0 && isDigits(parts[first]) {
		first--
	}
	return strings.Join(parts[first:], separator)
}

func isDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// format is the way in which the paths in a topic's payloads become fields.
type format int

const (
	plain              format = iota // the path is the field
	command                          // there are no values
	tasmotaReport                    // SENSOR, STATE, RESULT and POWER
	tasmotaStatus                    // an answer to the command Status
	shellyNotification               // events/rpc
	shellyStatus                     // status/COMPONENT
)

const (
	shellyEvents  = "/events/rpc"
	shellyBattery = "battery.percent"
)

// source is what a topic tells about the values in its messages.
type source struct {
	format format
	filter string
	last   string // the last level of the topic
}

func sourceOf(topic string) source {
	if IsCommand(topic) {
		return source{format: command, filter: topic}
	}
	levels := split(make([]string, 0, usualParts), topic, "/")
	n := len(levels)
	s := source{format: plain, filter: topic, last: levels[n-1]}
	if n < 3 {
		return s
	}
	// Tasmota's FullTopic may have the prefix at any level.
	prefix := slices.IndexFunc(levels, func(level string) bool { return level == "tele" || level == "stat" })
	unnumbered := strings.TrimRight(s.last, "0123456789")
	varying := prefix
	switch {
	case prefix >= 0 && (s.last == "SENSOR" || s.last == "STATE" || s.last == "RESULT" || unnumbered == "POWER"):
		s.format = tasmotaReport
	case prefix >= 0 && unnumbered == "STATUS":
		s.format = tasmotaStatus
	case strings.HasSuffix(topic, shellyEvents):
		s.format = shellyNotification
		varying = n - 2
	case levels[n-2] == "status" && isShellyComponent(s.last):
		s.format = shellyStatus
		varying = n - 2
	default:
		return s
	}
	levels[varying] = "+"
	levels[n-1] = "+"
	s.filter = strings.Join(levels, "/")
	return s
}

// shellyServices are the components of a Shelly that exist only once, and so have no number.
var shellyServices = strings.Fields("sys wifi eth ble cloud mqtt ws")

// isShellyComponent reports whether name is like switch:0 or sys.
func isShellyComponent(name string) bool {
	_, number, _ := strings.Cut(name, ":")
	return isDigits(number) || slices.Contains(shellyServices, name)
}

func (s source) quantity(path string) (q Quantity, isValue bool) {
	q = Quantity{Filter: s.filter, Field: path}
	isValue = true
	switch s.format {
	case plain:
	case command:
		isValue = false
	case tasmotaReport:
		q.Field = cmp.Or(path, s.last)
	case tasmotaStatus:
		var envelope string
		envelope, q.Field, _ = strings.Cut(path, ".")
		isValue = envelope == "StatusSNS" || envelope == "StatusSTS"
	case shellyNotification:
		q.Field, isValue = strings.CutPrefix(path, "params.")
		isValue = isValue && q.Field != "ts"
	case shellyStatus:
		q.Field = strings.TrimSuffix(s.last+"."+path, ".")
	}
	return q, isValue && !IsDeclared(q.Field) && !IsDeclared(path) // no payload can imitate a declared value
}
