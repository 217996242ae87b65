package metrics

import (
	"maps"
	"regexp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
)

// Monitoring is the monitor in this program.
type Monitoring struct {
	Monitor *monitor.Monitor
	Alerts  *alert.Engine
	Agents  func() []remote.Beat // nil: no agents
}

// monitor adds the monitor's metrics. The configuration limits their number: it names the probes, and the locations are
// its own or those of agents.
func (s *scrape) monitor(m *Monitoring) {
	tallies, late := m.Monitor.Tallies()
	states := m.Monitor.States()
	s.probes(tallies, states, late)
	s.alerts(m.Alerts.Alerts(), m.Alerts.Sent())
	if m.Agents != nil {
		s.agents(m.Agents())
	}
	s.probeInfo(states)
}

func (s *scrape) probes(tallies []monitor.Tally, states []monitor.State, late histogram.Snapshot) {
	up := s.metric("probe_up", "1: the last run succeeded; 0: it failed. Absent before the first.", "probe", "location")
	runs := s.metric("probe_runs_total", "Runs.", "probe", "location")
	failures := s.metric("probe_failures_total", "Failed runs, by class.", "probe", "location", "class")
	missed := s.metric("probe_missed_total",
		"Runs that could not start in time, because the monitor was busy or the previous run took too long.", "probe", "location")
	duration := s.histogram("probe_duration_seconds", waits,
		"Duration of each phase that was completed; phase=\"total\" of successful runs.", "probe", "location", "phase")
	last := s.metric("probe_last_run_timestamp_seconds", "When the last run was due, in Unix time.", "probe", "location")
	certificate := s.metric("probe_certificate_expiry_timestamp_seconds",
		"When the server's certificate expires, in Unix time, according to the last handshake.", "probe", "location")
	for _, t := range tallies {
		if !t.Last.IsZero() {
			up.add(truth(t.OK), t.Probe, t.Location)
		}
		runs.add(float64(t.Runs), t.Probe, t.Location)
		for c := probe.OK + 1; c < probe.Classes; c++ {
			failures.add(float64(t.Failed[c]), t.Probe, t.Location, c.String())
		}
		missed.add(float64(t.Missed), t.Probe, t.Location)
		for p, h := range t.Phases {
			if h.Count > 0 {
				duration.addHistogram(h, t.Probe, t.Location, probe.Phase(p).String())
			}
		}
		last.addTime(t.Last, t.Probe, t.Location)
		certificate.addTime(t.CertificateEnd, t.Probe, t.Location)
	}
	maintained := s.metric("probe_maintained", "1: the probe is in maintenance, and its failures are not reported.", "probe")
	for _, x := range states {
		maintained.add(truth(x.Maintained), x.Probe)
	}
	delay := s.histogram("monitor_start_delay_seconds", latency, "Delay between the scheduled and the actual start of runs.")
	delay.addHistogram(late)
}

func (s *scrape) alerts(all []alert.Alert, sent map[string]alert.Sent) {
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
	alerts := s.metric("monitor_alerts", "Pending and firing alerts of the monitor. `myelin ctl alerts` lists them.", "severity", "state")
	for labels, n := range counts {
		alerts.add(float64(n), labels[:]...)
	}
	deliveries := s.metric("monitor_deliveries_total",
		"Notifications, by notifier and result: delivered, again if it will be repeated, or lost.", "way", "result")
	for way, n := range sent {
		deliveries.add(float64(n.Delivered), way, "delivered")
		deliveries.add(float64(n.Again), way, "again")
		deliveries.add(float64(n.Lost), way, "lost")
	}
}

func (s *scrape) agents(all []remote.Beat) {
	seen := s.metric("monitor_agent_last_seen_timestamp_seconds", "When an agent reported last, by its clock, in Unix time.", "location")
	runs := s.metric("monitor_agent_runs_total", "Runs of an agent since its start.", "location")
	missed := s.metric("monitor_agent_missed_total", "Runs of an agent that could not start in time.", "location")
	offset := s.metric("monitor_agent_clock_offset_seconds", "How far the hub's clock is ahead of an agent's.", "location")
	for _, b := range all {
		seen.add(seconds(b.At), b.Location)
		runs.add(float64(b.Runs), b.Location)
		missed.add(float64(b.Missed), b.Location)
		offset.add(b.Offset.Seconds(), b.Location)
	}
}

// maxLabels limits the number of different label names of all probes.
const maxLabels = 20

// probeInfo adds the metric with the labels of the probes. Queries can join it (group_left), so the other series need
// no such labels.
func (s *scrape) probeInfo(states []monitor.State) {
	named := map[string]string{} // Prometheus label to probe label
	for _, x := range states {
		for _, name := range slices.Sorted(maps.Keys(x.Labels)) {
			if as := "label_" + odd.ReplaceAllString(name, "_"); named[as] == "" && len(named) < maxLabels {
				named[as] = name
			}
		}
	}
	labels := slices.Sorted(maps.Keys(named))
	info := s.metric("probe_info", "1, with the probe's kind, target and labels (label_NAME).",
		append([]string{"probe", "kind", "target"}, labels...)...)
	for _, x := range states {
		values := []string{x.Probe, x.Kind, x.Target}
		for _, l := range labels {
			values = append(values, x.Labels[named[l]])
		}
		info.add(1, values...)
	}
}

// odd matches characters that are not allowed in a label name.
var odd = regexp.MustCompile(`[^a-zA-Z0-9_]`)
