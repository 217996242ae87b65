package monitor

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Timeline contains the runs of a period in steps of equal length, as columns for charts.
type Timeline struct {
	From   time.Time  `json:"from" doc:"Start of the first step."`
	Step   float64    `json:"step_ms" doc:"Length of a step."`
	Steps  int        `json:"steps"`
	Limits []float64  `json:"spread_ms,omitempty" show:"json" doc:"Upper bounds of the duration buckets in spread. The last row also includes all longer durations."`
	Groups []TimeLine `json:"groups" doc:"One entry for each group that has runs."`
}

// TimeLine is the timeline of a group. Each list has one value for each step.
type TimeLine struct {
	Of           string               `json:"of" doc:"The group, as in the figures operation."`
	By           map[string]string    `json:"by,omitempty" wide:"1" doc:"The same values, keyed by name."`
	Runs         uint64               `json:"runs" doc:"All runs in the period."`
	Errors       uint64               `json:"errors"`
	Availability *float64             `json:"availability" doc:"Percentage of runs that succeeded, excluding maintenance and purged runs. Null without such runs."`
	OK           []uint64             `json:"ok,omitempty" show:"json" doc:"Successful runs. This list and the following ones are absent if they are 0 in every step."`
	Failed       []uint64             `json:"failed,omitempty" show:"json" doc:"Runs that failed."`
	Excluded     []uint64             `json:"excluded,omitempty" show:"json" doc:"Purged runs and runs during maintenance. These are not counted in the other lists."`
	Missed       []uint64             `json:"missed,omitempty" show:"json" doc:"Scheduled runs that could not start in time."`
	P50          []float64            `json:"p50,omitempty" show:"json" doc:"Median duration of successful runs in milliseconds. Here and below, 0 means no successful runs."`
	P95          []float64            `json:"p95,omitempty" show:"json"`
	P99          []float64            `json:"p99,omitempty" show:"json"`
	Phases       map[string][]float64 `json:"phases_ms,omitempty" show:"json" doc:"Median duration of each phase."`
	Spread       [][]uint64           `json:"spread,omitempty" show:"json" doc:"For each step, the number of successful runs by duration. The bounds are in spread_ms. Empty: no successful runs."`
}

type timelineIn struct {
	period
	By        string        `query:"by" doc:"Group by probe, location or a label name. Separate multiple values with commas, such as probe,location. Empty: one group."`
	Step      time.Duration `query:"step" def:"15m" doc:"Step length in whole minutes. The first step starts at a multiple of this length, in UTC."`
	Durations bool          `query:"durations" doc:"Add percentiles of the duration."`
	Phases    bool          `query:"phases" doc:"Add the median duration of each phase."`
	Spread    bool          `query:"spread" doc:"Add the number of runs by duration, for a heat map."`
}

const (
	// maxSteps limits the steps of all groups together.
	maxSteps = 1_000_000
	// spreadRows is the approximate number of limits in Timeline.Limits.
	spreadRows = 20
)

// timeGroup accumulates the statistics of one group while a Timeline is built.
type timeGroup struct {
	TimeLine
	sum   series.Figures
	steps []series.Figures // nil: only counts are needed
}

func timeline(ctx context.Context, m Monitoring, in *timelineIn) (Timeline, error) {
	q, err := in.query(m)
	if err != nil {
		return Timeline{}, err
	}
	if in.Step < time.Minute || in.Step%time.Minute != 0 {
		return Timeline{}, api.BadRequest("step: must be in whole minutes", "for example: step=15m")
	}
	q.From = q.From.UTC().Truncate(in.Step)
	q.To = q.To.UTC().Add(in.Step - 1).Truncate(in.Step)
	q.Counts = !in.Durations && !in.Phases && !in.Spread
	x := Timeline{From: q.From, Step: api.Milliseconds(in.Step), Steps: int(q.To.Sub(q.From) / in.Step), Groups: []TimeLine{}}
	by, err := newGrouping(m, q.Series, in.By)
	if err != nil {
		return x, err
	}
	groups := map[string]*timeGroup{}
	left := series.MaxPoints
	if q.Counts {
		left = maxSteps
	}
	err = m.Results.Walk(q, in.Step, func(of series.Series, i int, f *series.Figures) {
		key := by.key(of)
		g := groups[key]
		if g == nil {
			left -= x.Steps
			if left < 0 {
				return
			}
			g = &timeGroup{}
			if !q.Counts {
				g.steps = make([]series.Figures, x.Steps)
			}
			groups[key] = g
		}
		g.add(i, x.Steps, f)
	})
	if left < 0 {
		return x, api.BadRequest("the response has too many steps", "use a longer step or fewer groups")
	}
	if err := errors.Join(err, ctx.Err()); err != nil {
		return x, err
	}
	var limits []int64
	if in.Spread {
		limits = spreadLimits(groups)
		for _, v := range limits {
			x.Limits = append(x.Limits, float64(v)/1000)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		g := groups[key]
		g.Of, g.By = by.of(key)
		g.Runs = g.sum.Runs
		g.Errors = g.sum.Errors()
		g.Availability = availability(&g.sum)
		g.measure(in, limits)
		x.Groups = append(x.Groups, g.TimeLine)
	}
	return x, nil
}

// add adds the figures of a step.
func (g *timeGroup) add(i, steps int, f *series.Figures) {
	g.sum.AddCounts(f)
	failed := f.Errors() - f.ExcludedFailed
	for _, x := range []struct {
		to *[]uint64
		n  uint64
	}{{&g.OK, f.Runs - f.ExcludedRuns - failed}, {&g.Failed, failed}, {&g.Excluded, f.ExcludedRuns}, {&g.Missed, f.Missed}} {
		if x.n > 0 && *x.to == nil {
			*x.to = make([]uint64, steps)
		}
		if x.n > 0 {
			(*x.to)[i] += x.n
		}
	}
	if g.steps != nil {
		g.steps[i].Merge(f)
	}
}

// measure sets the durations that the request asks for.
func (g *timeGroup) measure(in *timelineIn, limits []int64) {
	quantile := func(p probe.Phase, at float64) []float64 {
		all := make([]float64, len(g.steps))
		for i := range g.steps {
			all[i] = math.Round(g.steps[i].Phases[p].Quantile(at)) / 1000
		}
		if !slices.ContainsFunc(all, func(v float64) bool { return v > 0 }) {
			return nil
		}
		return all
	}
	if in.Durations {
		g.P50 = quantile(probe.Total, 0.5)
		g.P95 = quantile(probe.Total, 0.95)
		g.P99 = quantile(probe.Total, 0.99)
	}
	if in.Phases {
		g.Phases = map[string][]float64{}
		for p := range probe.Total {
			if all := quantile(p, 0.5); all != nil {
				g.Phases[p.String()] = all
			}
		}
	}
	if in.Spread {
		g.Spread = make([][]uint64, len(g.steps))
		for i := range g.steps {
			g.Spread[i] = []uint64{}
			if h := &g.steps[i].Phases[probe.Total]; h.Count() > 0 {
				g.Spread[i] = h.Split(limits)
			}
		}
	}
}

// spreadLimits returns the row boundaries of the duration heat map, in microseconds, at a round and even spacing. They
// cover only the typical durations, so that a few very slow runs do not squeeze the remaining runs into the first row.
func spreadLimits(groups map[string]*timeGroup) (limits []int64) {
	var all series.Hist
	for _, g := range groups {
		for i := range g.steps {
			all.Merge(&g.steps[i].Phases[probe.Total])
		}
	}
	top := min(1.2*all.Quantile(0.99), 4*all.Quantile(0.5))
	if top <= 0 {
		return nil
	}
	height := roundUp(top / spreadRows)
	for v := height; ; v += height {
		limits = append(limits, int64(v))
		if v >= top {
			return limits
		}
	}
}

// roundUp returns the next number of the form 1, 2 or 5 times a power of ten, and at least 1.
func roundUp(v float64) float64 {
	ten := math.Pow(10, math.Floor(math.Log10(max(v, 1))))
	for _, k := range []float64{1, 2, 5} {
		if k*ten >= v {
			return k * ten
		}
	}
	return 10 * ten
}
