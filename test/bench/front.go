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
	{load: "fleet-paced", title: "10,000 devices at 10,000 messages/s: CPU time per message"},
	{"fleet-paced", "… median latency", "p50", inMilliseconds},
	{load: "fleet-lean-paced", title: "10,000 messages/s with TLS, without the history"},
	{"fleet-lean-paced", "… median latency", "p50", inMilliseconds},
	{"fleet-lean-paced", "… 99th percentile of latency", "p99", inMilliseconds},
	{load: "fleet-lean", title: "… CPU time at full speed"},
	{load: "fleet-init-paced", title: "10,000 messages/s with TLS and the history"},
	{"fleet-init-paced", "… median latency", "p50", inMilliseconds},
	{"fleet-init-paced", "… 99th percentile of latency", "p99", inMilliseconds},
	{"fleet-init-paced", "… median time until the PUBACK", "ack-p50", inMilliseconds},
	{"fleet-init-paced", "… 99th percentile of that time", "ack-p99", inMilliseconds},
	{load: "fleet-init", title: "… CPU time at full speed"},
	{load: "p2p-q1", title: "batched: 100 publishers at full speed, with 20 messages in flight each"},
	{"storm-rsa", "10,000 devices reconnect at once over TLS, with an RSA key", "seconds", stormTime},
	{"quiet", "memory at rest", "resident", withUnit(" MiB")},
	{"quiet", "… of which private", "private", withUnit(" MiB")},
	{"idle", "memory per idle connection", "bytes", withUnit(" B")},
	{"store-q1", "acknowledged messages lost in a crash", "lost-share", lostInCrash},
}

// front is the table of the README, with two rivals.
func (r *Report) front() string { return r.frontWith(frontRows) }

// frontWith is that table with the selected rows.
func (r *Report) frontWith(selected []frontRow) string {
	brokers := r.with(Product, Rival)
	brokers = brokers[:min(len(brokers), 3)]
	var rows [][]string
	for _, row := range selected {
		l := Load{Name: row.load}
		rows = append(rows, across(brokers, func(b Broker) string {
			if row.key == "" {
				return r.cost(l, b)
			}
			return r.figure(l, b, row.key).format(row.format)
		}, row.title))
	}
	return table(1, across(brokers, nameAndVersion, "on one core"), rows)
}

func withUnit(unit string) func(float64) string {
	return func(v float64) string { return number(v) + unit }
}

func inMilliseconds(microseconds float64) string { return number(microseconds/1000) + " ms" }

// stormTime formats the duration of a storm, which ends at its limit even if devices are missing.
func stormTime(seconds float64) string {
	if seconds >= stormLimit.Seconds() {
		return "over " + number(seconds) + " s"
	}
	return number(seconds) + " s"
}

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
