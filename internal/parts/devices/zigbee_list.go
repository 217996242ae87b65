package devices

import (
	"bytes"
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

	Definition zigbeeDefinition `json:"definition"`

	untracked bool // zigbee2mqtt does not check its availability, so a retained one is out of date
}

// maxEntries limits the entries that are read from zigbee2mqtt's device list and settings, including invalid entries.
const maxEntries = 2 * maxZigbee

// zigbeeOptions holds zigbee2mqtt's options, either the global options or a single device's.
type zigbeeOptions struct {
	Availability json.RawMessage `json:"availability"` // true, false, or an object
}

// tracks reports whether these options make zigbee2mqtt check the availability of a device. If the options do not say,
// it returns the given default.
func (o zigbeeOptions) tracks(usual bool) bool {
	switch string(o.Availability) {
	case "", "null":
		return usual
	case "true":
		return true
	}
	var object struct {
		Enabled json.RawMessage `json:"enabled"`
	}
	return json.Unmarshal(o.Availability, &object) == nil && string(object.Enabled) != "false"
}

// deviceOptions are the options of single devices, by their addresses.
type deviceOptions map[string]zigbeeOptions

// UnmarshalJSON reads up to maxEntries devices.
func (all *deviceOptions) UnmarshalJSON(text []byte) error {
	*all = deviceOptions{}
	eachEntry(text, '{', func(entries *json.Decoder) {
		key, _ := entries.Token() // the text is valid
		address, _ := key.(string)
		var options zigbeeOptions
		_ = entries.Decode(&options) // a value of another type has no options
		(*all)[address] = options
	})
	return nil
}

// eachEntry calls the function read once for each entry of a JSON array or object, up to maxEntries times. Each call
// must consume one entry from the decoder. eachEntry does nothing if text is invalid or does not begin with the given
// bracket.
func eachEntry(text []byte, bracket json.Delim, read func(*json.Decoder)) {
	entries := json.NewDecoder(bytes.NewReader(text))
	if first, _ := entries.Token(); first != bracket || !json.Valid(text) {
		return
	}
	for n := 0; n < maxEntries && entries.More(); n++ {
		read(entries)
	}
}

// readList returns the devices in zigbee2mqtt's retained device list. The parameter info is the retained message with
// zigbee2mqtt's settings, or nil.
func readList(list, info *broker.RetainedInfo) []zigbeeDevice {
	if info == nil {
		return parseList(list.Message().Payload, nil)
	}
	return parseList(list.Message().Payload, info.Message().Payload)
}

// parseList parses zigbee2mqtt's device list and its settings, info. It decodes one entry at a time, so that the limits
// apply before memory is allocated.
func parseList(list, info []byte) (devices []zigbeeDevice) {
	var settings struct {
		Config struct {
			zigbeeOptions
			Devices deviceOptions `json:"devices"`
		} `json:"config"`
	}
	_ = json.Unmarshal(info, &settings) // without settings, each availability counts
	usual := settings.Config.tracks(true)
	tracked := map[string]bool{}
	for address, options := range settings.Config.Devices {
		tracked[address] = options.tracks(usual)
	}
	eachEntry(list, '[', func(entries *json.Decoder) {
		var d zigbeeDevice
		_ = entries.Decode(&d) // a field of another type stays empty
		if d.Type != "Coordinator" && len(d.Name) <= maxText && topic.CheckName(d.Name) == nil && len(devices) < maxZigbee {
			d.untracked = !usual
			if tracks, hasOptions := tracked[d.Address]; hasOptions {
				d.untracked = !tracks
			}
			devices = append(devices, d)
		}
	})
	return devices
}
