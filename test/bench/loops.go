//go:build linux

package bench

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// defaultLoops is the number of event loops that Myelin starts on this machine. It is read before prepare confines the
// generator to one core.
var defaultLoops = runtime.GOMAXPROCS(0)

// usualLoops is the number of event loops on the machines of most users.
const usualLoops = 4

// loopLoads lists the loads on brokers with several event loops.
func loopLoads() []Load {
	paced := func(name string, rate float64) Load {
		plan := pairs(1, 256, 0)
		plan.Rate = rate
		return Load{Name: name, Title: number(rate) + " messages/s", Plan: plan}
	}
	slow := paced("slow", 500)
	saturated := Load{Name: "q1", Title: "256 B, QoS 1", Plan: pairs(1, 256, 500)}
	fleets := slices.DeleteFunc(fleetLoads(), func(l Load) bool { return l.Plan.Rate == 0 || l.Unmoderated })
	return slices.Concat(
		withLoops(defaultLoops, "loops-default", fmt.Sprintf("default loops (%d)", defaultLoops), slow, saturated),
		withLoops(usualLoops, "loops-4", "4 loops", fleets...),
		withLoops(usualLoops, "loops-4", "4 loops",
			slow,
			paced("paced", 5000),
			Load{Name: "q0", Title: "256 B, QoS 0", Plan: pairs(0, 256, 1000)},
			saturated,
			Load{Name: "fanout", Title: "64 B, 5 to 1000", Plan: fan(load.FanOut, 5, 1000, 1, 64, 10)},
			Load{Name: "fanin", Title: "256 B, 1000 to 5", Plan: fan(load.FanIn, 1000, 5, 1, 256, 2)},
			atRest(),
			stored(),
		),
	)
}

// withLoops gives the loads a number of event loops, and prefixes for their names and titles.
func withLoops(loops int, name, title string, loads ...Load) []Load {
	for i := range loads {
		l := &loads[i]
		l.Loops = loops
		l.Goal = 0 // the goals are for one core
		l.Name = name + "-" + l.Name
		l.Title = title + ", " + l.Title
	}
	return loads
}

// loops is the table of CPU times for a run of loopLoads.
func (r *Report) loops() string {
	loads := slices.DeleteFunc(slices.Clone(r.Loads), func(l Load) bool { return len(l.Figures) > 0 && !l.Fleet })
	brokers := slices.DeleteFunc(r.with(Product, Rival, Earlier), func(b Broker) bool { return !slices.ContainsFunc(loads, b.runs) })
	var rows [][]string
	for _, l := range loads {
		rows = append(rows, across(brokers, func(b Broker) string { return r.cost(l, b) }, l.Title))
	}
	return table(1, across(brokers, nameOf, "CPU time of a delivery"), rows)
}
