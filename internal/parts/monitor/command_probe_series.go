package monitor

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// runSeries holds the statistics of several runs; --json prints it as the last line. For each phase it keeps the
// individual durations of the runs that completed the phase, so that percentiles are exact.
type runSeries struct {
	Runs    int                                      `json:"runs"`
	Failed  int                                      `json:"failed"`
	Missed  int                                      `json:"missed"`
	Classes map[probe.Class]int                      `json:"classes,omitempty"`
	Phases  map[probe.Phase]map[string]time.Duration `json:"phases"` // set by finish

	took [probe.Phases][]time.Duration
	last *probe.Result
}

// maxDurations limits the durations kept for a phase. The oldest are dropped.
const maxDurations = 100_000

func (s *runSeries) add(r *probe.Result) {
	s.last = r
	s.Runs++
	if r.Class != probe.OK {
		s.Failed++
		s.Classes[r.Class]++
	}
	for _, x := range r.Spans {
		if len(s.took[x.Phase]) == maxDurations {
			s.took[x.Phase] = s.took[x.Phase][1:]
		}
		s.took[x.Phase] = append(s.took[x.Phase], x.Took)
	}
}

// percentiles are the columns of the table.
var percentiles = [...]float64{0, 50, 75, 85, 95, 99, 100}

// quantiles returns percentiles of durations by nearest rank.
func quantiles(all []time.Duration) (q [len(percentiles)]time.Duration) {
	sorted := slices.Sorted(slices.Values(all))
	for i, p := range percentiles {
		q[i] = sorted[max(0, int(math.Ceil(p/100*float64(len(sorted))))-1)]
	}
	return q
}

// table formats the figures as a table.
func (s *runSeries) table() []string {
	head := fmt.Sprintf("%d runs, %d failed, %.2f %% available", s.Runs, s.Failed, 100*float64(s.Runs-s.Failed)/float64(max(s.Runs, 1)))
	if s.Missed > 0 {
		head += fmt.Sprintf(", %d missed", s.Missed)
	}
	for _, c := range slices.Sorted(maps.Keys(s.Classes)) {
		head += fmt.Sprintf(", %d %v", s.Classes[c], c)
	}
	columns := fmt.Sprintf("%-10s %9s %9s %9s %9s %9s %9s %9s", "ms", "least", "median", "75 %", "85 %", "95 %", "99 %", "most")
	lines := []string{head, "", columns}
	for p, all := range s.took {
		if len(all) == 0 {
			continue
		}
		line := fmt.Sprintf("%-10v", probe.Phase(p))
		for _, d := range quantiles(all) {
			line += fmt.Sprintf(" %9.2f", d.Seconds()*1e3)
		}
		lines = append(lines, line)
	}
	return lines
}

// finish prints the figures of a series.
func (x *probeRun) finish() error {
	s := &x.sum
	if x.count == 1 || s.Runs == 0 || x.nagios || x.watch {
		return nil
	}
	if !x.json {
		_, err := fmt.Fprintf(x.Out, "\n%s\n", strings.Join(s.table(), "\n"))
		return err
	}
	s.Phases = map[probe.Phase]map[string]time.Duration{}
	for p, all := range s.took {
		if len(all) == 0 {
			continue
		}
		s.Phases[probe.Phase(p)] = map[string]time.Duration{}
		for i, d := range quantiles(all) {
			s.Phases[probe.Phase(p)][fmt.Sprintf("p%g", percentiles[i])] = d
		}
	}
	return cli.WriteJSON(x.Out, s)
}
