package monitor

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/slo"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a broker with this part, and with the users whose devices it can watch.
type world struct {
	*apitest.World
	part    API
	users   users.API
	monitor *Monitoring // nil: there is none
}

type params = map[string]any

func newWorld(t *testing.T) *world {
	t.Helper()
	w := new(world)
	w.part.Running = func() *Monitoring { return w.monitor }
	w.World = apitest.New(t, w.part.Extend, w.users.Extend)
	return w
}

func call[T any](w *world, name string, values map[string]any) (T, error) {
	w.T.Helper()
	return apitest.Call[T](w.World, name, values)
}

func must[T any](w *world, name string, values map[string]any) T {
	w.T.Helper()
	return apitest.Must[T](w.World, name, values)
}

// watch gives the world a monitor with a probe that succeeds and one that fails, and a history.
func (w *world) watch() {
	w.T.Helper()
	quiet := slog.New(slog.DiscardHandler)
	dir := w.T.TempDir()
	text := fmt.Sprintf("location: cellar\nprobes:\n  - {name: good, target: '%s', labels: {group: house},"+
		" description: the kitchen, public: 'The <b>kitchen'}\n  - {name: bad, target: 'mqtt://127.0.0.1:1'}\n"+
		"maintenance:\n  - {probes: [good], from: %s, to: %s}\n",
		strings.Replace(w.Broker.Addresses()[0], "tcp:", "mqtt:", 1), time.Now().UTC().Add(time.Hour).
			Format(time.RFC3339), time.Now().UTC().Add(2*time.Hour).Format(time.RFC3339))
	c, err := monitor.Read(filepath.Join(dir, "monitor.yaml"), []byte(text), monitor.Options{})
	if err != nil {
		w.T.Fatal(err)
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet})
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() {
		if err := h.Close(); err != nil {
			w.T.Error(err)
		}
	})
	down := &alert.Rule{Name: "down", When: "failed(3) >= 2"}
	if err := down.Compile(); err != nil {
		w.T.Fatal(err)
	}
	fast := alert.ObjectiveRule("fast", alert.ProbeObjective{
		Objective: slo.Objective{Goal: 99, Window: time.Hour}, Phase: probe.Delivery, Within: 4 * time.Millisecond,
	}, []string{"good"}, nil)
	a, err := alert.New(alert.Plan{
		Rules: []*alert.Rule{down, fast}, Probes: map[string]map[string]string{"good": {"group": "house"}, "bad": nil},
	}, alert.Options{Logger: quiet}.WithResults(h))
	if err != nil {
		w.T.Fatal(err)
	}
	m := monitor.New(c, h, quiet, a.Evaluate)
	w.monitor = &Monitoring{Monitor: m, Results: h, Alerts: a, Hub: remote.NewHub(mqtt.Options{}, nil, m.Take, quiet)}
	now := time.Now().UTC().Truncate(time.Second)
	for i := range 10 { // from an agent
		at := now.Add(time.Duration(i-10) * time.Second)
		good := probe.Result{Probe: "good", Kind: "roundtrip", Location: "attic", Scheduled: at, Start: at, PublishBytes: 64,
			Packets: []probe.Packet{{Conn: 1, Sent: true, Text: "CONNECT"}},
			Spans:   []probe.Span{{Phase: probe.Delivery, Took: 5 * time.Millisecond}, {Phase: probe.Total, Took: 10 * time.Millisecond}}}
		bad := probe.Result{Probe: "bad", Kind: "roundtrip", Location: "attic", Scheduled: at,
			Start: at, Class: probe.FailTimeout, Phase: probe.Delivery, Message: "it did not come",
			Packets: []probe.Packet{{Conn: 1, Sent: true, Text: "PUBLISH"}}}
		if err := m.Take([]probe.Result{good, bad}); err != nil {
			w.T.Fatal(err)
		}
	}
}

func TestMonitorOperations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if _, err := call[api.Page[ProbeState]](w, "probes", nil); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("without a monitor: %v", err)
	}
	w.watch()
	var all []string
	for _, p := range must[api.Page[ProbeState]](w, "probes", nil).Items {
		all = append(all, fmt.Sprintf("%s %s %s %v", p.Probe, p.Location, p.State, orNull(p.Availability)))
	}
	if got := strings.Join(all, ", "); got != "bad cellar new null, bad attic failing 0, good cellar new null, good attic ok 100" {
		t.Errorf("probes are %s", got)
	}
	if d := must[api.Page[ProbeState]](w, "probes", nil).Items[2].Description; d != "the kitchen" {
		t.Errorf("the description is %q", d)
	}
	f := must[api.Page[Figure]](w, "figures", map[string]any{"probe": "g*"}).Items
	if len(f) != 1 || f[0].Runs != 10 || *f[0].Availability != 100 || *f[0].P95 < 9.9 || *f[0].P95 > 10.1 {
		t.Errorf("figures are %+v", f)
	}
	if f = must[api.Page[Figure]](w, "figures", map[string]any{"back": "1h", "phase": "delivery"}).
		Items; len(f) != 1 || f[0].Errors != 10 || f[0].ByClass["timeout"] != 10 || *f[0].Availability != 50 {
		t.Errorf("figures of all are %+v", f)
	}
	if f = must[api.Page[Figure]](w, "figures", map[string]any{"label": "group=house"}).
		Items; len(f) != 1 || f[0].Runs != 10 || *f[0].Downtime != 0 {
		t.Errorf("figures of a label are %+v", f)
	}
	for by, want := range map[string]string{
		"probe": "bad 100, good 0", "location": "attic 50", "group": " 100, house 0",
		"group, probe,location": ", bad, attic 100, house, good, attic 0",
	} {
		var got []string
		for _, x := range must[api.Page[Figure]](w, "figures", map[string]any{"by": by}).Items {
			got = append(got, fmt.Sprintf("%s %v", x.Of, *x.Downtime))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("downtime by %s is %q, want %q", by, got, want)
		}
	}
	var phases []string
	for _, x := range must[api.Page[Figure]](w, "figures", map[string]any{"probe": "good", "phase": "all"}).Items {
		phases = append(phases, fmt.Sprint(x.Phase, " ", math.Round(*x.P50)))
	}
	if got := strings.Join(phases, ", "); got != "delivery 5, total 10, publish_size 63" { // a histogram is within 1 %
		t.Errorf("all phases are %s", got)
	}
	for _, told := range []map[string]any{
		{"back": "1h", "until": "2h"}, {"step": "1m", "back": "9000h"}, {"phase": "lunch"},
		{"by": "hose"}, {"by": "probe,hose"}, {"label": "house"},
	} {
		if _, err := call[api.Page[Figure]](w, "figures", told); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", told, err)
		}
	}
	r := must[api.Page[RunInfo]](w, "runs", map[string]any{"failed": true, "limit": 3}).Items
	if len(r) != 3 || r[0].Class != "timeout" || r[0].Phase != "delivery" || len(r[0].Packets) != 1 ||
		!r[0].Scheduled.After(r[2].Scheduled) {
		t.Errorf("failed runs are %+v", r)
	}
	if x := must[Timeline](w, "timeline", map[string]any{"by": "probe"}); len(x.Groups) != 2 ||
		x.Groups[0].Errors != 10 || *x.Groups[0].Availability != 0 {
		t.Errorf("the timeline is %+v", x)
	}
	if x := must[api.Page[PeriodFigure]](w, "summary", map[string]any{"periods": "2h"}).
		Items; len(x) != 2 || x[0].Runs != 20 || x[1].Runs != 0 {
		t.Errorf("the summary is %+v", x)
	}
	if x := must[RunInfo](w, "test", map[string]any{"target": w.Broker.Addresses()[0], "kind": "connect"}); x.Class != "ok" {
		t.Errorf("the test of the broker's address is %+v", x)
	}
	w.page()
	w.neighbours()
	w.details()
	w.now()
	if a := must[api.Page[AlertInfo]](w, "alerts", nil).
		Items; len(a) != 1 || a[0].State != "firing" || a[0].Probe != "bad" || a[0].Quiet || a[0].Cause == "" || a[0].Reason != "" {
		t.Errorf("alerts are %+v", a)
	}
	if o := must[api.Page[ObjectiveInfo]](w, "objectives", nil).
		Items; len(o) != 1 || *o[0].Good != 0 || *o[0].Left >= 100 || *o[0].Burn != 100 ||
		o[0] != (ObjectiveInfo{"fast", "good", 99, o[0].Good, o[0].Left, o[0].Burn, 3600, "delivery", 4}) {
		t.Errorf("objectives are %+v", o)
	}
	for _, told := range []map[string]any{
		{}, {"probe": "god"}, {"label": "house"}, {"label": "group=barn"}, {"probe": "bad", "until": "tomorrow"},
		{"probe": "bad", "until": "2026-01-01T00:00:00Z"}, {"probe": "bad", "for": "0s"},
	} {
		if _, err := call[SilenceInfo](w, "silence", told); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("a silence with %v: %v", told, err)
		}
	}
	x := must[SilenceInfo](w, "silence", map[string]any{"alert": "d*", "probe": "bad", "for": "2h", "why": "a new pump"})
	if all := must[api.Page[SilenceInfo]](w, "silences", nil).Items; len(all) != 1 || all[0].ID != x.ID ||
		all[0].Who == "" || all[0].Why != "a new pump" || time.Until(all[0].Until) < time.Hour {
		t.Errorf("silences are %+v", all)
	}
	if a := must[api.Page[AlertInfo]](w, "alerts", nil).
		Items; len(a) != 1 || !a[0].Quiet || a[0].Reason != alert.BySilence || !a[0].Until.Equal(x.Until) {
		t.Errorf("with a silence alerts are %+v", a)
	}
	must[SilenceInfo](w, "end-silence", map[string]any{"id": x.ID})
	if _, err := call[SilenceInfo](w, "end-silence", map[string]any{"id": x.ID}); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("ended twice: %v", err)
	}
	must[api.Page[DeliveryInfo]](w, "deliveries", nil)
	w.askEvents()
	must[api.Page[AgentInfo]](w, "agents", nil)
	must[api.Page[DeviceInfo]](w, "devices", nil) // see devices_test.go
	must[LateDevices](w, "late-devices", nil)
	if _, err := call[RuleValues](w, "rule-values", map[string]any{"probe": "good"}); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("a probe that is no rule has values: %v", err)
	}
	unknown := map[string]any{"probe": "good", "device": "a/b"}
	if _, err := call[ForgottenDevice](w, "forget-device", unknown); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("an unknown device is forgotten: %v", err)
	}
	w.Done["forget-device"] = true // TestDevices forgets a known one
	if x := must[RunInfo](w, "run-probe", map[string]any{"probe": "good"}); x.Class != "ok" ||
		x.Total <= 0 || len(x.Packets) == 0 || len(x.Trace) != len(x.Packets) || x.Trace[0].Phase != "connect" || x.Begins["connect"] <= 0 {
		t.Errorf("a run brings %+v", x)
	}
	if _, err := call[RunInfo](w, "run-probe", map[string]any{"probe": "none"}); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("of no probe: %v", err)
	}
	s := must[Status](w, "status", nil)
	if s.State != "some" || len(s.Services) != 2 || len(s.Services[0].Days) != 90 ||
		s.Services[0].Days[89] != 0 || s.Services[0].Days[0] != -1 ||
		s.Services[1].Group != "house" || s.Services[1].Description != "the kitchen" || len(s.Incidents) != 1 ||
		s.Incidents[0].Failures != 10 {
		t.Errorf("the status is %+v", s)
	}
	o := w.Find("export")
	for format, want := range map[string][2]string{
		"csv": {"scheduled,start,probe,", ",bad,attic,roundtrip,0,timeout,delivery,"}, "jsonl": {`{"probe":"bad"`, `"packets":[{`},
	} {
		var b strings.Builder
		if err := w.Local.Copy(t.Context(), o, map[string]any{"format": format, "failed": true, "back": "1h"}, &b); err != nil {
			t.Error(err)
		}
		if n := strings.Count(b.String(), want[1]); !strings.HasPrefix(b.String(), want[0]) ||
			n != 10 || strings.Contains(b.String(), "good") {
			t.Errorf("%s has %d failed runs, want 10: %s", format, n, &b)
		}
	}
	if err := w.Local.Copy(t.Context(), o, map[string]any{"format": "xls"}, io.Discard); apitest.Status(err) != http.StatusBadRequest {
		t.Errorf("another format: %v", err)
	}
	w.Done[o.Name] = true
	if p := must[Purged](w, "purge-runs", map[string]any{"probe": "bad", "back": "1h"}); p.Runs != 10 {
		t.Errorf("%d runs are purged", p.Runs)
	}
	if s := must[Status](w, "status", nil); s.Services[0].Availability != notMeasured || len(s.Incidents) != 0 {
		t.Errorf("after that the status is %+v", s)
	}
	must[Purged](w, "purge-runs", map[string]any{"probe": "good", "back": "1h"})
	if o := must[api.Page[ObjectiveInfo]](w, "objectives", nil).Items[0]; o.Good != nil || o.Left != nil || o.Burn != nil {
		t.Errorf("without runs the objective is %+v, want no figures", o)
	}
	w.Tried(func(o api.Operation) bool {
		return strings.HasPrefix(o.Path, "/monitor/") && !ofWatchlist(o) && o.Name != "rule-values" // the tests of the web UI have it
	})
}

// Without a broker there are the monitor's operations, and no others.
func TestWithoutABroker(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	there := (*Monitoring)(nil)
	part := &API{Running: func() *Monitoring { return there }}
	s := api.New(api.Options{Logger: slog.New(slog.DiscardHandler)}, part.Extend)
	t.Cleanup(s.Close)
	dir := t.TempDir()
	ln, err := control.Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(ln)
	at := apitest.Listen(t, s, "127.0.0.1:0")
	if a, body := apitest.Ask(t, "GET", "http://"+at+"/readyz"); a.StatusCode != http.StatusServiceUnavailable ||
		!strings.Contains(body, "is starting") {
		t.Errorf("before the monitor is there: %s %s", a.Status, body)
	}
	there = w.monitor
	for _, path := range []string{"/readyz", "/healthz"} {
		if a, body := apitest.Ask(t, "GET", "http://"+at+path); a.StatusCode != http.StatusOK {
			t.Errorf("%s: got %s %s, want 200", path, a.Status, body)
		}
	}
	_, text := apitest.Ask(t, "GET", "http://"+at+api.Prefix+"/openapi.json")
	var described struct{ Paths map[string]any }
	if err := json.Unmarshal([]byte(text), &described); err != nil {
		t.Fatal(err)
	}
	w.Local = api.Local(dir)
	for _, o := range w.Table {
		if described.Paths[o.Path] != nil != o.Is(api.Standalone) {
			t.Errorf("openapi.json has %s: %v", o.Path, !o.Is(api.Standalone))
		}
	}
	must[api.Page[ProbeState]](w, "probes", nil)
	if _, err := call[api.Stats](w, "stats", nil); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("the figures of no broker: %v", err)
	}
}
