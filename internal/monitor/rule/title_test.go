package rule

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestTitleOfARule(t *testing.T) {
	for _, c := range []struct{ name, field, want string }{
		{"boiler: power above", "power", "boiler: alert when Power is above 3"},
		{"boiler: north power above 2", "power", "boiler: alert when North power is above 3"},
		{"solar: solar_power above", "solar_power", "solar: alert when Solar power is above 3"},
		{"Kitchen: Fridge: temperature above", "temperature", "Kitchen: Fridge: alert when Temperature is above 3"},
		{"Garage: car is", "distance", "Garage: car is: alert when Distance is above 3"},
		{"Garage: detectors", "distance", "Garage: detectors: alert when Distance is above 3"},
	} {
		p := newRuleBench(t, probe.Check{Name: c.name, Subscribe: "a/b", Field: []string{c.field}, Above: new(3.0)})
		if got := p.Title(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
