package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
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
	Down      int64     `json:"down" unit:"seconds" wide:"1" doc:"Seconds between from and to in which the probe was failing."`

	outages []outage
}

// outage is a time in which a probe was failing.
type outage struct{ from, to time.Time }

// noteFailure adds the time from a failed run to the next run at its location. later is the next failed run there. The
// history may no longer have the successful runs between them, but the numbers of the runs tell how many there were.
func (x *Incident) noteFailure(r *probe.Result, later failedRun) {
	if later.at.IsZero() || later.at.After(x.To) {
		return
	}
	runs := max(later.number, 1) // the numbers begin again after a restart
	if later.number > r.Run {
		runs = later.number - r.Run
	}
	o := outage{r.Scheduled, r.Scheduled.Add(later.at.Sub(r.Scheduled) / time.Duration(runs))}
	if n := len(x.outages); n > 0 && !o.to.Before(x.outages[n-1].from) {
		o.to = clock.Later(o.to, x.outages[n-1].to)
		x.outages = x.outages[:n-1]
	}
	x.outages = append(x.outages, o)
}

type failedRun struct {
	at     time.Time
	number uint64
}

// downtime returns the time that at least one of the outages covers.
func downtime(outages []outage) (sum time.Duration) {
	var end time.Time
	for _, o := range slices.SortedFunc(slices.Values(outages), func(a, b outage) int { return a.from.Compare(b.from) }) {
		if o.to.After(end) {
			sum += o.to.Sub(clock.Later(o.from, end))
			end = o.to
		}
	}
	return sum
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
	later := map[series.Series]failedRun{}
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
		of := series.Series{Probe: r.Probe, Location: r.Location}
		x.noteFailure(r, later[of])
		later[of] = failedRun{r.Scheduled, r.Run}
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
		all[i].Down = int64(downtime(all[i].outages).Round(time.Second) / time.Second)
	}
	return all, errors.Join(err, ctx.Err())
}
