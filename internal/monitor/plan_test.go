package monitor

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

func TestNotifiersGroupAsConfigured(t *testing.T) {
	c := read(t, `
probes:
  - {name: a, target: mqtt://localhost, labels: {house: a}}
group_by: [house]
group_wait: 20s
notify:
  - {name: usual, command: {run: [go]}}
  - {name: own, command: {run: [go]}, group_by: [alertname, probe], group_interval: 1h}
`)
	usual := c.plan.Notifiers["usual"]
	own := c.plan.Notifiers["own"]
	if strings.Join(usual.By, " ") != "house" || usual.Wait != 20*time.Second || usual.Interval != 0 {
		t.Errorf("the usual way has %+v", usual.Grouping)
	}
	if strings.Join(own.By, " ") != "alertname probe" || own.Wait != 20*time.Second || own.Interval != time.Hour {
		t.Errorf("the other one has %+v", own.Grouping)
	}
}

func TestFaultsOfAlerts(t *testing.T) {
	for text, want := range map[string]string{
		"notify:\n  - {name: x, command: {run: [go]}, " +
			"group_by: [hose]}": `6: notify: group_by: no probe has the label "hose"`,
		"notify:\n  - {name: x, command: {run: [go]}, group_wait: soon}":                                  `6: group_wait: `,
		"notify:\n  - {name: x, command: {run: [go]}, group_weight: 1s}":                                  `6: unknown key "group_weight"`,
		"notify:\n  - {name: x, slack: {url: {env: NONE}}}\nalerts:\n  - {name: y, when: '!ok', to: [x]}": `6: slack: url: `,
		"alerts:\n  - {name: x, when: '!ok', unless: [y]}": `6: x: unless: ` +
			`there is no other alert "y"`,
		"alerts:\n  - {name: x, when: '!ok', unless: [x]}": `6: x: unless: ` +
			`there is no other alert "x"`,
		"silences:\n  - {probes: [a]}": `6: silences: ` +
			`a silence needs an end time: set until`,
		"silences:\n  - {probe: a, until: 2026-12-20T08:00:00Z}": `6: unknown key "probe"`,
		"silences:\n" +
			"  - {probes: [b], until: 2026-12-20T08:00:00Z}": `6: silences: there is no probe named "b"`,
		"silences:\n" +
			"  - {labels: {house: b}, until: 2026-12-20T08:00:00Z}": `6: silences: no probe has these labels`,
		"alerts:\n  - {name: x, when: '!ok'}\nsilences:\n" +
			"  - {alerts: [y], until: 2026-12-20T08:00:00Z}": `8: silences: there is no alert named "y"`,
	} {
		_, err := Read("m.yaml", []byte("# one\nprobes:\n  - {name: a, target: mqtt://localhost, labels: {house: a}}\n\n"+text+"\n"),
			Options{})
		var faults fault.Faults
		if !errors.As(err, &faults) || len(faults) != 1 || !strings.HasPrefix(faults[0].String(), "m.yaml:"+want) {
			t.Errorf("%s\nhas the faults %v, want %s", text, err, want)
		}
	}
}

// TestResultsOutliveTheGapsOfTheSchedule: a result is valid until the third run after it is overdue, also over a
// weekend.
func TestResultsOutliveTheGapsOfTheSchedule(t *testing.T) {
	c, err := Read("monitor.yaml", []byte(`probes:
  - {name: steady, target: 'mqtt://localhost', interval: 1m, timeout: 10s}
  - {name: office, target: 'mqtt://localhost', cron: '0 8-17 * * 1-5', timeout: 10s}
  - {name: once, target: 'mqtt://localhost', cron: '0 0 30 2 *'}
`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]time.Duration{
		"steady": 3*time.Minute + 30*time.Second,
		"office": 65*time.Hour + 30*time.Second, // Friday at 16:00 or 17:00 to Monday at 9:00 or 10:00
		"once":   0,
	} {
		if got := c.Plan().Stale[name]; got != want {
			t.Errorf("%s: results are valid for %v, want %v", name, got, want)
		}
	}
}
