package devices

import (
	"testing"
	"time"
)

func TestOnlyRegularValuesHaveAPeriod(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		ages []int // in seconds
		want time.Duration
	}{
		"a sensor with one outage": {[]int{10, 310, 610, 910, 1210, 2110, 2410, 2710}, 5 * time.Minute},
		"a door":                   {[]int{10, 700, 1900, 2700, 4800, 5400, 7000, 8000}, 0},
		"a new sensor":             {[]int{10, 310}, 0},
	} {
		var updates []time.Time
		for _, age := range c.ages {
			updates = append(updates, now.Add(-time.Duration(age)*time.Second))
		}
		if got := regularPeriod(updates, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
