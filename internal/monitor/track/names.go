package track

import (
	"cmp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/topic"
)

// cutSuffix splits a device filter after its "#". Unlike an MQTT filter, a device filter may have more levels there.
// For example, "zigbee2mqtt/#/availability" is split into the MQTT filter "zigbee2mqtt/#" and the suffix
// "/availability".
func cutSuffix(filter string) (mqtt, suffix string) {
	if i := strings.Index(filter, "#/"); i >= 0 {
		return filter[:i+1], filter[i+1:]
	}
	return filter, ""
}

// CheckFilter validates a device filter. This is an MQTT topic filter, except that literal levels may follow "#".
func (*Table[E, P]) CheckFilter(filter string) error {
	mqtt, suffix := cutSuffix(filter)
	if _, err := topic.ParseFilter(mqtt); err != nil || suffix == "" {
		return err
	}
	return topic.CheckName(suffix)
}

// IsDevice reports whether a received topic matches a device filter. Such a filter may have "#" in the middle, where it
// matches one or more levels.
func IsDevice(filter, heard string) bool {
	mqtt, suffix := cutSuffix(filter)
	f, err := topic.ParseFilter(mqtt)
	heard, ok := strings.CutSuffix(heard, suffix)
	if err != nil || !ok || !topic.Match(f.Filter, heard) {
		return false
	}
	return suffix == "" || strings.Count(heard, "/") >= strings.Count(f.Filter, "/")
}

// DeviceName returns the name of a device: the levels of its topic that match wildcards in the filter, or the whole
// topic if there are none.
func DeviceName(filter, heard string) string {
	filter, suffix := cutSuffix(filter)
	if f, err := topic.ParseFilter(filter); err == nil {
		filter = f.Filter
	}
	var levels []string
	whole := heard
	heard = strings.TrimSuffix(heard, suffix)
	for level := range topic.Levels(filter) {
		own, rest, _ := topic.Cut(heard)
		switch level {
		case "#":
			return cmp.Or(strings.Join(append(levels, heard), "/"), whole)
		case "+":
			levels = append(levels, own)
		}
		heard = rest
	}
	return cmp.Or(strings.Join(levels, "/"), whole)
}

// TopicOf returns the topic for a device name; it is the inverse of DeviceName.
func TopicOf(filter, name string) string {
	filter, suffix := cutSuffix(filter)
	if f, err := topic.ParseFilter(filter); err == nil {
		filter = f.Filter
	}
	if !topic.HasWildcard(filter) {
		return name
	}
	var levels []string
	for level := range topic.Levels(filter) {
		switch level {
		case "#":
			return strings.Join(append(levels, name), "/") + suffix
		case "+":
			level, name, _ = topic.Cut(name)
		}
		levels = append(levels, level)
	}
	return strings.Join(levels, "/")
}

// MaxNamed is the maximum number of devices named in a message.
const MaxNamed = 5

// ListNames sorts names and formats the first MaxNamed of them for a message.
func ListNames(names []string) string {
	slices.Sort(names)
	return probe.List(names, MaxNamed, func(name string) string { return name })
}
