package monitor

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// TestNeedsSettings checks that a Check with nothing but its kind is valid, except for the kinds that need settings.
func TestNeedsSettings(t *testing.T) {
	for _, kind := range probe.Kinds() {
		p, err := Compile(probe.Check{Kind: kind, Target: "mqtts://broker.example"}, probe.Options{})
		if err == nil {
			p.Close()
		}
		if (err != nil) != probe.NeedsSettings(kind) {
			t.Errorf("%s: needs settings: %v, compiled: %v", kind, probe.NeedsSettings(kind), err)
		}
	}
}
