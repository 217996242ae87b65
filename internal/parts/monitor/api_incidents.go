package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Incident is a period in which a probe failed at one or more locations.
type Incident struct {
	Probe     string    `json:"probe"`
	Location  string    `json:"location" doc:"Location of the first failure."`
	Locations []string  `json:"locations" doc:"All locations where the probe failed."`
	From      time.Time `json:"from"`
	To        time.Time `json:"to" doc:"Time of the last failure. A failure within the next 5 minutes or three intervals, whichever is longer, belongs to the same incident."`
	Ongoing   bool      `json:"ongoing" doc:"Whether the probe is still failing."`
	Failures  int       `json:"failures"`
	Class     string    `json:"class" doc:"Class of the first failure. The following fields also describe that failure."`
	Phase     string    `json:"phase" wide:"1"`
	Message   string    `json:"message"`
	Hint      string    `json:"hint,omitempty" wide:"1" doc:"Suggested action."`
}

const (
	maxIncidents = 100
	// incidentGap is the least time without failures between two incidents.
	incidentGap  = 5 * time.Minute
	incidentDays = 30
)

// incidents returns the most recent incidents of the probes that satisfy wanted, newest first. A nil wanted selects all
// probes.
func incidents(
	ctx context.Context, h *series.Store, states []monitor.State, now time.Time, wanted func(probe string) bool,
) ([]Incident, error) {
	gaps := map[string]time.Duration{}
	failing := map[string]bool{}
	for i := range states {
		x := &states[i]
		gaps[x.Probe] = x.StaleAfter
		failing[x.Probe] = stateOf(placesOf(x, now)) == stateFailing
	}
	all := []Incident{}
	open := map[string]int{}
	// apart reports whether a failure is too old to belong to an incident.
	apart := func(x *Incident, at time.Time) bool { return x.From.Sub(at) > max(incidentGap, gaps[x.Probe]) }
	err := h.Results(series.Query{From: now.AddDate(0, 0, -incidentDays), To: now, Failed: true}, false, func(r *probe.Result) bool {
		if r.Excluded != "" || (wanted != nil && !wanted(r.Probe)) {
			return ctx.Err() == nil
		}
		i, known := open[r.Probe]
		if !known || apart(&all[i], r.Scheduled) {
			// Add no more incidents, but read on while a listed incident may reach further back.
			if len(all) == maxIncidents {
				return ctx.Err() == nil && slices.ContainsFunc(all, func(x Incident) bool { return !apart(&x, r.Scheduled) })
			}
			i = len(all)
			all = append(all, Incident{Probe: r.Probe, To: r.Scheduled, Ongoing: !known && failing[r.Probe]})
			open[r.Probe] = i
		}
		x := &all[i]
		x.From = r.Scheduled
		x.Location = r.Location
		x.Message = r.Message
		x.Hint = r.Hint
		x.Class = r.Class.String()
		x.Phase = r.Phase.String()
		x.Failures++
		if !slices.Contains(x.Locations, r.Location) {
			x.Locations = append(x.Locations, r.Location)
		}
		return ctx.Err() == nil
	})
	for i := range all {
		slices.Sort(all[i].Locations)
	}
	return all, errors.Join(err, ctx.Err())
}
