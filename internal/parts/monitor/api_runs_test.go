package monitor

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// page reads the runs of a watched world page by page, and each of them alone.
func (w *world) page() {
	w.T.Helper()
	for class, want := range map[string]int{"": 20, "ok": 10, "timeout, missed": 10, "dns,tls": 0} {
		told := map[string]any{"limit": 3, "class": class}
		seen := map[string]bool{}
		var last time.Time
		for pages := 1; ; pages++ {
			p := must[api.Page[RunInfo]](w, "runs", told)
			for _, x := range p.Items {
				if seen[x.Key] || (!last.IsZero() && x.Scheduled.After(last)) {
					w.T.Errorf("class %q: the run %s of %s comes again, or too late", class, x.Scheduled, x.Probe)
				}
				seen[x.Key], last = true, x.Scheduled
			}
			told["cursor"] = p.Next
			if p.Next == "" {
				if len(seen) != want || pages != max(1, (want+2)/3) {
					w.T.Errorf("class %q: %d runs on %d pages, want %d", class, len(seen), pages, want)
				}
				break
			}
		}
		for _, key := range slices.Collect(maps.Keys(seen))[:min(3, len(seen))] {
			x := must[RunInfo](w, "run", map[string]any{"key": key})
			if x.Key != key || x.Location != "attic" || (class == "ok" && x.Probe != "good") {
				w.T.Errorf("the run %s is %+v", key, x)
			}
		}
	}
	gone := keyOf(&probe.Result{Probe: "good", Location: "attic", Scheduled: time.Unix(1, 0)}).String()
	for key, want := range map[string]int{gone: http.StatusNotFound, "lunch": http.StatusBadRequest, gone + "!": http.StatusBadRequest} {
		if _, err := call[RunInfo](w, "run", map[string]any{"key": key}); apitest.Status(err) != want {
			w.T.Errorf("the run %q: %v", key, err)
		}
	}
	for _, told := range []map[string]any{{"class": "lunch"}, {"cursor": "lunch"}, {"limit": 1001}} {
		if _, err := call[api.Page[RunInfo]](w, "runs", told); apitest.Status(err) != http.StatusBadRequest {
			w.T.Errorf("runs with %v: %v", told, err)
		}
	}
}

// neighbours goes from the last good run to the ones before it and back.
func (w *world) neighbours() {
	w.T.Helper()
	list := must[api.Page[RunInfo]](w, "runs", map[string]any{"probe": "good"}).Items
	last := must[RunDetails](w, "run", map[string]any{"key": list[0].Key})
	if len(list[0].Packets) != 1 || len(last.Packets) != 1 || last.Trace[0].Text != "CONNECT" ||
		last.Later != "" || last.Earlier != list[1].Key || last.Kind != "roundtrip" {
		w.T.Errorf("the last run is %+v", last)
	}
	before := must[RunDetails](w, "run", map[string]any{"key": last.Earlier})
	if before.Packets != nil || list[1].Packets != nil || before.Later != last.Key || before.Earlier != list[2].Key {
		w.T.Errorf("the run before is %+v", before)
	}
	first := must[RunDetails](w, "run", map[string]any{"key": list[len(list)-1].Key})
	if first.Earlier != "" || first.Usual != nil {
		w.T.Errorf("the first run is %+v", first)
	}
	at := last.Scheduled.Add(time.Minute) // what is usual is known by the minute
	if err := w.monitor.Results.Append([]probe.Result{
		{Probe: "good", Location: "barn", Scheduled: at}, {
			Probe: "good", Location: "barn", Scheduled: at.Add(-time.Hour),
			Spans: []probe.Span{{Phase: probe.TLS, Took: 8 * time.Millisecond}},
		},
	}); err != nil {
		w.T.Fatal(err)
	}
	key := keyOf(&probe.Result{Probe: "good", Location: "barn", Scheduled: at}).String()
	if x := must[RunDetails](w, "run", map[string]any{"key": key}); len(x.Usual) != 1 || x.Usual["tls"] < 7.9 || x.Usual["tls"] > 8.1 {
		w.T.Errorf("usual is %v", x.Usual)
	}
}

// Packets belong to the shortest phase that was under way, and at last to the one that failed.
func TestPhaseAt(t *testing.T) {
	const ms = time.Millisecond
	r := &probe.Result{Spans: []probe.Span{
		{Phase: probe.Connect, Begin: ms, Took: 2 * ms},
		{Phase: probe.Publish, Begin: 5 * ms, Took: 4 * ms},
		{Phase: probe.Delivery, Begin: 5 * ms, Took: 2 * ms},
		{Phase: probe.Total, Took: 20 * ms},
	}}
	var got []string
	for _, at := range []time.Duration{0, 1, 3, 4, 5, 7, 8, 9, 10} {
		got = append(got, phaseAt(r, "response", at*ms))
	}
	if s := strings.Join(got, " "); s != " connect connect  delivery delivery publish publish response" {
		t.Errorf("the phases are %q", s)
	}
}
