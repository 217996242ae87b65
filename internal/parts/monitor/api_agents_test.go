package monitor

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestPlaces: this monitor is a place, too, and a run can be asked for at each.
func TestPlaces(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	all := must[api.Page[AgentInfo]](w, "agents", nil).Items
	if len(all) != 1 || all[0].Location != "cellar" || all[0].State != "here" || all[0].Probes != 2 || len(all[0].Runs) != 2 ||
		all[0].Runs[0].Probe != "bad" || all[0].Runs[0].State != "new" || all[0].Runs[0].Next.IsZero() || all[0].RunRate != nil {
		t.Errorf("places are %+v", all)
	}
	if all = must[api.Page[AgentInfo]](w, "agents", map[string]any{"location": "attic"}).Items; len(all) != 0 {
		t.Errorf("places elsewhere are %+v", all)
	}
	if x := must[RunInfo](w, "run-probe", map[string]any{"probe": "good", "location": "cellar"}); x.Class != "ok" {
		t.Errorf("a run here brings %+v", x)
	}
	for want, told := range map[int]map[string]any{
		http.StatusNotFound:   {"probe": "good", "location": "garage"},
		http.StatusBadRequest: {"probe": "good", "location": "garage", "timeout": "1h"},
	} {
		if _, err := call[RunInfo](w, "run-probe", told); apitest.Status(err) != want {
			t.Errorf("%v: %v, want %d", told, err, want)
		}
	}
}

func TestUsualPlace(t *testing.T) {
	places := []monitor.Place{
		{Location: "attic", Last: &probe.Result{}}, {Location: "barn", Last: &probe.Result{Class: probe.FailDNS}}, {Location: "shed"},
	}
	states := []monitor.State{
		{Probe: "here", Location: "cellar", Places: places}, {Probe: "fails", Elsewhere: true, Places: places},
		{Probe: "works", Elsewhere: true, Places: places[:1]}, {Probe: "new", Elsewhere: true},
	}
	for name, want := range map[string]string{"here": "", "fails": "barn", "works": "attic", "new": "", "other": ""} {
		if got := defaultRunLocation(states, name); got != want {
			t.Errorf("%s runs at %q, want %q", name, got, want)
		}
	}
}

// TestWorkOf: results that are newer than a report count, and where there is no report they are all that is known.
func TestWorkOf(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	s := func(n int) time.Time { return at.Add(time.Duration(n) * time.Second) }
	last := map[string]*probe.Result{"a": {Scheduled: s(10), Class: probe.FailTimeout}, "b": {Scheduled: s(0)}}
	work := []remote.Work{
		{Probe: "a", State: "ok", Last: s(5), Next: s(10)}, {Probe: "b", State: "failing", Last: s(5), Next: s(15)},
		{Probe: "c", State: "new", Next: s(20)},
	}
	for _, x := range []struct {
		of   remote.Status
		want string
	}{
		{remote.Status{Work: work}, "a failing 10 -, b failing 5 15, c new - 20"},
		{remote.Status{Work: work, Beat: remote.Beat{Ended: true}}, "a failing 10 -, b failing 5 -, c new - -"},
		{remote.Status{}, "a failing 10 -, b ok 0 -"},
	} {
		var got []string
		for _, w := range workOf(x.of, last) {
			got = append(got, fmt.Sprintf("%s %s %s %s", w.Probe, w.State, after(at, w.Last), after(at, w.Next)))
		}
		if strings.Join(got, ", ") != x.want {
			t.Errorf("%q, want %q", strings.Join(got, ", "), x.want)
		}
	}
}

func after(at, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return fmt.Sprint(t.Sub(at).Seconds())
}
