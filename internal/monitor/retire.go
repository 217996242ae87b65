package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// The history knows a probe only by its name. Before a new probe takes the name of a removed one, the old history is
// therefore moved to another name.

// FreeName lets the next probe with this name start without a history. Call it before a new probe is stored. It does
// nothing if a probe has the name.
func (s *Service) FreeName(name string) {
	if s.Monitor.allJobs()[name] != nil { // only then, or a series of new probes would take quadratic time
		s.CatchUp() // it may just have been removed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Monitor.allJobs()[name] == nil {
		s.Monitor.retire(name)
	}
}

// retireReplaced frees the names of the probes that a reload adds. A probe that returns with the kind and target of its
// last run keeps its history, because it may have been left out of the file by mistake.
func (m *Monitor) retireReplaced(file *Config) {
	jobs := m.allJobs()
	for _, e := range file.probes {
		if jobs[e.Name] != nil || e.ofListener {
			continue
		}
		var last *probe.Result
		q := series.Query{Series: m.store.Of(e.Name), To: time.Now()}
		m.logFailure("read", m.store.Results(q, false, func(r *probe.Result) bool {
			if !r.Missed {
				last = r
			}
			return last == nil
		}))
		if last != nil && (last.Kind != e.ready.Kind || last.Target != e.ready.Shown()) {
			m.retire(e.Name)
		}
	}
}

// retire moves the history of a removed probe to another name.
func (m *Monitor) retire(name string) {
	now := time.Now()
	m.mu.Lock()
	maps.DeleteFunc(m.places, func(of series.Series, _ *Place) bool { return of.Probe == name })
	maps.DeleteFunc(m.retired, func(_ string, at time.Time) bool { return now.Sub(at) > time.Hour })
	m.retired[name] = now
	m.mu.Unlock()
	m.logFailure("rename a removed probe in", m.store.Retire(name, now))
}

// withoutRetired deletes the results of runs that were still in progress when their probe was retired.
func (m *Monitor) withoutRetired(all []probe.Result) []probe.Result {
	now := time.Now().Round(0)
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(all, func(r probe.Result) bool {
		at := m.retired[r.Probe]
		return r.Scheduled.Before(at) && !now.Before(at) // the clock may have been set back
	})
}
