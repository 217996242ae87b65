package probe

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

func TestAMatchIsReadable(t *testing.T) {
	const zigbee = "zigbee2mqtt/hall"
	key := reading.DeclaredField("value", "shed")
	for want, m := range map[string]Match{
		"Door is open":                          {Device: "Shed", Key: key, Words: "Shed_door_state_simple is open", class: "door"},
		"Solar power is 9, above 5":             {Device: "solar", Field: "solar_power", Words: "solar_power is 9, above 5"},
		"Battery is low":                        {Field: "battery_low", Words: "battery_low is true"},
		"Gas was detected":                      {Field: "gas", Value: "true", Words: "gas has been true"},
		"Output is on":                          {Topic: "relay/events/rpc", Field: "switch:0.output", Words: "output is true"},
		"Contact is open":                       {Topic: zigbee, Field: "contact", Words: "contact is false (open)"},
		"Occupancy has been detected":           {Topic: zigbee, Field: "occupancy", Words: "occupancy has been true"},
		"Occupancy is true":                     {Topic: "desk", Field: "occupancy", Words: "occupancy is true"},
		"Soil moisture is 8 %, below 20":        {Words: "soil_moisture is 8 %, below 20"},
		"no Soil moisture has come for an hour": {Words: "no soil_moisture has come for an hour"},
		"Leak detected":                         {Topic: zigbee, Field: "water_leak", Value: "true", Words: "water_leak is true"},
		endRule:                                 {Words: endRule, Until: time.Now()},
		"a value has come":                      {Words: "a value has come", Until: time.Now()},
	} {
		if got := m.Readable(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnAlarmNamesItsSensorIfItsDeviceHasSeveral(t *testing.T) {
	key := reading.DeclaredField("water_leak", "sink")
	m := Match{Device: "Cellar", Key: key, Value: "on", Words: "Under the sink is on, which means a leak"}
	if got, want := m.Readable(), "Leak detected (Under the sink)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	m.class = "water_leak" // it is the only one
	if got, want := m.Readable(), "Leak detected"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
