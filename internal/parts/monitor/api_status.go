package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Status is the content of a status page.
type Status struct {
	State     string        `json:"state" doc:"ok, some (some services are failing) or down (all are failing)."`
	Services  []ServiceInfo `json:"services"`
	Incidents []Incident    `json:"incidents" doc:"The last 100 incidents, newest first."`
}

// ServiceInfo describes a service on the status page. A service is one probe, summarized over all its locations.
type ServiceInfo struct {
	Group        string    `json:"group" doc:"The probe's group label."`
	Probe        string    `json:"probe"`
	Description  string    `json:"description,omitempty" wide:"1"`
	State        string    `json:"state" doc:"ok, failing (at one or more locations), maintained, stale (the last run anywhere is older than its schedule allows), new or paused."`
	Availability float64   `json:"availability" doc:"Availability over 90 days, in percent. -1: no runs."`
	Days         []float64 `json:"days" wide:"1" doc:"Availability on each of the last 90 days in percent, oldest first. -1: no runs."`
}

const statusDays = 90

func statusPage(ctx context.Context, m Monitoring, _ *api.None) (out Status, err error) {
	now := time.Now()
	states := m.Monitor.States()
	if out.Services, err = services(ctx, m, states, now); err != nil {
		return out, err
	}
	failing := 0
	for _, x := range out.Services {
		if x.State == stateFailing {
			failing++
		}
	}
	switch {
	case failing == 0:
		out.State = "ok"
	case failing == len(out.Services):
		out.State = "down"
	default:
		out.State = "some"
	}
	out.Incidents, err = incidents(ctx, m.Results, states, now, nil)
	return out, err
}

// services returns each probe's state and its daily availability for the last statusDays days, ordered by group.
func services(ctx context.Context, m Monitoring, states []monitor.State, now time.Time) ([]ServiceInfo, error) {
	all := []ServiceInfo{}
	today := now.UTC().Truncate(24 * time.Hour)
	type day struct {
		probe string
		i     int
	}
	past := map[day]*series.Figures{}
	q := series.Query{From: today.AddDate(0, 0, 1-statusDays), To: today.AddDate(0, 0, 1), Counts: true}
	err := m.Results.Walk(q, 24*time.Hour, func(of series.Series, i int, f *series.Figures) { addCounts(past, day{of.Probe, i}, f) })
	if err != nil || ctx.Err() != nil {
		return all, errors.Join(err, ctx.Err())
	}
	matching := map[string]bool{}
	for _, rule := range m.Monitor.RulesUpTo(0) {
		matching[rule.Probe] = rule.Status == monitor.RuleMatches
	}
	for _, x := range states {
		v := ServiceInfo{Group: x.Labels["group"], Probe: x.Probe, Description: x.Description, Days: make([]float64, statusDays)}
		v.State = stateOf(placesOf(&x, now))
		if matching[x.Probe] {
			v.State = stateFailing
		}
		if x.Maintained {
			v.State = stateMaintained
		}
		var sum series.Figures
		for i := range v.Days {
			v.Days[i] = -1
			if f := past[day{x.Probe, i}]; f != nil && f.Runs > 0 {
				v.Days[i] = percent(*f)
				sum.AddCounts(f)
			}
		}
		v.Availability = -1
		if _, _, ok := sum.Availability(); ok {
			v.Availability = percent(sum)
		}
		all = append(all, v)
	}
	slices.SortStableFunc(all, func(a, b ServiceInfo) int { return cmp.Compare(a.Group, b.Group) })
	return all, nil
}
