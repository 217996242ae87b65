package devices

import (
	"cmp"
	"iter"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

const (
	maxUnitBytes = 16
	lowBattery   = 20 // percent
)

// statedUnit returns the unit that a payload states for one of its fields, or "". A unit is never guessed from a name.
func statedUnit(payload iter.Seq2[reading.Field, any], path string) string {
	object := path[:strings.LastIndexByte(path, '.')+1]
	switch path[len(object):] {
	case "Temperature", "DewPoint":
		if unit := unitAt(payload, "TempUnit"); unit == "C" || unit == "F" {
			return "°" + unit
		}
	case "Pressure", "SeaPressure":
		return unitAt(payload, "PressureUnit")
	case "value":
		return cmp.Or(unitAt(payload, object+"unit"), unitAt(payload, object+"units"))
	}
	return ""
}

func unitAt(payload iter.Seq2[reading.Field, any], path string) string {
	for f, value := range payload {
		if unit, isText := value.(string); isText && f.Path == path && len(unit) <= maxUnitBytes {
			return unit
		}
	}
	return ""
}

// These are the display words for the true and false values of two fields: zigbee2mqtt's `contact` and Shelly's
// `output`.
var (
	contactWords = map[string]string{"true": "closed", "false": "open"}
	outputWords  = map[string]string{"true": "on", "false": "off"}
)

// interpret sets the unit, the meaning and the low-battery flag of the latest value. zigbee is nil unless the device is
// behind zigbee2mqtt.
func (s *DeviceSeries) interpret(zigbee *zigbeeDefinition) {
	if zigbee != nil {
		s.Unit = cmp.Or(s.Unit, zigbee.Units[s.field])
	}
	switch {
	case s.field == "contact" && zigbee != nil:
		s.Meaning = contactWords[s.Value]
	case s.Name == "output":
		s.Meaning = outputWords[s.Value]
	case strings.HasSuffix(s.field, "battery.percent"):
		s.Name = "battery"
		s.Unit = "%"
	}
	mayBeVolts := s.Name == "battery" && s.Unit != "%" && zigbee == nil && !strings.HasPrefix(s.Topic, "shellies/")
	s.Low = s.mayBeLowBattery() && !mayBeVolts
}

func (s *DeviceSeries) mayBeLowBattery() bool {
	switch s.Name {
	case "battery_low":
		return s.Value == "true"
	case "battery", "battery_level":
		level, err := strconv.ParseFloat(s.Value, 64)
		return err == nil && level <= lowBattery
	}
	return false
}
