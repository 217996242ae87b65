package zigbee

import (
	"bytes"
	"encoding/json"

	"github.com/myelin-mqtt/myelin/topic"
)

// listedDevice is an item of the list that zigbee2mqtt publishes.
type listedDevice struct {
	Name     string `json:"friendly_name"`
	Type     string `json:"type"`
	Address  string `json:"ieee_address"`
	Disabled bool   `json:"disabled"`

	Definition Definition `json:"definition"`

	untracked bool // zigbee2mqtt does not check its availability, so a retained one is out of date
}

// maxEntries limits the entries that are read from zigbee2mqtt's device list and settings, including invalid entries.
const maxEntries = 2 * maxDevices

// options holds zigbee2mqtt's options, either the global options or a single device's.
type options struct {
	Availability json.RawMessage `json:"availability"` // true, false, or an object
}

// tracks reports whether these options make zigbee2mqtt check the availability of a device. If the options do not say,
// it returns the given default.
func (o options) tracks(usual bool) bool {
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
type deviceOptions map[string]options

// UnmarshalJSON reads up to maxEntries devices.
func (all *deviceOptions) UnmarshalJSON(text []byte) error {
	*all = deviceOptions{}
	eachEntry(text, '{', func(entries *json.Decoder) {
		key, _ := entries.Token() // the text is valid
		address, _ := key.(string)
		var own options
		_ = entries.Decode(&own) // a value of another type has no options
		(*all)[address] = own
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

// parseList parses zigbee2mqtt's device list and its settings, info. It decodes one entry at a time, so that the limits
// apply before memory is allocated.
func parseList(list, info []byte) (devices []listedDevice) {
	var settings struct {
		Config struct {
			options
			Devices deviceOptions `json:"devices"`
		} `json:"config"`
	}
	_ = json.Unmarshal(info, &settings) // without settings, each availability counts
	usual := settings.Config.tracks(true)
	tracked := map[string]bool{}
	for address, own := range settings.Config.Devices {
		tracked[address] = own.tracks(usual)
	}
	eachEntry(list, '[', func(entries *json.Decoder) {
		var d listedDevice
		_ = entries.Decode(&d) // a field of another type stays empty
		if d.Type != "Coordinator" && len(d.Name) <= maxTopic && topic.CheckName(d.Name) == nil && len(devices) < maxDevices {
			d.untracked = !usual
			if tracks, hasOptions := tracked[d.Address]; hasOptions {
				d.untracked = !tracks
			}
			devices = append(devices, d)
		}
	})
	return devices
}
