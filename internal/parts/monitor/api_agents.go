package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// AgentInfo describes a location where probes run: this monitor or an agent.
type AgentInfo struct {
	Location    string      `json:"location"`
	State       string      `json:"state" doc:"here (this monitor), connected, late (two reports overdue) or gone (stopped, or no report for 5 minutes)."`
	Since       time.Time   `json:"since,omitzero" doc:"When this state started."`
	Seen        time.Time   `json:"seen" doc:"Time of the last report, by the agent's clock."`
	Probes      int         `json:"probes" doc:"Number of probes on the agent."`
	RunRate     *float64    `json:"run_rate,omitempty" doc:"Percentage of scheduled runs that started. Absent if no run has been due yet."`
	Waiting     int         `json:"waiting" doc:"Results that the agent has not sent yet."`
	Offset      float64     `json:"offset_ms" doc:"How far the hub's clock is ahead of the agent's."`
	Uncertainty float64     `json:"uncertainty_ms" doc:"Uncertainty of offset_ms."`
	Version     string      `json:"version,omitempty"`
	Runs        []AgentWork `json:"runs,omitempty" below:"1" doc:"Probes that run at this location."`
	More        int         `json:"more_runs,omitempty" wide:"1" doc:"Number of probes omitted from runs because they do not fit in one message."`
}

// AgentWork is a probe that runs at a location.
type AgentWork struct {
	Probe string    `json:"probe"`
	State string    `json:"state" doc:"ok, failing, new (not run yet) or paused."`
	Last  time.Time `json:"last,omitzero" doc:"Scheduled time of the last run."`
	Next  time.Time `json:"next,omitzero" doc:"Scheduled time of the next run. Absent if there is no schedule or the agent runs an older release."`
}

type agentsIn struct {
	Location string `query:"location" doc:"Only this location."`
}

func (a *API) agents(ctx context.Context, s *api.Server, in *agentsIn) (page api.Page[AgentInfo], err error) {
	m, err := a.awaitMonitoring(ctx)
	if err != nil {
		return page, err
	}
	add := func(x AgentInfo) {
		if in.Location == "" || in.Location == x.Location {
			page.Items = append(page.Items, x)
		}
	}
	add(ownLocation(s, m))
	if m.Hub == nil {
		return page, nil
	}
	results := lastResults(m.Monitor.States())
	for _, agent := range m.Hub.Statuses() {
		add(AgentInfo{
			Location:    agent.Location,
			State:       agent.State,
			Since:       agent.Since.UTC(),
			Seen:        agent.At,
			Probes:      agent.Probes,
			RunRate:     runRate(agent.Runs, agent.Missed),
			Waiting:     agent.Waiting,
			Offset:      api.Milliseconds(agent.Offset),
			Uncertainty: api.Milliseconds(agent.Uncertainty),
			Version:     agent.Version,
			Runs:        workOf(agent, results[agent.Location]),
			More:        agent.More,
		})
	}
	return page, nil
}

// ownLocation describes this monitor as a location.
func ownLocation(s *api.Server, m Monitoring) AgentInfo {
	work := m.Monitor.Work()
	x := AgentInfo{
		Location: m.Monitor.Location(),
		State:    "here",
		Since:    s.Started().UTC(),
		Seen:     time.Now().UTC(),
		Probes:   len(work),
		Version:  s.Version(),
	}
	for _, w := range work {
		x.Runs = append(x.Runs, AgentWork(w))
	}
	var runs, missed uint64
	all, _ := m.Monitor.Tallies()
	for _, t := range all {
		if t.Location == x.Location {
			runs += t.Runs
			missed += t.Missed
		}
	}
	x.RunRate = runRate(runs, missed)
	return x
}

// runRate returns the percentage of runs that started, or nil if none was due.
func runRate(runs, missed uint64) *float64 {
	if runs+missed == 0 {
		return nil
	}
	return new(toPercent(float64(runs) / float64(runs+missed)))
}

// lastResults returns the last results of agents, by location and probe.
func lastResults(states []monitor.State) map[string]map[string]*probe.Result {
	all := map[string]map[string]*probe.Result{}
	for _, x := range states {
		for _, p := range x.Places {
			if all[p.Location] == nil {
				all[p.Location] = map[string]*probe.Result{}
			}
			all[p.Location][x.Probe] = p.Last
		}
	}
	return all
}

// workOf returns the probes that run at an agent, with their states. The states come from the agent's status report. A
// probe's latest result is used instead if it is newer than the report, or if the agent has sent no report.
func workOf(a remote.Status, last map[string]*probe.Result) (all []AgentWork) {
	for _, w := range a.Work {
		if r := last[w.Probe]; r != nil && r.Scheduled.After(w.Last) {
			w.State = monitor.HealthOf(r, nil, "").RunState()
			w.Last = r.Scheduled
		}
		if a.Ended || !w.Next.After(w.Last) {
			w.Next = time.Time{}
		}
		all = append(all, AgentWork(w))
	}
	if a.Work == nil {
		for _, name := range slices.Sorted(maps.Keys(last)) {
			all = append(all, AgentWork{Probe: name, State: monitor.HealthOf(last[name], nil, "").RunState(), Last: last[name].Scheduled})
		}
	}
	return all
}
