package devices

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
)

func TestTheRuleForBatteriesCoversEachNameOfABattery(t *testing.T) {
	rule := monitor.StoredProbe{Subscribe: "home/#", Field: []string{rule.AnyField}, Is: rule.IsLowBattery}
	for field, want := range map[string]bool{"battery": true, "battery_low": true, "battery_level": true, "voltage": false} {
		var v series.DeviceSeries
		v.Name = field
		v.Field = field
		v.Topic = "home/door"
		v.Filter = v.Topic
		if got := covers(rule, v); got != want {
			t.Errorf("%s: got %t, want %t", field, got, want)
		}
	}
}
