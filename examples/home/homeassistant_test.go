package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/topic"
)

// documented has the keys of discovery messages by their type, as Home Assistant's documentation lists them on the
// pages mqtt, climate.mqtt, sensor.mqtt and binary_sensor.mqtt of https://www.home-assistant.io/integrations. A star
// marks keys that are required, at least in a message that describes a whole device.
var documented = map[string]map[string]string{
	"message": {
		"object":   "device* origin* components*",
		"topic":    "availability_topic command_topic state_topic",
		"template": "availability_template",
		"text":     "availability_mode encoding payload_available payload_not_available",
		"list":     "availability",
		"integer":  "qos",
	},
	"device": {
		"text": "configuration_url hw_version manufacturer model model_id name serial_number suggested_area sw_version via_device",
		"list": "connections identifiers*",
	},
	"origin": {"text": "name* support_url sw_version"},
	"climate": {
		"topic": `action_topic availability_topic current_humidity_topic current_temperature_topic fan_mode_command_topic
			fan_mode_state_topic json_attributes_topic mode_command_topic mode_state_topic power_command_topic
			preset_mode_command_topic preset_mode_state_topic swing_horizontal_mode_command_topic swing_horizontal_mode_state_topic
			swing_mode_command_topic swing_mode_state_topic target_humidity_command_topic target_humidity_state_topic
			temperature_command_topic temperature_high_command_topic temperature_high_state_topic temperature_low_command_topic
			temperature_low_state_topic temperature_state_topic`,
		"template": `action_template availability_template current_humidity_template current_temperature_template
			fan_mode_command_template fan_mode_state_template json_attributes_template mode_command_template mode_state_template
			power_command_template preset_mode_command_template preset_mode_value_template swing_horizontal_mode_command_template
			swing_horizontal_mode_state_template swing_mode_command_template swing_mode_state_template
			target_humidity_command_template target_humidity_state_template temperature_command_template
			temperature_high_command_template temperature_high_state_template temperature_low_command_template
			temperature_low_state_template temperature_state_template value_template`,
		"text": `platform* unique_id* availability_mode encoding entity_category entity_picture icon object_id payload_available
			payload_not_available payload_off payload_on temperature_unit`,
		"name":    "name",
		"list":    "availability fan_modes modes preset_modes swing_horizontal_modes swing_modes",
		"number":  "initial max_humidity max_temp min_humidity min_temp precision temp_step",
		"integer": "qos",
		"boolean": "enabled_by_default optimistic retain",
		"object":  "device",
	},
	"sensor": {
		"topic":    "availability_topic json_attributes_topic state_topic*",
		"template": "availability_template json_attributes_template last_reset_value_template value_template",
		"text": `platform* unique_id* availability_mode device_class encoding entity_category entity_picture icon object_id
			payload_available payload_not_available state_class unit_of_measurement`,
		"name":    "name",
		"list":    "availability options",
		"integer": "expire_after qos suggested_display_precision",
		"boolean": "enabled_by_default force_update",
		"object":  "device",
	},
	"binary_sensor": {
		"topic":    "availability_topic json_attributes_topic state_topic*",
		"template": "availability_template json_attributes_template value_template",
		"text": `platform* unique_id* availability_mode device_class encoding entity_category entity_picture icon object_id
			payload_available payload_not_available payload_off payload_on`,
		"name":    "name",
		"list":    "availability",
		"integer": "expire_after off_delay qos",
		"boolean": "enabled_by_default force_update",
		"object":  "device",
	},
}

// choices has the values that keys with a fixed set can have: those that the home could use.
var choices = map[string][]string{
	"modes":            {"auto", "off", "cool", "heat", "dry", "fan_only"},
	"temperature_unit": {"C", "F"},
	"state_class":      {"measurement", "total", "total_increasing"},
	"device_class":     {"temperature °C", "temperature °F", "battery %", "power W", "power kW", "energy Wh", "energy kWh", "door "},
}

// TestDiscovery checks that the discovery messages follow Home Assistant's documentation, and that the states have the
// fields that the templates read.
func TestDiscovery(t *testing.T) {
	for _, d := range newHouse().devices() {
		m := d.discovery()
		if !regexp.MustCompile(`^homeassistant/device/[a-zA-Z0-9_-]+/config$`).MatchString(m.Topic) || !m.Retain {
			t.Errorf("got topic %s and retain %v, want a retained message on homeassistant/device/ID/config", m.Topic, m.Retain)
		}
		state, err := json.Marshal(d.state())
		if err != nil {
			t.Fatal(err)
		}
		for _, fault := range checkDiscovery(m.Payload, state) {
			t.Errorf("%s: got the fault %q, want a valid discovery message", d.name(), fault)
		}
	}
}

func TestDiscoveryFaults(t *testing.T) {
	for payload, want := range map[string]string{
		`{"origin": {"name": "x"},` +
			` "components": {}}`: "message: device is missing",
		`{"device": {"identifiers": ["x"]}, "origin": {}, ` +
			`"components": {}}`: "origin: name is missing",
		`{"device": {"identifiers": ["x"], "colour": "red"}, "origin": {"name": "x"}, ` +
			`"components": {}}`: "device: colour is not documented",
		component(`"platform": "sensor",` +
			` "unique_id": "x"`): "sensor: state_topic is missing",
		component(`"platform": "sensor", "unique_id": 7,` +
			` "state_topic": "x"`): "sensor: unique_id is not of the type text",
		component(`"platform": "sensor", "unique_id": "x",` +
			` "state_topic": "a/+"`): "sensor: state_topic is not of the type topic",
		component(`"platform": "sensor", "unique_id": "x", "state_topic": "a", "device_class": "power", ` +
			`"unit_of_measurement": "V"`): "sensor: device_class cannot be power V",
		component(`"platform": "climate", "unique_id": "x", ` +
			`"modes": ["hot"]`): "climate: modes cannot be hot",
		component(`"platform": "climate", "unique_id": "x", "value_template": "{{ ` +
			`value_json.b }}"`): "climate: value_template reads b, which the state does not have",
	} {
		if got := checkDiscovery([]byte(payload), []byte(`{"a": 1}`)); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: %q, want %q", payload, got, want)
		}
	}
}

func component(keys string) string {
	return `{"device": {"identifiers": ["x"]}, "origin": {"name": "x"}, "components": {"x": {` + keys + `}}}`
}

func checkDiscovery(payload, state []byte) (faults []string) {
	var message, says map[string]any
	if err := json.Unmarshal(payload, &message); err != nil {
		return []string{err.Error()}
	}
	if err := json.Unmarshal(state, &says); err != nil {
		return []string{err.Error()}
	}
	faults = checkKeys("message", message, nil, says)
	for _, part := range []string{"device", "origin"} {
		if x, ok := message[part].(map[string]any); ok {
			faults = append(faults, checkKeys(part, x, nil, says)...)
		}
	}
	components, _ := message["components"].(map[string]any)
	for _, x := range components {
		x, _ := x.(map[string]any)
		platform, _ := x["platform"].(string)
		faults = append(faults, checkKeys(platform, x, message, says)...)
	}
	return faults
}

// checkKeys compares an object with its documentation. Required keys may also be among those that all components share.
func checkKeys(what string, x, shared, state map[string]any) (faults []string) {
	fault := func(format string, args ...any) {
		faults = append(faults, what+": "+fmt.Sprintf(format, args...))
	}
	types := map[string]string{}
	for kind, keys := range documented[what] {
		for _, key := range strings.Fields(keys) {
			key, required := strings.CutSuffix(key, "*")
			types[key] = kind
			if required && x[key] == nil && shared[key] == nil {
				fault("%s is missing", key)
			}
		}
	}
	for key, v := range x {
		switch {
		case types[key] == "":
			fault("%s is not documented", key)
		case !hasType(types[key], v):
			fault("%s is not of the type %s", key, types[key])
		}
		values := []any{v}
		if list, ok := v.([]any); ok {
			values = list
		}
		for _, v := range values {
			if key == "device_class" {
				unit, _ := x["unit_of_measurement"].(string)
				v = fmt.Sprintf("%v %s", v, unit)
			}
			if choices[key] != nil && !slices.Contains(choices[key], fmt.Sprint(v)) {
				fault("%s cannot be %v", key, v)
			}
		}
		if types[key] == "template" {
			for _, m := range regexp.MustCompile(`value_json\.(\w+)`).FindAllStringSubmatch(fmt.Sprint(v), -1) {
				if _, ok := state[m[1]]; !ok {
					fault("%s reads %s, which the state does not have", key, m[1])
				}
			}
		}
	}
	return faults
}

func hasType(kind string, v any) bool {
	text, isText := v.(string)
	number, isNumber := v.(float64)
	switch kind {
	case "name": // null: that of the device
		return v == nil || isText
	case "text":
		return isText
	case "topic":
		return isText && topic.CheckName(text) == nil
	case "template":
		return isText && strings.Contains(text, "{{")
	case "number":
		return isNumber
	case "integer":
		return isNumber && number == float64(int(number))
	case "boolean":
		_, ok := v.(bool)
		return ok
	case "list":
		_, ok := v.([]any)
		return ok
	default:
		_, ok := v.(map[string]any)
		return ok
	}
}
