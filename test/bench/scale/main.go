// Command scale prints a table of replicated/DESIGN.md. It places a hundred million devices on clusters in several
// ways, routes a sample of their messages, and applies measured costs to the result.
package main

import (
	"fmt"
	"math"
	"strings"
)

func main() { fmt.Print(table()) }

func table() string {
	const devices, customers = 100_000_000, 10_000
	whole := newFleet(devices, customers, devices)
	grouped := newFleet(devices, customers, 10_000)
	columns := []outcome{simulate(whole, 1), simulate(whole, 100), simulate(grouped, 25), simulate(grouped, 100)}
	var b strings.Builder
	b.WriteString("| | one cell | 100 cells, whole customers | 25 cells, groups | 100 cells, groups |\n| --- | --- | --- | --- | --- |\n")
	row := func(title string, digits int, of func(outcome) float64) {
		b.WriteString("| " + title)
		for _, o := range columns {
			if math.IsInf(of(o), 1) {
				b.WriteString(" | never")
			} else {
				fmt.Fprintf(&b, " | %.*f", digits, of(o))
			}
		}
		b.WriteString(" |\n")
	}
	row("Devices in the largest cell (millions)", 1, func(o outcome) float64 { return o.devices / 1e6 })
	row("Log throughput in that cell (1,000 messages/s)", 0, func(o outcome) float64 { return o.logRate / 1e3 })
	row("CPU cores used by the busiest node", 1, func(o outcome) float64 { return o.cores })
	row("CPU for applying the log (% of one core)", 0, func(o outcome) float64 { return 100 * o.logBusy })
	row("Outbound traffic from the leader (Gbit/s)", 1, func(o outcome) float64 { return 8 * o.leaderSends / 1e9 })
	row("Memory per node with empty queues (GB)", 0, func(o outcome) float64 { return o.memory / 1e9 })
	row("Reconnection time after a node failure (s)", 0, func(o outcome) float64 { return o.reconnect })
	row("Total traffic between nodes (Gbit/s)", 0, func(o outcome) float64 { return 8 * o.traffic / 1e9 })
	row("Messages that cross cells (%)", 1, func(o outcome) float64 { return 100 * o.crossingShare })
	row("Devices moved when a cell is added (%)", 1, func(o outcome) float64 { return 100 * o.movingShare })
	return b.String()
}
