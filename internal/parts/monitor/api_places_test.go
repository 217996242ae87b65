package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestStateOfAProbe(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration, c probe.Class) *probe.Result {
		return &probe.Result{Scheduled: now.Add(-d), Start: now.Add(-d), Class: c}
	}
	at := func(location string, last *probe.Result) monitor.Place {
		return monitor.Place{Location: location, Last: last}
	}
	fresh := ago(time.Minute, probe.OK)
	old := ago(10*time.Minute, probe.FailTimeout)
	for name, x := range map[string]struct {
		state monitor.State
		want  string // everywhere together, and at each location
	}{
		"new":         {monitor.State{Active: true}, "new: here new"},
		"works":       {monitor.State{Active: true, Last: fresh}, "ok: here ok"},
		"stale":       {monitor.State{Active: true, Last: old}, "stale: here stale"},
		"never stale": {monitor.State{Active: true, Last: old, StaleAfter: -1}, "failing: here failing"},
		"a dead agent": {
			monitor.State{Active: true, Last: fresh, Places: []monitor.Place{at("attic", old)}}, "ok: here ok, attic stale",
		},
		"fails in one": {
			monitor.State{Active: true, Last: fresh, Places: []monitor.Place{at("attic", ago(time.Second, probe.FailTLS))}},
			"failing: here ok, attic failing",
		},
		"elsewhere":         {monitor.State{Elsewhere: true, Places: []monitor.Place{at("attic", fresh)}}, "ok: attic ok"},
		"elsewhere, stale":  {monitor.State{Elsewhere: true, Places: []monitor.Place{at("attic", old)}}, "stale: attic stale"},
		"paused":            {monitor.State{Last: old}, "paused: here paused"},
		"paused everywhere": {monitor.State{Last: old, Places: []monitor.Place{at("attic", old)}}, "paused: here paused, attic paused"},
	} {
		x.state.Location = "here"
		if x.state.StaleAfter == 0 {
			x.state.StaleAfter = 5 * time.Minute
		}
		var each []string
		places := placesOf(&x.state, now)
		for _, p := range places {
			each = append(each, p.Location+" "+p.state)
			if p.state == stateStale && !p.Since.Equal(old.Start) {
				t.Errorf("%s: stale since %s", name, p.Since)
			}
		}
		if got := fmt.Sprintf("%s: %s", stateOf(places), strings.Join(each, ", ")); got != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}
