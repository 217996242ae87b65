package parts_test

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

const watchedFile = `
location: cellar
probes:
  - {name: good, target: 'mqtts://u:secret@localhost', labels: {group: house, "the team": ann}}
  - {name: bad, target: 'mqtt://localhost'}
maintenance:
  - {probes: [bad], from: 2020-01-01T00:00:00Z, to: 2120-01-01T00:00:00Z}
`

// monitorWithRuns returns what adds the metrics of a monitor with one successful and one failed run.
func monitorWithRuns(t *testing.T) func(*metrics.Scrape) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	dir := t.TempDir()
	c, err := monitor.Read(filepath.Join(dir, "monitor.yaml"), []byte(watchedFile), monitor.Options{})
	if err != nil {
		t.Fatal(err)
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	down := &alert.Rule{Name: "down", When: "failed(1) >= 1"}
	if err := down.Compile(); err != nil {
		t.Fatal(err)
	}
	a, err := alert.New(alert.Plan{
		Rules: []*alert.Rule{down}, Probes: map[string]map[string]string{"good": nil, "bad": nil},
		Notifiers: map[string]alert.Route{"ops": {}},
	}, alert.Options{Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	m := monitor.New(c, h, quiet, a.Evaluate)
	at := time.Unix(1_800_000_000, 0).UTC()
	if err := m.Take([]probe.Result{
		{
			Probe: "good", Location: "attic", Scheduled: at, Start: at, CertificateEnd: time.Unix(2_000_000_000, 0),
			Spans: []probe.Span{{Phase: probe.TLS, Took: 3 * time.Millisecond}, {Phase: probe.Total, Took: 10 * time.Millisecond}},
		},
		{Probe: "good", Location: "attic", Scheduled: at.Add(time.Second), Missed: true},
		{
			Probe: "bad", Location: "attic", Scheduled: at, Start: at, Class: probe.FailTimeout,
			Spans: []probe.Span{{Phase: probe.TCP, Took: time.Millisecond}},
		},
	}); err != nil {
		t.Fatal(err)
	}
	r := monitorpart.Monitoring{Monitor: m, Alerts: a}.Readings()
	r.Agents = []remote.Beat{{Location: "attic", At: at, Runs: 2, Missed: 1, Offset: time.Second}}
	return func(s *metrics.Scrape) { monitorpart.AddMetrics(s, r) }
}

// TestMetricsOfMonitor checks the monitor's metrics, with and without a broker.
func TestMetricsOfMonitor(t *testing.T) {
	m := monitorWithRuns(t)
	_, text := fetchMetrics(t, metrics.Options{Parts: []func(*metrics.Scrape){m}, Version: "v1", Logger: slog.New(slog.DiscardHandler)},
		"text/plain")
	for _, want := range []string{
		`myelin_probe_up{location="attic",probe="good"} 1`,
		`myelin_probe_up{location="attic",probe="bad"} 0`,
		`myelin_probe_runs_total{location="attic",probe="good"} 1`,
		`myelin_probe_missed_total{location="attic",probe="good"} 1`,
		`myelin_probe_failures_total{class="timeout",location="attic",probe="bad"} 1`,
		`myelin_probe_failures_total{class="dns",location="attic",probe="good"} 0`, // a rate needs a starting value
		`myelin_probe_duration_seconds_bucket{location="attic",phase="total",probe="good",le="0.0078125"} 0`,
		`myelin_probe_duration_seconds_bucket{location="attic",phase="total",probe="good",le="0.015625"} 1`,
		`myelin_probe_duration_seconds_count{location="attic",phase="tcp",probe="bad"} 1`,
		`myelin_probe_certificate_expiry_timestamp_seconds{location="attic",probe="good"} 2e+09`,
		`myelin_probe_last_run_timestamp_seconds{location="attic",probe="good"} 1.8e+09`,
		`myelin_probe_maintained{probe="bad"} 1`,
		`myelin_probe_info{kind="roundtrip",label_group="house",label_the_team="ann",probe="good",target="mqtts://localhost:8883"} 1`,
		`myelin_monitor_start_delay_seconds_count 0`,
		`myelin_monitor_alerts{severity="critical",state="firing"} 1`,
		`myelin_monitor_deliveries_total{result="lost",way="ops"} 0`,
		`myelin_monitor_agent_last_seen_timestamp_seconds{location="attic"} 1.8e+09`,
		`myelin_monitor_agent_clock_offset_seconds{location="attic"} 1`,
		`myelin_build_info{goversion=`,
	} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("no line begins with %s", want)
		}
	}
	for _, unwanted := range []string{"secret", "myelin_connections", `phase="total",probe="bad"`} {
		if strings.Contains(text, unwanted) {
			t.Errorf("there is %s in it", unwanted)
		}
	}
	if t.Failed() {
		t.Log(text[strings.Index(text, "myelin_"):])
	}
	stopped := monitorpart.API{Running: func() *monitorpart.Monitoring { return nil }}
	if _, text := fetchMetrics(t, metrics.Options{Parts: []func(*metrics.Scrape){stopped.Metrics}, Logger: slog.New(slog.DiscardHandler)},
		"text/plain"); strings.Contains(text, "myelin_monitor") {
		t.Error("no monitor has figures")
	}
}
