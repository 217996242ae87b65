package api

import (
	"testing"
	"time"
)

func TestADeviceThatSleepsIsNotUnstable(t *testing.T) {
	now := time.Now()
	ago := func(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }
	for name, x := range map[string]struct {
		breaks []int // seconds ago
		began  int
		want   bool
	}{
		"asleep":                     {[]int{100, 703, 1298}, 150, true},
		"awake":                      {[]int{550, 1150, 1750}, 2, true},
		"it has missed a turn":       {[]int{100, 700, 1900}, 150, true},
		"it returns at once":         {[]int{10, 100, 190}, 98, false},
		"it stays for long":          {[]int{100, 700, 1300}, 600, false},
		"it has stayed":              {[]int{900, 1500, 2100}, 350, false},
		"no rhythm":                  {[]int{100, 500, 1500}, 150, false},
		"a burst before a pause":     {[]int{100, 700, 701}, 150, false},
		"its beginning is forgotten": {[]int{100, 700, 1300}, 5000, false},
	} {
		var breaks []time.Time
		for _, seconds := range x.breaks {
			breaks = append(breaks, ago(seconds))
		}
		if got := sleeps(breaks, ago(x.began), now); got != x.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
