package monitor

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestTimeline compares the columns with runs at known times.
func TestTimeline(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -3)
	var all []probe.Result
	add := func(name string, minute int, ms int, change func(*probe.Result)) {
		at := day.Add(time.Duration(minute) * time.Minute)
		total := time.Duration(ms) * time.Millisecond
		r := probe.Result{
			Probe: name, Kind: "roundtrip", Location: "barn", Scheduled: at, Start: at,
			Spans: []probe.Span{{Phase: probe.Connect, Took: total / 2}, {Phase: probe.Total, Took: total}},
		}
		if change != nil {
			change(&r)
		}
		all = append(all, r)
	}
	fail := func(r *probe.Result) {
		r.Class = probe.FailTLS
		r.Phase = probe.TLS
		r.Spans = nil
	}
	add("good", 5, 10, nil)
	add("good", 10, 10, nil)
	add("good", 20, 30, nil)
	add("good", 50, 0, fail)
	add("good", 51, 10, func(r *probe.Result) { r.Excluded = series.Maintenance })
	add("good", 52, 0, func(r *probe.Result) { fail(r); r.Excluded = series.Maintenance })
	add("bad", 59, 0, func(r *probe.Result) {
		r.Missed = true
		r.Spans = nil
	})
	if err := w.monitor.Monitor.Take(all); err != nil {
		t.Fatal(err)
	}
	told := map[string]any{
		"from": day.Add(time.Minute).Format(time.RFC3339), "to": day.Add(59 * time.Minute).
			Format(time.RFC3339), "location": "barn", "by": "probe,location",
	}
	for _, durations := range []bool{false, true} {
		told["durations"] = durations
		told["phases"] = durations
		told["spread"] = durations
		x := must[Timeline](w, "timeline", told)
		if !x.From.Equal(day) || x.Step != 900_000 || x.Steps != 4 || len(x.Groups) != 2 {
			t.Fatalf("got %+v, want 2 groups and 4 steps of 15 minutes from %v", x, day)
		}
		bad := x.Groups[0]
		good := x.Groups[1]
		if got := fmt.Sprint(good.Of, good.By["location"], good.Runs, good.Errors, *good.Availability,
			good.OK, good.Failed, good.Excluded, good.Missed); got != "good, barnbarn6 2 75 [2 1 0 0] [0 0 0 1] [0 0 0 2] []" {
			t.Errorf("the good one: %s", got)
		}
		if fmt.Sprint(bad.OK, bad.Missed) != "[] [0 0 0 1]" {
			t.Errorf("the bad one: %+v", bad)
		}
		if !durations {
			if good.P50 != nil || good.Phases != nil || good.Spread != nil {
				t.Errorf("durations that were not asked for: %+v", good)
			}
			continue
		}
		near := func(what string, got []float64, want ...float64) {
			for i := range want {
				if len(got) != len(want) || got[i] < want[i]*(1-series.Accuracy) || got[i] > want[i]*(1+series.Accuracy) {
					t.Errorf("%s is %v, want %v", what, got, want)
					return
				}
			}
		}
		near("p50", good.P50, 10, 30, 0, 10)
		near("p99", good.P99, 10, 30, 0, 10)
		near("the phase connect", good.Phases["connect"], 5, 15, 0, 5)
		if len(good.Phases) != 1 {
			t.Errorf("the phases are %v", good.Phases)
		}
		if len(x.Limits) < 10 || x.Limits[0] != 2 || len(good.Spread[2]) != 0 ||
			good.Spread[0][4]+good.Spread[0][5] != 2 || len(good.Spread[0]) != len(x.Limits) {
			t.Errorf("the spread is %v, with the limits %v", good.Spread, x.Limits)
		}
	}
	for _, wrong := range []map[string]any{
		{"step": "90s"}, {"step": "0s"}, {"by": "hose"}, {"step": "1m", "back": "900000h"}, {"step": "1m", "back": "1000h", "spread": true},
	} {
		if _, err := call[Timeline](w, "timeline", wrong); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", wrong, err)
		}
	}
}

// TestSummary compares periods with those before them.
func TestSummary(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	now := time.Now().UTC()
	var all []probe.Result
	for i, back := range []time.Duration{90 * time.Minute, 91 * time.Minute, 30 * time.Hour, 31 * time.Hour, 32 * time.Hour} {
		r := probe.Result{
			Probe: "good", Location: "attic", Scheduled: now.Add(-back), Start: now.Add(-back),
			Spans: []probe.Span{{Phase: probe.Total, Took: 20 * time.Millisecond}},
		}
		if i%2 == 0 {
			r.Class = probe.FailDNS
			r.Spans = nil
		}
		all = append(all, r)
	}
	if err := w.monitor.Monitor.Take(all); err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, x := range must[api.Page[PeriodFigure]](w, "summary", map[string]any{"probe": "good"}).Items {
		got += fmt.Sprintf("%s %v: %d runs, %d dns\n", x.Period, x.Before, x.Runs, x.ByClass["dns"])
	}
	if want := `1h false: 10 runs, 0 dns
1h true: 2 runs, 1 dns
24h false: 12 runs, 1 dns
24h true: 3 runs, 2 dns
7d false: 15 runs, 3 dns
7d true: 0 runs, 0 dns
30d false: 15 runs, 3 dns
30d true: 0 runs, 0 dns
`; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for _, periods := range []string{"lunch", "1s", "1h,,2h", "1h,1h,1h,1h,1h,1h,1h,1h,1h,1h,1h"} {
		_, err := call[api.Page[PeriodFigure]](w, "summary", map[string]any{"periods": periods})
		if apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%s: %v", periods, err)
		}
	}
}
