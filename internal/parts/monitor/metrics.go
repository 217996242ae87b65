package monitor

import (
	"maps"
	"regexp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// Readings is a snapshot of the monitor's counters and states, from which its metrics are built.
type Readings struct {
	Tallies []monitor.Tally
	Late    histogram.Snapshot
	States  []monitor.State
	Alerts  []alert.Alert
	Sent    map[string]alert.Sent
	Agents  []remote.Beat
}

// Metrics adds the monitor's metrics to s if the monitor is running in this process.
func (a *API) Metrics(s *metrics.Scrape) {
	if m, err := a.monitoring(); err == nil {
		AddMetrics(s, m.Readings())
	}
}

// Readings reads the monitor's counters and states.
func (m Monitoring) Readings() Readings {
	r := Readings{States: m.Monitor.States(), Alerts: m.Alerts.Alerts(), Sent: m.Alerts.Sent()}
	r.Tallies, r.Late = m.Monitor.Tallies()
	if m.Hub != nil {
		r.Agents = m.Hub.Agents()
	}
	return r
}

// AddMetrics adds the monitor's metrics to s. The number of series is bounded by the configured probes and by the
// locations of the monitor and its agents.
func AddMetrics(s *metrics.Scrape, r Readings) {
	addProbes(s, r.Tallies, r.States, r.Late)
	addAlerts(s, r.Alerts, r.Sent)
	addAgents(s, r.Agents)
	addProbeInfo(s, r.States)
}

// waits defines the histogram buckets for the duration of a probe's phases: 1 ms to 32 s.
var waits = metrics.Octaves{From: -10, To: 5}

func addProbes(s *metrics.Scrape, tallies []monitor.Tally, states []monitor.State, late histogram.Snapshot) {
	up := s.Metric("probe_up", "1 if the last run succeeded, 0 if it failed. Absent before the first run.", "probe", "location")
	runs := s.Metric("probe_runs_total", "Runs.", "probe", "location")
	failures := s.Metric("probe_failures_total", "Failed runs, by class.", "probe", "location", "class")
	missed := s.Metric("probe_missed_total",
		"Runs that could not start in time, because the monitor was busy or the previous run took too long.", "probe", "location")
	duration := s.Histogram("probe_duration_seconds", waits,
		"Duration of each completed phase; phase=\"total\" is for successful runs.", "probe", "location", "phase")
	last := s.Metric("probe_last_run_timestamp_seconds", "When the last run was due, in Unix time.", "probe", "location")
	certificate := s.Metric("probe_certificate_expiry_timestamp_seconds",
		"When the server's certificate expires, in Unix time, according to the last handshake.", "probe", "location")
	for _, t := range tallies {
		if !t.Last.IsZero() {
			up.Add(metrics.Truth(t.OK), t.Probe, t.Location)
		}
		runs.Add(float64(t.Runs), t.Probe, t.Location)
		for c := probe.OK + 1; c < probe.Classes; c++ {
			failures.Add(float64(t.Failed[c]), t.Probe, t.Location, c.String())
		}
		missed.Add(float64(t.Missed), t.Probe, t.Location)
		for p, h := range t.Phases {
			if h.Count > 0 {
				duration.AddHistogram(h, t.Probe, t.Location, probe.Phase(p).String())
			}
		}
		last.AddTime(t.Last, t.Probe, t.Location)
		certificate.AddTime(t.CertificateEnd, t.Probe, t.Location)
	}
	maintained := s.Metric("probe_maintained", "1 if the probe is in maintenance, so its failures are not reported.", "probe")
	for _, x := range states {
		maintained.Add(metrics.Truth(x.Maintained), x.Probe)
	}
	delay := s.Histogram("monitor_start_delay_seconds", metrics.Latency, "Delay between the scheduled and the actual start of runs.")
	delay.AddHistogram(late)
}

func addAlerts(s *metrics.Scrape, all []alert.Alert, sent map[string]alert.Sent) {
	counts := map[[2]string]int{
		{"warning", "pending"}:     0,
		{"warning", alert.Firing}:  0,
		{"critical", "pending"}:    0,
		{"critical", alert.Firing}: 0,
	}
	for _, a := range all {
		state := "pending"
		if a.Firing() {
			state = alert.Firing
		}
		counts[[2]string{a.Severity, state}]++
	}
	alerts := s.Metric("monitor_alerts", "Pending and firing alerts of the monitor. `myelin ctl alert list` lists them.",
		"severity", "state")
	for labels, n := range counts {
		alerts.Add(float64(n), labels[:]...)
	}
	deliveries := s.Metric("monitor_deliveries_total",
		"Notifications, by receiver and result: delivered, again (will be retried) or lost.", "way", "result")
	for way, n := range sent {
		deliveries.Add(float64(n.Delivered), way, "delivered")
		deliveries.Add(float64(n.Again), way, "again")
		deliveries.Add(float64(n.Lost), way, "lost")
	}
}

func addAgents(s *metrics.Scrape, all []remote.Beat) {
	seen := s.Metric("monitor_agent_last_seen_timestamp_seconds", "When an agent last reported, by its clock, in Unix time.", "location")
	runs := s.Metric("monitor_agent_runs_total", "Runs since the agent started.", "location")
	missed := s.Metric("monitor_agent_missed_total", "Runs that could not start in time on an agent.", "location")
	offset := s.Metric("monitor_agent_clock_offset_seconds", "How far the hub's clock is ahead of an agent's.", "location")
	for _, b := range all {
		seen.Add(metrics.Seconds(b.At), b.Location)
		runs.Add(float64(b.Runs), b.Location)
		missed.Add(float64(b.Missed), b.Location)
		offset.Add(b.Offset.Seconds(), b.Location)
	}
}

// maxLabels limits the number of different label names of all probes.
const maxLabels = 20

// addProbeInfo adds the probe_info metric, which carries the labels of each probe. Queries can join it with group_left,
// so the other metrics need not repeat the labels.
func addProbeInfo(s *metrics.Scrape, states []monitor.State) {
	named := map[string]string{} // Prometheus label to probe label
	for _, x := range states {
		for _, name := range slices.Sorted(maps.Keys(x.Labels)) {
			if as := "label_" + odd.ReplaceAllString(name, "_"); named[as] == "" && len(named) < maxLabels {
				named[as] = name
			}
		}
	}
	labels := slices.Sorted(maps.Keys(named))
	info := s.Metric("probe_info", "Always 1, with the probe's kind, target and labels (label_NAME).",
		append([]string{"probe", "kind", "target"}, labels...)...)
	for _, x := range states {
		values := []string{x.Probe, x.Kind, x.Target}
		for _, l := range labels {
			values = append(values, x.Labels[named[l]])
		}
		info.Add(1, values...)
	}
}

// odd matches characters that are not allowed in a label name.
var odd = regexp.MustCompile(`[^a-zA-Z0-9_]`)
