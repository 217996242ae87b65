package zwave

import (
	"regexp"
	"strings"
)

// Hazard is what a status of the Notification command class warns of.
type Hazard struct {
	Class  string // a device class of Home Assistant
	Events [2]int // each reports the hazard; the event 0 ends it
}

var hazards = map[string]Hazard{
	"smoke":       {"smoke", [2]int{1, 2}},
	"co":          {"carbon_monoxide", [2]int{1, 2}},
	"water":       {"moisture", [2]int{1, 2}},
	"combustible": {"gas", [2]int{1, 2}},
	"toxic":       {"gas", [2]int{3, 4}},
}

var statusTopic = regexp.MustCompile(`(?i)[/_](?:(smoke|co|water)_alarm[/_]sensor|(combustible|toxic)_gas)_status`)

// HazardOf returns the hazard of a sensor, given its state topic and its discovery topic. The gateway announces a
// status with more than two states as a plain sensor, so only these names tell.
func HazardOf(stateTopic, discoveryTopic string) (_ Hazard, ok bool) {
	found := statusTopic.FindStringSubmatch(stateTopic + " " + discoveryTopic)
	if found == nil {
		return Hazard{}, false
	}
	h, ok := hazards[strings.ToLower(found[1]+found[2])]
	return h, ok
}

// AlarmClass returns the device class for a binary sensor of the older Alarm Sensor command class, or "". The gateway
// gives all of them the class "problem". key is the sensor's name and that class, with a space between them.
func AlarmClass(key string) string { return alarmClasses[key] }

var alarmClasses = map[string]string{
	"event_smoke problem": "smoke", "event_co problem": "carbon_monoxide", "event_water_leak problem": "moisture",
}

var endpointSuffix = regexp.MustCompile(`_\d+$`)

// TrimEndpoint removes the number that the gateway appends to the name of a value on a further endpoint.
func TrimEndpoint(name string) string { return endpointSuffix.ReplaceAllString(name, "") }
