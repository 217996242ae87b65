package homes

import "fmt"

// heatLimit is the temperature above which a rule alerts.
const heatLimit = 30

var (
	units            = map[class]string{temperature: "°C", battery: "%"}
	zigbeeProperties = map[class]string{
		temperature: "temperature", battery: "battery", smoke: "smoke", moisture: "water_leak", door: "contact",
	}
)

// value returns what the device has last reported.
func (d *device) value() any {
	switch {
	case d.class == temperature && d.hazard:
		return heatLimit + 10.5 + float64(d.reports%7)
	case d.class == temperature:
		return 15.5 + float64(d.reports%7)
	case d.class == battery && d.hazard:
		return 4
	case d.class == battery:
		return 90 - d.reports%7
	case d.link == zigbee:
		return d.hazard
	case d.hazard:
		return "ON"
	}
	return "OFF"
}

func (d *device) valueName() string {
	switch d.link {
	case plug:
		return "Temperature"
	case zigbee:
		return zigbeeProperties[d.class]
	}
	return string(d.class)
}

func (d *device) unit() string {
	if d.link == sleeper { // it declares nothing
		return ""
	}
	return units[d.class]
}

func (d *device) stateTopic() string {
	switch d.link {
	case plug:
		return "tele/" + d.id + "/SENSOR"
	case sleeper:
		return d.id + "/sensor/temperature/state"
	case zigbee:
		return "zigbee2mqtt/" + d.name
	}
	return "radio/" + d.id + "/state"
}

func (d *device) statePayload() string {
	switch d.link {
	case plug:
		return object{"DS18B20": object{"Temperature": d.value()}, "TempUnit": "C"}.String()
	case zigbee:
		return object{d.valueName(): d.value()}.String()
	}
	return fmt.Sprint(d.value())
}

func (d *device) availabilityTopic() string {
	if d.link == zigbee {
		return d.stateTopic() + "/availability"
	}
	return "radio/" + d.id + "/status"
}

func (d *device) availabilityPayload() string {
	state := "offline"
	if d.alive() {
		state = "online"
	}
	if d.link == zigbee {
		return object{"state": state}.String()
	}
	return state
}

// declaration returns the device's message of discovery.
func (d *device) declaration() (topic, payload string) {
	component := "binary_sensor"
	o := object{"name": d.class, "dev_cla": d.class, "stat_t": d.stateTopic(), "uniq_id": d.id, "dev": object{"ids": d.id, "name": d.name}}
	if d.unit() != "" {
		component = "sensor"
		o["unit_of_meas"] = d.unit()
	}
	if d.availability {
		o["avty_t"] = d.availabilityTopic()
	}
	if !d.removed {
		payload = o.String()
	}
	return fmt.Sprintf("homeassistant/%s/%s/%s/config", component, d.id, d.class), payload
}

// zigbeeEntry returns the device's entry in the list of zigbee2mqtt.
func (d *device) zigbeeEntry() string {
	expose := object{"type": "binary", "value_on": true, "value_off": false}
	if d.unit() != "" {
		expose = object{"type": "numeric", "unit": d.unit()}
	}
	expose["name"] = d.valueName()
	expose["property"] = d.valueName()
	expose["access"] = 1
	return object{
		"ieee_address": fmt.Sprintf("0x%x", d.id[:8]), "type": "EndDevice", "friendly_name": d.name,
		"definition": object{"model": "M", "exposes": []object{expose}},
	}.String()
}
