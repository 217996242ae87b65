package monitor

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func orNull(x *float64) string {
	if x == nil {
		return "null"
	}
	return fmt.Sprint(*x)
}

func TestNoFiguresWithoutRuns(t *testing.T) {
	failed := [probe.Classes]uint64{probe.FailTimeout: 1}
	for want, counts := range map[string]series.Figures{ // availability, downtime, both raw, run rate, median
		"[null null null null null null]":      {},
		"[null null null null 0 null]":         {Missed: 3},
		"[null null 0 100 100 null]":           {Runs: 1, Failed: failed, ExcludedRuns: 1, ExcludedFailed: 1},
		"[99.999 0.001 99.999 0.001 100 null]": {Runs: 1_000_000, Failed: failed},
	} {
		f := figuresOf("", &series.Point{Figures: counts}, "total")[0]
		var got []string
		for _, x := range []*float64{f.Availability, f.Downtime, f.Raw, f.RawDowntime, f.RunRate, f.P50} {
			got = append(got, orNull(x))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestAvailabilityOfARule(t *testing.T) {
	for want, f := range map[float64]series.Figures{
		notMeasured: {Runs: 4, Unseen: 4}, 75: {Runs: 4, Matched: 1}, 50: {Runs: 4, Unseen: 2, Matched: 1},
	} {
		if got := serviceAvailability(&f); got != want {
			t.Errorf("%d matched and %d unseen of %d runs: got %v, want %v", f.Matched, f.Unseen, f.Runs, got, want)
		}
	}
}

func TestStatusWithoutResultsIsUnknown(t *testing.T) {
	for _, services := range [][]ServiceInfo{nil, {{State: stateNew}, {State: stateStale}, {State: statePaused}}} {
		if got := overallState(services); got != "unknown" {
			t.Errorf("%+v: got %q, want unknown", services, got)
		}
	}
}
