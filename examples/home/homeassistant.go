package main

import (
	"encoding/json"
	"strings"

	"github.com/myelin-mqtt/myelin/client"
)

// entity describes one sensor or control of a device to Home Assistant. The keys come from Home Assistant's
// documentation of MQTT discovery.
type entity map[string]any

// discovery describes the device to Home Assistant, which then shows it without any configuration.
func (d *device) discovery() *client.Message {
	title := strings.ToUpper(d.room[:1]) + d.room[1:]
	entities := d.entities()
	for id, e := range entities {
		e["unique_id"] = d.name() + "-" + id
	}
	payload, err := json.Marshal(map[string]any{
		"device": map[string]any{
			"identifiers":    []string{d.name()},
			"name":           title + " " + d.kind,
			"manufacturer":   "Myelin",
			"model":          "Example",
			"suggested_area": title,
		},
		"origin":             map[string]any{"name": "Myelin's example home"},
		"availability_topic": d.online(),
		"qos":                1,
		"components":         entities,
	})
	if err != nil {
		panic(err) // strings and numbers can always be encoded
	}
	return &client.Message{Topic: "homeassistant/device/" + d.name() + "/config", Payload: payload, QoS: 1, Retain: true}
}

func (d *device) entities() map[string]entity {
	switch d.kind {
	case "heater":
		return map[string]entity{"climate": {
			"platform":                     "climate",
			"name":                         nil, // use the device's name
			"modes":                        []string{"heat", "off"},
			"mode_state_topic":             d.topic(),
			"mode_state_template":          "{{ value_json.mode }}",
			"mode_command_topic":           d.topic() + "/set",
			"temperature_state_topic":      d.topic(),
			"temperature_state_template":   "{{ value_json.target }}",
			"temperature_command_topic":    d.topic() + "/set",
			"current_temperature_topic":    d.topic(),
			"current_temperature_template": "{{ value_json.temperature }}",
			"action_topic":                 d.topic(),
			"action_template":              "{{ value_json.action }}",
			"temperature_unit":             "C",
			"min_temp":                     coldest,
			"max_temp":                     hottest,
			"temp_step":                    0.5,
			"qos":                          2, // a command takes effect once
		}}
	case "thermometer":
		return map[string]entity{
			"temperature": d.measurement("temperature", "°C", "measurement"),
			"battery":     d.measurement("battery", "%", "measurement"),
		}
	case "meter":
		return map[string]entity{
			"power":  d.measurement("power", "W", "measurement"),
			"energy": d.measurement("energy", "kWh", "total_increasing"),
		}
	default:
		return map[string]entity{"door": {
			"platform":       "binary_sensor",
			"name":           nil,
			"device_class":   "door",
			"state_topic":    d.topic(),
			"value_template": "{{ 'ON' if value_json.open else 'OFF' }}",
		}}
	}
}

// measurement describes a sensor to Home Assistant. The parameter class is the device class, such as "temperature". It
// also names the field of the device's JSON state that holds the reading.
func (d *device) measurement(class, unit, stateClass string) entity {
	return entity{
		"platform":            "sensor",
		"state_topic":         d.topic(),
		"device_class":        class,
		"unit_of_measurement": unit,
		"state_class":         stateClass,
		"value_template":      "{{ value_json." + class + " }}",

		"suggested_display_precision": 1,
	}
}
