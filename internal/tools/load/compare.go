package load

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Ratio compares two brokers on one metric of one load, such as p99 latency. For each round, it holds the first
// broker's value divided by the second broker's value.
type Ratio struct {
	Load   string    `json:"load"`
	What   string    `json:"what"`
	Rounds []float64 `json:"rounds"`
	// Median, Least and Most are the median, minimum and maximum of Rounds.
	Median float64 `json:"median"`
	Least  float64 `json:"least"`
	Most   float64 `json:"most"`
	// A and B are the medians of both brokers' values.
	A, B float64 `json:"-"`

	write func(float64) string
}

// quantity is a figure by which brokers are compared. Its value is 0 if it was not measured.
type quantity struct {
	what  string
	value float64
	write func(float64) string
}

// quantities returns the metrics by which brokers are compared. Every result yields the same metrics in the same order.
func (r *Result) quantities() []quantity {
	at := func(p float64) float64 {
		if r.Plan.Load == Idle || r.Latency.Count() == 0 {
			return 0
		}
		return float64(r.Latency.Corrected.ValueAtPercentile(p))
	}
	returned := cmp.Or(r.Return, &Return{})
	usage := cmp.Or(r.Usage, &Usage{})
	return []quantity{
		{"rate", r.Rate(), number},
		{"connects a second", perSecond(r.Connections, r.Opening), number},
		{"p50", at(50), formatDuration[float64]},
		{"p99", at(99), formatDuration[float64]},
		{"p99.9", at(99.9), formatDuration[float64]},
		{"returned a second", perSecond(returned.Received, returned.Took), number},
		{"CPU a message", float64(usage.Message), formatDuration[float64]},
		{"resident", float64(usage.RSS), bytesOf},
	}
}

// Compare returns the ratio of broker a to broker b for each load and metric. It skips rounds in which either failed.
func Compare(all []*Result, a, b string) (out []Ratio) {
	type round struct{ a, b []quantity }
	var loads []string
	rounds := map[string][]round{}
	for _, r := range all {
		name := r.Plan.Name
		i := slices.IndexFunc(all, func(o *Result) bool { return o.Broker == b && o.Plan.Name == name && o.Round == r.Round })
		if r.Broker != a || r.Failed() != nil || i < 0 || all[i].Failed() != nil {
			continue
		}
		if rounds[name] == nil {
			loads = append(loads, name)
		}
		rounds[name] = append(rounds[name], round{r.quantities(), all[i].quantities()})
	}
	for _, name := range loads {
		for i, q := range rounds[name][0].a {
			x := Ratio{Load: name, What: q.what, write: q.write}
			var as, bs []float64
			for _, r := range rounds[name] {
				va := r.a[i].value
				vb := r.b[i].value
				if va > 0 && vb > 0 {
					x.Rounds = append(x.Rounds, va/vb)
					as = append(as, va)
					bs = append(bs, vb)
				}
			}
			if len(x.Rounds) > 0 {
				x.Median = Median(x.Rounds)
				x.Least = slices.Min(x.Rounds)
				x.Most = slices.Max(x.Rounds)
				x.A = Median(as)
				x.B = Median(bs)
				out = append(out, x)
			}
		}
	}
	return out
}

// Median returns the median of vs, which must not be empty.
func Median(vs []float64) float64 {
	s := slices.Sorted(slices.Values(vs))
	n := len(s)
	return (s[(n-1)/2] + s[n/2]) / 2
}

// Table formats ratios with their spread.
func Table(ratios []Ratio, a, b string) string {
	w := &strings.Builder{}
	fmt.Fprintf(w, "A %s, B %s; medians of the rounds\n", a, b)
	fmt.Fprintf(w, "  %-14s %-18s %12s %12s %8s  %s\n", "load", "", "A", "B", "A / B", "least to most")
	for _, x := range ratios {
		fmt.Fprintf(w, "  %-14s %-18s %12s %12s %8.2f  %.2f to %.2f in %d\n", x.Load, x.What, x.write(x.A), x.write(x.B),
			x.Median, x.Least, x.Most, len(x.Rounds))
	}
	return w.String()
}

// Between is the pause between two runs, so that one does not affect the next.
const Between = 500 * time.Millisecond
