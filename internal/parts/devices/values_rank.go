package devices

import (
	"cmp"
	"slices"
	"strings"
)

// These are well-known names of values in the messages of Tasmota, Shelly, ESPHome and zigbee2mqtt, in lower case.
var (
	// mainNames lists the fields that show a device's main purpose, most important first.
	mainNames = strings.Fields(`contact water_leak smoke gas occupancy presence motion state output power apower position brightness
		temperature local_temperature current_heating_setpoint humidity energy today total tc rh co2 pressure illuminance action battery`)
	// minorNames lists secondary measurements.
	minorNames = strings.Fields(`voltage current apparentpower reactivepower factor yesterday period tf device_temperature
		power_outage_count battery_low`)
	// housekeepingNames lists the fields that describe the device's own operation, such as its uptime. All fields
	// inside housekeepingObjects count as housekeeping too.
	housekeepingNames = strings.Fields(`time timestamp ts minute_ts last_seen uptime uptimesec heap sleep sleepmode loadavg mqttcount
		linkquality rssi lwt status online availability id totalstarttime tempunit pressureunit unit units update_available`)
	housekeepingObjects = strings.Fields("wifi berry update info1 info2 info3 by_minute")

	switchStates = strings.Fields("on off open close closed")
)

// The ranks of the fields that are not in mainNames. Lower ranks are shown first; a main field's rank is its index in
// mainNames.
const (
	rankNumber = 100 + iota
	rankText
	rankMinor        // plus the index in minorNames
	rankHousekeeping = 200
)

func rankOf(s *DeviceSeries) int {
	name := strings.ToLower(s.Name)
	path := strings.Split(strings.ToLower(s.field), ".")
	isInPath := func(object string) bool { return slices.Contains(path, object) }
	switch {
	case slices.Contains(housekeepingNames, name) || slices.ContainsFunc(housekeepingObjects, isInPath):
		return rankHousekeeping
	case slices.Contains(minorNames, name):
		return rankMinor + slices.Index(minorNames, name)
	case s.field == "" && slices.Contains(switchStates, strings.ToLower(s.Value)):
		name = "state"
	case s.field == "": // ESPHome has names such as porch_temperature
		name = name[strings.LastIndexByte(name, '_')+1:]
	}
	withoutChannel := strings.TrimRight(name, "0123456789")
	if i := slices.IndexFunc(mainNames, func(main string) bool { return main == name || main == withoutChannel }); i >= 0 {
		return i
	}
	if s.Numeric {
		return rankNumber
	}
	return rankText
}

func byRank(a, b DeviceSeries) int {
	return cmp.Or(a.rank-b.rank, min(b.count, 3)-min(a.count, 3), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.field, b.field))
}

// best returns the n most informative series. zigbee is nil unless the device is behind zigbee2mqtt.
func (c *chart) best(n int, zigbee *zigbeeDefinition) []DeviceSeries {
	all := []DeviceSeries{}
	for _, s := range c.series {
		slices.Reverse(s.Points)
		slices.Reverse(s.Changes)
		s.interpret(zigbee)
		s.rank = rankOf(s)
		all = append(all, *s)
	}
	all = withoutRepeatedTexts(all)
	slices.SortFunc(all, byRank)
	seen := map[string]bool{}
	for i, s := range all {
		if seen[s.Name] { // one name must not take all places
			all[i].rank = max(s.rank, rankNumber)
		}
		seen[s.Name] = true
	}
	slices.SortFunc(all, byRank)
	if i := slices.IndexFunc(all, func(s DeviceSeries) bool { return s.rank == rankHousekeeping }); i > 0 {
		all = all[:i]
	}
	if i := slices.IndexFunc(all, func(s DeviceSeries) bool { return s.mayBeLowBattery() }); i >= n {
		all[n-1] = all[i]
	}
	return all[:min(len(all), n)]
}

// withoutRepeatedTexts keeps only the most recent of several text series with the same name. Tasmota, for example,
// sends POWER on three topics.
func withoutRepeatedTexts(all []DeviceSeries) []DeviceSeries {
	slices.SortFunc(all, func(a, b DeviceSeries) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Topic, b.Topic)) })
	seen := map[[2]string]bool{}
	return slices.DeleteFunc(all, func(s DeviceSeries) bool {
		key := [2]string{s.Name, strings.TrimSuffix(s.field, s.Name)}
		twice := seen[key] && !s.Numeric
		seen[key] = true
		return twice
	})
}

// brief returns up to three values for a row of the list. It omits minor values if the device has a main value.
func (c *chart) brief(zigbee *zigbeeDefinition) (values []DeviceValue) {
	best := c.best(3, zigbee)
	for _, s := range best {
		if s.rank < rankMinor || s.Low || best[0].rank >= rankNumber {
			values = append(values, s.DeviceValue)
		}
	}
	return values
}
