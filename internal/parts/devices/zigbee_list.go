package devices

import (
	"encoding/json"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/topic"
)

// zigbeeDevice is an item of the list that zigbee2mqtt publishes.
type zigbeeDevice struct {
	Name     string `json:"friendly_name"`
	Type     string `json:"type"`
	Address  string `json:"ieee_address"`
	Disabled bool   `json:"disabled"`

	untracked bool // zigbee2mqtt does not check its availability, so a retained one is out of date
}

// zigbeeOptions are those of all devices, or of one.
type zigbeeOptions struct {
	Availability any `json:"availability"` // true, false, or an object
}

// tracks reports whether the availability is checked. usual applies if the options do not say.
func (o zigbeeOptions) tracks(usual bool) bool {
	if object, ok := o.Availability.(map[string]any); ok {
		return object["enabled"] != false
	}
	return o.Availability == true || o.Availability == nil && usual
}

// readList returns the devices in the list of zigbee2mqtt. info has its settings, and may be nil.
func readList(list, info *broker.RetainedInfo) (devices []zigbeeDevice) {
	var all []zigbeeDevice
	_ = json.Unmarshal(list.Message().Payload, &all) // what is no such list has no devices
	var settings struct {
		Config struct {
			zigbeeOptions
			Devices map[string]zigbeeOptions `json:"devices"`
		} `json:"config"`
	}
	if info != nil {
		_ = json.Unmarshal(info.Message().Payload, &settings) // without settings, each availability counts
	}
	for _, d := range all {
		if d.Type != "Coordinator" && len(d.Name) <= maxText && topic.CheckName(d.Name) == nil && len(devices) < maxZigbee {
			d.untracked = !settings.Config.Devices[d.Address].tracks(settings.Config.tracks(true))
			devices = append(devices, d)
		}
	}
	return devices
}
