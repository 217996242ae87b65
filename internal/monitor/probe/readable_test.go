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
		"Door is open": {Device: "Shed", Key: key, Evidence: Evidence{Name: "Shed_door_state_simple", State: "open", Class: "door"}},
		"Solar power is 9, above 5": {
			Device: "solar", Field: "solar_power", Evidence: Evidence{Name: "solar_power", State: "9", Detail: ", above 5"},
		},
		"Battery is low":   {Field: "battery_low", Evidence: Evidence{Name: "battery_low", State: "true"}},
		"Gas was detected": {Field: "gas", Evidence: Evidence{Name: "gas", State: "true", Hazard: "gas", GoodAt: time.Now()}},
		"Output is on":     {Topic: "relay/events/rpc", Field: "switch:0.output", Evidence: Evidence{Name: "output", State: "true"}},
		"Contact is open":  {Topic: zigbee, Field: "contact", Evidence: Evidence{Name: "contact", State: "false (open)"}},
		"Occupancy has been detected": {
			Topic: zigbee, Field: "occupancy", Evidence: Evidence{Name: "occupancy", State: "true", GoodAt: time.Now()},
		},
		"Occupancy is true":    {Topic: "desk", Field: "occupancy", Evidence: Evidence{Name: "occupancy", State: "true"}},
		"Soil moisture is 8 %": Match{}.EndingWith(Recovered, Evidence{Name: "soil_moisture", State: "8 %"}, time.Now()),

		"Soil moisture has not been updated for an hour": {Evidence: Evidence{Name: "soil_moisture", Silent: "an hour"}},

		"Leak detected":    {Field: "water_leak", Evidence: Evidence{Name: "water_leak", State: "true", Hazard: reading.Leak}},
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
	m := Match{Device: "Cellar", Key: key, Value: "on", Evidence: Evidence{Name: "Above the boiler", State: "on", Hazard: "smoke"}}
	if got, want := m.Readable(), "Smoke detected (Above the boiler)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	m.Evidence.Class = "smoke" // it is the only one
	if got, want := m.Readable(), "Smoke detected"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
