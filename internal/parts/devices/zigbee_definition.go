package devices

import (
	"encoding/json"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// zigbeeDefinition is what zigbee2mqtt knows about the model of a device.
type zigbeeDefinition struct {
	Vendor string      `json:"vendor"`
	Model  string      `json:"model"`
	Units  zigbeeUnits `json:"exposes"`
}

// definition returns zigbee2mqtt's description of the device's model, or nil if it is not a Zigbee device.
func (e *entry) definition() *zigbeeDefinition {
	if e.rare == nil {
		return nil
	}
	return e.rare.definition
}

func (d *zigbeeDefinition) title() string {
	return strings.TrimSpace(phrase.Shorten(d.Vendor, maxValueBytes) + " " + phrase.Shorten(d.Model, maxValueBytes))
}

// zigbeeUnits are the units of a device's fields, by their names.
type zigbeeUnits map[string]string

const (
	maxUnits    = 64 // of a device
	maxFeatures = 16 // of one function of a device, such as its thermostat
)

// UnmarshalJSON reads the list of what a device exposes.
func (all *zigbeeUnits) UnmarshalJSON(text []byte) error {
	type field struct{ Property, Unit string }
	type function struct {
		field
		Features [maxFeatures]field
	}
	*all = zigbeeUnits{}
	add := func(fields ...field) {
		for _, f := range fields {
			if f.Unit != "" && len(f.Unit) <= maxUnitBytes && len(*all) < maxUnits {
				(*all)[f.Property] = f.Unit
			}
		}
	}
	var exposed function // it is large, so the entries share it
	eachEntry(text, '[', func(entries *json.Decoder) {
		exposed = function{}
		_ = entries.Decode(&exposed) // a field of another type stays empty
		add(exposed.field)
		add(exposed.Features[:]...)
	})
	return nil
}
