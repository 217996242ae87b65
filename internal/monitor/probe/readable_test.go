package probe

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

func TestAMatchIsReadable(t *testing.T) {
	const zigbee = "zigbee2mqtt/hall"
	key := reading.DeclaredField("value", "shed")
	for want, m := range map[string]Match{
		"Door is open":                   {Device: "Shed", Key: key, Words: "Shed_door_state_simple is open", Class: "door"},
		"Solar power is 9, above 5":      {Device: "solar", Field: "solar_power", Words: "solar_power is 9, above 5"},
		"Battery is low":                 {Field: "battery_low", Words: "battery_low is true"},
		"Gas was detected":               {Field: "gas", Value: "true", Words: "gas has been true"},
		"Output is on":                   {Topic: "relay/events/rpc", Field: "switch:0.output", Words: "output is true"},
		"Contact is open":                {Topic: zigbee, Field: "contact", Words: "contact is false (open)"},
		"Occupancy has been detected":    {Topic: zigbee, Field: "occupancy", Words: "occupancy has been true"},
		"Occupancy is true":              {Topic: "desk", Field: "occupancy", Words: "occupancy is true"},
		"Soil moisture is 8 %, below 20": {Words: "soil_moisture is 8 %, below 20"},

		"Soil moisture has not been updated for an hour": {Words: "no soil_moisture has come for an hour"},

		"Leak detected":    {Topic: zigbee, Field: "water_leak", Value: "true", Words: "water_leak is true"},
		RuleChanged:        {Words: RuleChanged, Until: time.Now()},
		"a value has come": {Words: "a value has come", Until: time.Now()},
	} {
		if got := m.Readable(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnAlarmNamesItsSensorIfItsDeviceHasSeveral(t *testing.T) {
	key := reading.DeclaredField("smoke", "boiler")
	m := Match{Device: "Cellar", Key: key, Value: "on", Words: "Above the boiler is on, which means smoke"}
	if got, want := m.Readable(), "Smoke detected (Above the boiler)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	m.Class = "smoke" // it is the only one
	if got, want := m.Readable(), "Smoke detected"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
