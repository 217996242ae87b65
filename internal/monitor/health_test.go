package monitor

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// A rule is fine only if its last run is current, has succeeded, is not blind and has no match.
func TestHealthOfARule(t *testing.T) {
	matching := map[string]float64{"devices_matching": 1}
	for _, c := range []struct {
		last *probe.Result
		live *probe.Finding
		idle Doubt
		want [4]string // health, reason, state and status
	}{
		{nil, nil, "", [4]string{Unknown, "not run", "new", RuleUnseen}},
		{&probe.Result{}, nil, "", [4]string{Fine, "", "ok", RuleOK}},
		{&probe.Result{Blind: true}, nil, "", [4]string{Unknown, "blind", "new", RuleUnseen}},
		{&probe.Result{Blind: true}, &probe.Finding{Seen: true}, "", [4]string{Fine, "", "ok", RuleOK}},
		{&probe.Result{}, &probe.Finding{}, "", [4]string{Unknown, "blind", "new", RuleUnseen}},
		{&probe.Result{}, &probe.Finding{Devices: 1}, "", [4]string{Alerting, "", "ok", RuleMatches}},
		{&probe.Result{Values: matching}, nil, "", [4]string{Alerting, "", "ok", RuleMatches}},
		{&probe.Result{Class: probe.FailResponse}, nil, "", [4]string{Unknown, "cannot check", "failing", RuleFailing}},
		{&probe.Result{Class: probe.FailResponse, Values: matching}, nil, "", [4]string{Alerting, "cannot check", "failing", RuleMatches}},
		{&probe.Result{}, nil, Stale, [4]string{Unknown, "stale", "stale", RuleUnseen}},
		{&probe.Result{}, nil, Paused, [4]string{Unknown, "paused", "paused", RuleUnseen}},
	} {
		if c.last != nil {
			c.last.Kind = probe.KindValue
		}
		h := HealthOf(c.last, c.live, c.idle)
		if got := [4]string{h.State, string(h.Why), h.RunState(), h.ruleStatus()}; got != c.want {
			t.Errorf("%+v, %+v, %q: got %q, want %q", c.last, c.live, c.idle, got, c.want)
		}
	}
}
