//go:build linux

package bench

// frontRow is a row of the README's table.
type frontRow struct {
	load   string
	title  string
	key    string // of the figure; without it, the row shows the CPU time of a delivery
	format func(float64) string
}

var frontRows = []frontRow{
	{load: "loops-4-fleet-paced", title: "10,000 devices at 10,000 messages/s: CPU time per message"},
	{load: "loops-4-fleet-lean-paced", title: "… with TLS"},
	{load: "loops-4-fleet-init-paced", title: "… with TLS and the history"},
	{"loops-4-fleet-lean-paced", "median latency, with TLS", "p50", inMilliseconds},
	{"loops-4-fleet-init-paced", "… with the history", "p50", inMilliseconds},
	{"loops-4-fleet-init-paced", "… its 99th percentile", "p99", inMilliseconds},
	{"loops-4-fleet-init-paced", "median time until the PUBACK, with the history", "ack-p50", inMilliseconds},
	{load: "loops-4-q1", title: "100 publishers at full speed: CPU time per message"},
	{"loops-4-quiet", "memory at rest", "resident", withUnit(" MiB")},
	{"loops-4-store-q1", "acknowledged messages lost in a crash", "lost-share", lostInCrash},
}

// front is the table of the README, with two rivals.
func (r *Report) front() string {
	brokers := r.with(Product, Rival)
	brokers = brokers[:min(len(brokers), 3)]
	var rows [][]string
	for _, row := range frontRows {
		l := Load{Name: row.load}
		rows = append(rows, across(brokers, func(b Broker) string {
			if row.key == "" {
				return r.cost(l, b)
			}
			return r.figure(l, b, row.key).format(row.format)
		}, row.title))
	}
	return table(1, across(brokers, nameAndVersion, "with four event loops"), rows)
}

func withUnit(unit string) func(float64) string {
	return func(v float64) string { return number(v) + unit }
}

func inMilliseconds(microseconds float64) string { return number(microseconds/1000) + " ms" }

// lostInCrash formats the percentage of lost messages. The run is shorter than the interval at which the rivals save.
func lostInCrash(percent float64) string {
	switch percent {
	case 0:
		return "none"
	case 100:
		return "all since the last save"
	}
	return number(percent) + " %"
}
