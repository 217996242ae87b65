package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
)

// Planned is a maintenance period.
type Planned struct {
	Probes   []string // names, sorted
	All      bool     // affects all probes
	From, To time.Time
	Cron     string // for a repeated window
	Public   string // text for the public status page
}

// MaxPlanned is the maximum number of periods returned by Planned.
const MaxPlanned = 1000

// Planned returns the maintenance periods that overlap the given time range, sorted by start.
func (m *Monitor) Planned(from, to time.Time) (all []Planned) {
	c := m.config()
	for _, w := range c.maintenance {
		x := Planned{All: len(w.Probes) == 0, Cron: w.Cron, Public: w.Public}
		for _, e := range c.probes {
			if alert.LikeOne(w.Probes, e.Name) {
				x.Probes = append(x.Probes, e.Name)
			}
		}
		slices.Sort(x.Probes)
		n := 0
		for x.From, x.To = w.next(from); !x.To.IsZero() && x.From.Before(to) && n < MaxPlanned; x.From, x.To = w.next(x.To) {
			all = append(all, x)
			n++
		}
	}
	slices.SortStableFunc(all, func(a, b Planned) int { return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To)) })
	return all[:min(len(all), MaxPlanned)]
}

// next returns the first period of the window that ends after t, or zero times if there is none.
func (w *window) next(t time.Time) (from, to time.Time) {
	if w.begins == nil {
		from = w.From
		to = w.To
	} else if from = w.begins.Next(t.UTC().Add(-w.For)); !from.IsZero() {
		to = from.Add(w.For)
	}
	if !to.After(t) {
		return time.Time{}, time.Time{}
	}
	return from.UTC(), to.UTC()
}

// covers reports whether the window affects a probe at time t.
func (w *window) covers(name string, t time.Time) bool {
	if !alert.LikeOne(w.Probes, name) {
		return false
	}
	from, to := w.next(t)
	return !t.Before(from) && t.Before(to)
}

// Maintained reports whether a probe is in maintenance at time t.
func (c *Config) Maintained(name string, t time.Time) bool {
	return slices.ContainsFunc(c.maintenance, func(w window) bool { return w.covers(name, t) })
}

// Maintained reports whether a probe is in maintenance at time t.
func (m *Monitor) Maintained(name string, t time.Time) bool { return m.config().Maintained(name, t) }

// windows are the maintenance windows of one probe.
type windows []window

func (c *Config) windowsOf(name string) windows {
	return slices.DeleteFunc(slices.Clone(c.maintenance), func(w window) bool { return !alert.LikeOne(w.Probes, name) })
}

// within returns how much of a period is maintenance. Time in several windows counts once.
func (ws windows) within(from, to time.Time) (sum time.Duration) {
	for from.Before(to) {
		begin, end := ws.next(from)
		if end.IsZero() || !begin.Before(to) {
			break
		}
		begin = clock.Later(begin, from)
		sum += min(end.Sub(begin), to.Sub(begin))
		from = end
	}
	return sum
}

// next returns the earliest period of any window that ends after t, or zero times if there is none.
func (ws windows) next(t time.Time) (from, to time.Time) {
	for i := range ws {
		begin, end := ws[i].next(t)
		if !end.IsZero() && (to.IsZero() || begin.Before(from)) {
			from = begin
			to = end
		}
	}
	return from, to
}
