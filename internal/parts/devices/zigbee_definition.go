package devices

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

// zigbeeDefinition is what zigbee2mqtt knows about the model of a device.
type zigbeeDefinition struct {
	Vendor string       `json:"vendor"`
	Model  string       `json:"model"`
	Fields zigbeeFields `json:"exposes"`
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

// hasDetector reports whether the model can report smoke, gas, carbon monoxide or a leak.
func (d *zigbeeDefinition) hasDetector() bool {
	return slices.ContainsFunc(reading.AlarmFields(), func(field string) bool { return d.Fields[field].detects })
}

// zigbeeFields describes the fields of a device's messages, by their paths. It omits fields with nothing to say.
type zigbeeFields map[string]zigbeeField

type zigbeeField struct {
	name    string // set if it differs from the field: state for state_l1
	unit    string
	role    zigbeeRole
	detects bool // it has the name of an alarm, and is no number
}

// zigbeeRole tells whether a field shows what a device is for.
type zigbeeRole uint8

const (
	roleValue zigbeeRole = iota
	// roleAside is for diagnostics, and for what is writable outside a function such as a light. Most such fields are
	// settings, but some are main values, such as a button's action.
	roleAside
	roleSetting
)

const (
	maxFields   = 256 // of a device
	maxFeatures = 40  // of one function of a device, such as its thermostat
)

// find returns the description of a field. A field within an object or a list has at least the role of that container.
func (all zigbeeFields) find(path string) zigbeeField {
	f := all[path]
	if container, _, isNested := strings.Cut(path, "."); isNested && all[container].role != roleValue {
		f.role = roleSetting
	}
	return f
}

// expose is an item of the list of what a device exposes.
type expose struct {
	Type, Name, Property, Unit, Category string
	Access                               int
}

// UnmarshalJSON reads the list of what a device exposes.
func (all *zigbeeFields) UnmarshalJSON(text []byte) error {
	*all = zigbeeFields{}
	var item struct { // it is large, so the entries share it
		expose
		Features [maxFeatures]expose
	}
	eachEntry(text, '[', func(entries *json.Decoder) {
		item.expose = expose{}
		clear(item.Features[:])
		_ = entries.Decode(&item) // a field of another type stays empty
		all.add(item.Property, item.expose, false)
		for _, feature := range item.Features {
			switch {
			case feature.Property == "":
			case item.Property == "":
				all.add(feature.Property, feature, true)
			case feature.Unit != "":
				all.add(item.Property+"."+feature.Property, feature, false)
			}
		}
	})
	return nil
}

func (all zigbeeFields) add(path string, e expose, inFunction bool) {
	const writable = 2 // a bit of Access
	if path == "" || len(path) > reading.MaxName || len(all) == maxFields {
		return
	}
	f := zigbeeField{detects: e.Type == "binary" && reading.Quantity{Field: path}.IsDetector()}
	if e.Name != e.Property {
		f.name = phrase.Cut(e.Name, maxValueBytes)
	}
	if len(e.Unit) <= reading.MaxUnit {
		f.unit = e.Unit
	}
	drivesFunction := inFunction && e.Type != "composite" // a colour has no single value
	switch {
	case e.Category == "config":
		f.role = roleSetting
	case e.Category != "" || (e.Access&writable != 0 && !drivesFunction):
		f.role = roleAside
	}
	if f != (zigbeeField{}) {
		all[path] = f
	}
}
