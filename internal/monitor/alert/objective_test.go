package alert

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/slo"
)

// TestObjectiveOverHistory runs a probe every minute at three locations, which all see the same failures.
func TestObjectiveOverHistory(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for _, x := range []struct {
		name         string
		minutes      int // in the history
		failed       int // of them, the last ones
		wantCause    string
		wantLeft     float64
		wantSeverity slo.Severity
	}{
		{name: "one failure is seen from three locations", minutes: 60, failed: 1, wantLeft: 97.7},
		{
			name: "an outage in an old history", minutes: 180, failed: 10, wantLeft: 76.9, wantSeverity: slo.Critical,
			wantCause: "23 % of the error budget for 30 days was spent in the last hour, and 77 % is left " +
				"(objective: 99.9 % of runs succeed)",
		},
		{
			name: "an outage in a young history", minutes: 12, failed: 12, wantLeft: 72.2, wantSeverity: slo.Critical,
			wantCause: "28 % of the error budget for 30 days was spent in the last hour, and 72 % is left " +
				"(objective: 99.9 % of runs succeed)",
		},
		{
			name: "an outage that takes more than the budget", minutes: 180, failed: 58, wantLeft: -34.3, wantSeverity: slo.Critical,
			wantCause: "1.3 times the error budget for 30 days was spent in the last hour, and nothing is " +
				"left (objective: 99.9 % of runs succeed)",
		},
	} {
		t.Run(x.name, func(t *testing.T) {
			h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := h.Close(); err != nil {
					t.Error(err)
				}
			}()
			var all []probe.Result
			for i := range x.minutes {
				at := noon.Add(-time.Duration(x.minutes-i) * time.Minute)
				class := probe.OK
				if i >= x.minutes-x.failed {
					class = probe.FailTimeout
				}
				for _, place := range []string{"attic", "cellar", "garden"} {
					r := result(at, class, time.Millisecond)
					r.Probe = "heater"
					r.Location = place
					all = append(all, r)
				}
			}
			if err := h.Append(all); err != nil {
				t.Fatal(err)
			}
			r := ObjectiveRule("budget", ProbeObjective{Objective: slo.Objective{Goal: 99.9, Window: month}}, nil, nil)
			if err := r.Compile(); err != nil {
				t.Fatal(err)
			}
			e, err := New(Plan{Rules: []*Rule{r}, Probes: map[string]map[string]string{"heater": nil}},
				Options{Logger: slog.New(slog.DiscardHandler)}.WithResults(h))
			if err != nil {
				t.Fatal(err)
			}
			e.EvaluateAll(noon)
			cause := ""
			severity := slo.None.String()
			for _, a := range e.Alerts() {
				cause = a.Cause
				severity = a.Severity
			}
			if cause != x.wantCause || severity != x.wantSeverity.String() {
				t.Errorf("the alert is %s: %s\nwant %s: %s", severity, cause, x.wantSeverity, x.wantCause)
			}
			os, err := e.Objectives(noon)
			if err != nil || len(os) != 1 || os[0].Left < x.wantLeft-0.1 || os[0].Left > x.wantLeft+0.1 {
				t.Errorf("objectives are %+v, %v; want %v %% left", os, err, x.wantLeft)
			}
		})
	}
}

func TestSpendingNamesThePhase(t *testing.T) {
	a := ProbeObjective{Objective: slo.Objective{Goal: 95, Window: 36 * time.Hour}, Phase: probe.Delivery, Within: 300 * time.Millisecond}
	got := a.spending(slo.Burning{Severity: slo.Warning, Within: 24 * time.Hour, Spent: 0.5}, slo.Budget{Left: 12})
	if want := "complete delivery within 300ms"; !strings.Contains(got, want) ||
		!strings.Contains(got, "in the last day") || !strings.Contains(got, "for 36 hours") {
		t.Errorf(`got %q, want it to contain %q, "in the last day" and "for 36 hours"`, got, want)
	}
}

// TestProbeWithoutResults checks that a new probe is not judged by the history of the others.
func TestProbeWithoutResults(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	}()
	failure := result(noon.Add(-time.Minute), probe.FailTimeout, time.Millisecond)
	failure.Probe = "heater"
	r := &Rule{Name: "errors", When: "errors(1h) > 0"}
	if err := errors.Join(h.Append([]probe.Result{failure}), r.Compile()); err != nil {
		t.Fatal(err)
	}
	e, err := New(Plan{Rules: []*Rule{r}, Probes: map[string]map[string]string{"heater": nil, "new": nil}},
		Options{Logger: log}.WithResults(h))
	if err != nil {
		t.Fatal(err)
	}
	e.EvaluateAll(noon)
	if all := e.Alerts(); len(all) != 1 || all[0].Probe != "heater" {
		t.Errorf("alerts are %+v", all)
	}
}
