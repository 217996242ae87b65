package monitor

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// ProbeDetails are the settings and the state of a probe.
type ProbeDetails struct {
	Probe       string            `json:"probe"`
	Description string            `json:"description,omitempty"`
	Kind        string            `json:"kind"`
	Target      string            `json:"target"`
	Labels      map[string]string `json:"labels,omitempty"`
	State       string            `json:"state" doc:"The same state as in the status operation."`
	Maintained  bool              `json:"maintained"`
	Interval    float64           `json:"interval_ms,omitempty" doc:"Interval between runs, in milliseconds."`
	Cron        string            `json:"cron,omitempty" doc:"Schedule, instead of interval_ms."`
	Jitter      float64           `json:"jitter_ms,omitempty" doc:"Maximum random delay of a run."`
	Timeout     float64           `json:"timeout_ms" doc:"Time limit for a run."`
	Next        time.Time         `json:"next,omitzero" doc:"Time of the next run at this location. Absent if none is scheduled."`
	StaleAfter  float64           `json:"stale_after_ms,omitempty" doc:"Age at which a result becomes stale. Absent: never."`
	Locations   []string          `json:"locations,omitempty" doc:"Locations where the probe runs. Absent: wherever the file is used."`
	Publish     string            `json:"publish,omitempty" doc:"Topic that the probe publishes to. Absent: each run uses its own topic, or none."`
	Subscribe   string            `json:"subscribe,omitempty" doc:"Topic filter that the probe subscribes to. Absent: each run uses its own filter, or none."`
	QoS         int               `json:"qos"`
	Assert      []string          `json:"assert,omitempty" doc:"Conditions that must be true after a run."`
	End         time.Time         `json:"certificate_end,omitzero" doc:"When the server's certificate expires. If locations see different certificates, the earliest expiry."`
	Days        *int              `json:"certificate_days,omitempty" doc:"Days until the certificate expires."`
	Rules       []RuleInfo        `json:"rules" doc:"Alert rules and objectives that apply to the probe."`
	Places      []PlaceInfo       `json:"places"`
	HealthInfo
	RuleStatus
}

// RuleInfo is an alert rule or an objective.
type RuleInfo struct {
	Rule      string   `json:"rule"`
	Objective bool     `json:"objective"`
	When      string   `json:"when,omitempty" doc:"The rule's condition. Objectives have no condition."`
	Severity  string   `json:"severity,omitempty" doc:"Absent if the severity depends on the error budget's burn rate."`
	Notify    []string `json:"notify,omitempty" doc:"Names of the receivers."`
}

// PlaceInfo is the state of a probe at a location, with its last run.
type PlaceInfo struct {
	Location string             `json:"location"`
	State    string             `json:"state" doc:"The same state as in the probes operation."`
	Since    time.Time          `json:"since,omitzero"`
	Last     time.Time          `json:"last,omitzero" doc:"Scheduled time of the last run."`
	Key      string             `json:"key,omitempty" wide:"1" doc:"Key of that run, for use with the run operation."`
	Message  string             `json:"message,omitempty"`
	Hint     string             `json:"hint,omitempty" wide:"1"`
	Phases   map[string]float64 `json:"phases_ms,omitempty" wide:"1" doc:"Duration of each completed phase."`
	Values   map[string]float64 `json:"values,omitempty" wide:"1" doc:"Values from the payload and values specific to the probe kind."`
	End      time.Time          `json:"certificate_end,omitzero" wide:"1"`
}

type probeIn struct {
	Probe string `path:"probe" doc:"Name of the probe."`
}

func probeDetails(_ context.Context, m Monitoring, in *probeIn) (ProbeDetails, error) {
	d, err := m.Monitor.Details(in.Probe)
	if err != nil {
		return ProbeDetails{}, err
	}
	now := time.Now()
	places := placesOf(&d.State, now)
	x := ProbeDetails{
		Probe:       d.Probe,
		Description: d.Description,
		Kind:        d.Kind,
		Target:      d.Target,
		Labels:      d.Labels,
		State:       stateOf(places),
		HealthInfo:  healthInfo(healthOf(places)),
		Maintained:  d.Maintained,
		Interval:    api.Milliseconds(d.Interval),
		Cron:        d.Cron,
		Jitter:      api.Milliseconds(d.Jitter),
		Timeout:     api.Milliseconds(d.Timeout),
		Next:        d.Next,
		StaleAfter:  api.Milliseconds(d.StaleAfter),
		Locations:   d.Locations,
		Publish:     d.Publish,
		Subscribe:   d.Subscribe,
		QoS:         d.QoS,
		Assert:      d.Assert,
		Rules:       []RuleInfo{},
		Places:      []PlaceInfo{},
		RuleStatus:  m.ruleStatuses()(d.Probe),
	}
	for _, p := range places {
		y := PlaceInfo{Location: p.Location, State: p.state, Since: p.Since, Message: p.message(), End: d.Certificates[p.Location]}
		if p.Last != nil {
			last := infoOf(p.Last)
			y.Last = last.Scheduled
			y.Key = keyOf(p.Last).String()
			y.Hint = last.Hint
			y.Phases = last.Phases
			y.Values = last.Values
		}
		if !y.End.IsZero() && (x.End.IsZero() || y.End.Before(x.End)) {
			x.End = y.End
		}
		x.Places = append(x.Places, y)
	}
	x.Days = daysUntil(x.End, now)
	for _, r := range m.Alerts.RulesFor(in.Probe) {
		x.Rules = append(x.Rules, RuleInfo{r.Rule, r.Objective, r.When, r.Severity, r.To})
	}
	return x, nil
}
