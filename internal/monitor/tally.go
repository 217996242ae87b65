package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Tally counts the runs of a probe at a location since the start of the monitor, for Prometheus. Older data is in
// the history.
type Tally struct {
	series.Series
	Runs, Missed uint64
	Failed       [probe.Classes]uint64 // by class; Failed[probe.OK] is always 0
	// Phases contains the durations of successful phases in seconds.
	Phases [probe.Phases]histogram.Snapshot
	// OK is the result of the latest run and Last its scheduled time, zero if there is none. CertificateEnd is the
	// expiry date of the server's certificate, if known.
	OK             bool
	Last           time.Time
	CertificateEnd time.Time
}

// maxTallies limits the number of tallies. There is one for each probe and location, and agents could report any number
// of locations.
const maxTallies = 100_000

// tallies contains all tallies. Monitor.mu guards it.
type tallies struct {
	all  map[series.Series]*Tally
	late histogram.Snapshot // delays of runs compared to their schedule, in seconds
}

// add counts the results of known probes. The parameter here is true for this monitor's own results, and false for an
// agent's.
func (t *tallies) add(rs []probe.Result, jobs map[string]*job, here bool) {
	for i := range rs {
		r := &rs[i]
		at := series.Series{Probe: r.Probe, Location: r.Location}
		x := t.all[at]
		if x == nil {
			if jobs[r.Probe] == nil || len(t.all) >= maxTallies {
				continue
			}
			x = &Tally{Series: at}
			t.all[at] = x
		}
		x.add(r)
		if here && !r.Missed {
			t.late.Observe(r.Start.Sub(r.Scheduled).Seconds())
		}
	}
}

func (x *Tally) add(r *probe.Result) {
	if r.Missed {
		x.Missed++
		return
	}
	x.Runs++
	if r.Class != probe.OK {
		x.Failed[min(r.Class, probe.Classes-1)]++
	}
	for _, s := range r.Spans {
		if s.Phase < probe.Phases && (s.Phase != probe.Total || r.Class == probe.OK) {
			x.Phases[s.Phase].Observe(s.Took.Seconds())
		}
	}
	if !r.Scheduled.Before(x.Last) {
		x.Last = r.Scheduled
		x.OK = r.Class == probe.OK
		if x.OK || !r.CertificateEnd.IsZero() { // a failed run may not have reached TLS
			x.CertificateEnd = r.CertificateEnd
		}
	}
}

// set deletes the tallies of removed probes and creates zero tallies for new probes. Prometheus needs the initial zero
// to compute a rate.
func (t *tallies) set(jobs map[string]*job, location string) {
	maps.DeleteFunc(t.all, func(at series.Series, _ *Tally) bool { return jobs[at.Probe] == nil })
	for name := range jobs {
		if at := (series.Series{Probe: name, Location: location}); t.all[at] == nil {
			t.all[at] = &Tally{Series: at}
		}
	}
}

// Tallies returns all tallies, sorted by probe and location. It also returns a histogram of how late the runs started,
// in seconds.
func (m *Monitor) Tallies() (all []Tally, late histogram.Snapshot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all = make([]Tally, 0, len(m.tallies.all))
	for _, x := range m.tallies.all {
		y := *x
		for i := range y.Phases {
			y.Phases[i].Buckets = slices.Clone(y.Phases[i].Buckets)
		}
		all = append(all, y)
	}
	slices.SortFunc(all, func(a, b Tally) int { return a.Compare(b.Series) })
	late = m.tallies.late
	late.Buckets = slices.Clone(late.Buckets)
	return all, late
}
