//go:build linux

package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// Env describes where and how results were measured.
type Env struct {
	Date     string            `json:"date"`
	Command  string            `json:"command"`
	Machine  string            `json:"machine"`
	Kernel   string            `json:"kernel"`
	Go       string            `json:"go"`
	Brokers  map[string]string `json:"brokers"` // version by name
	Pinned   bool              `json:"pinned"`
	Rounds   int               `json:"rounds"`
	Seconds  float64           `json:"seconds"`
	Comments []string          `json:"comments,omitempty"`
}

// WriteJSON writes everything that was measured.
func WriteJSON(w io.Writer, e Env, rs []Result) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(struct {
		Env     Env      `json:"env"`
		Results []Result `json:"results"`
	}{e, rs})
}

// The lines between which Replace puts the tables.
const (
	Begin = "<!-- bench: begin -->"
	End   = "<!-- bench: end -->"
)

// Replace puts text between the markers in a file.
func Replace(file, text string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	s := string(b)
	i, j := strings.Index(s, Begin), strings.Index(s, End)
	if i < 0 || j < i {
		return fmt.Errorf("replace the tables in %s: the markers %s and %s are not there", file, Begin, End)
	}
	s = s[:i+len(Begin)] + "\n" + text + s[j:]
	return os.WriteFile(file, []byte(s), 0o644)
}

// Line formats a result as one line of progress.
func Line(r Result) string {
	head := fmt.Sprintf("%-15s %-10s", r.Load, r.Broker)
	switch {
	case r.Error != "":
		return head + " failed: " + r.Error
	case r.Figures != nil:
		for _, k := range slices.Sorted(maps.Keys(r.Figures)) {
			v := r.Figures[k]
			head += fmt.Sprintf(" %s %s,", k, number(v, some(v)))
		}
		return strings.TrimSuffix(head, ",")
	case r.Latency != nil:
		return fmt.Sprintf("%s %9.0f/s %7.2f CPU-s/M  p50 %.0f p99 %.0f p99.9 %.0f us  %.1f MB", head, r.Rate,
			r.PerMillion, r.Latency.P50, r.Latency.P99, r.Latency.P999, float64(r.RSS)/1e6)
	case r.Each > 0:
		return fmt.Sprintf("%s %9.0f/s  %.0f bytes each  %.1f MB", head, r.PerSec, r.Each, float64(r.RSS)/1e6)
	default:
		return fmt.Sprintf("%s %9.0f/s %7.2f CPU-s/M  broker busy %.0f %%, generator %.0f %%  %.1f MB", head, r.Rate,
			r.PerMillion, 100*r.CPU/r.Seconds, 100*r.Busy, float64(r.RSS)/1e6)
	}
}

// cell is what the rounds of one load on one broker gave for one quantity.
type cell struct {
	best, median float64
	failed       string
	ok           bool
}

// gather combines the rounds of a load on a broker; low means that less is better. For a paced load it does not pick
// the best round, because delayed messages are sent in batches, which cost less.
func gather(rs []Result, l Load, broker string, low bool, of func(Result) float64) (c cell) {
	var vs []float64
	for _, r := range rs {
		if r.Load != l.Name || r.Broker != broker {
			continue
		}
		if r.Error != "" {
			c.failed = r.Error
			continue
		}
		vs = append(vs, of(r))
	}
	if len(vs) == 0 || c.failed != "" {
		return c
	}
	c.median, c.ok = load.Median(vs), true
	switch {
	case l.paced():
		c.best = c.median
	case low:
		c.best = slices.Min(vs)
	default:
		c.best = slices.Max(vs)
	}
	return c
}

// product is the broker that the goals are for.
const product = "myelin"

// table is one of the tables of the report.
type table struct {
	head   string
	note   string
	low    bool
	digits func(float64) int
	pick   func(Load) bool
	of     func(Result) float64
	goal   bool
}

// fine returns the number of decimal places worth printing.
func fine(v float64) int {
	switch {
	case v < 10:
		return 2
	case v < 100:
		return 1
	}
	return 0
}

// some is like fine, for a value that may be a count.
func some(v float64) int {
	if v == math.Trunc(v) {
		return 0
	}
	return fine(v)
}

// Markdown writes the tables. The first of brokers is the one that the others are compared with.
func Markdown(w io.Writer, e Env, loads []Load, brokers []Broker, rs []Result) error {
	if len(brokers) == 0 || len(loads) == 0 {
		return errors.New("write tables: nothing was measured")
	}
	whole := func(float64) int { return 0 }
	holds := func(l Load) bool { return l.holds() }
	messages := func(l Load) bool { return !l.holds() && l.Trial == nil }
	paced := func(l Load) bool { return l.paced() }
	latency := func(r Result) *Latency { return cmp.Or(r.Latency, &Latency{}) }
	tables := []table{
		{
			head: "Broker CPU-seconds per million deliveries", note: "User and system time of all the " +
				"broker's threads. The figure to trust on a noisy machine.", low: true, digits: fine,
			pick: messages, of: func(r Result) float64 { return r.PerMillion }, goal: true,
		},
		{
			head: "Deliveries per second", digits: whole, pick: func(l Load) bool { return messages(l) && !paced(l) },
			of: func(r Result) float64 { return r.Rate },
		},
		{
			head: "How busy the broker's core was at that, in %", note: "Where it is not near 100 the " +
				"generator was the slower one: the broker would have taken more.", digits: whole,
			pick: func(l Load) bool { return messages(l) && !paced(l) }, of: func(r Result) float64 { return 100 * r.CPU / r.Seconds },
		},
		{
			head: "Latency at 10,000 messages/s, median, in µs", note: "From the time at which a message " +
				"was due to be sent to the return of the read that brought it.", low: true, digits: whole,
			pick: paced, of: func(r Result) float64 { return latency(r).P50 },
		},
		{
			head: "Latency at 10,000 messages/s, 99th percentile, in µs", low: true, digits: whole,
			pick: paced, of: func(r Result) float64 { return latency(r).P99 },
		},
		{
			head: "Latency at 10,000 messages/s, 99.9th percentile, in µs", low: true, digits: whole,
			pick: paced, of: func(r Result) float64 { return latency(r).P999 },
		},
		{
			head: "Resident bytes for each connection or subscription", low: true, digits: whole,
			pick: holds, of: func(r Result) float64 { return r.Each }, goal: true,
		},
		{head: "Connections or subscriptions made per second", digits: whole, pick: holds, of: func(r Result) float64 { return r.PerSec }},
	}
	var b strings.Builder
	e.write(&b)
	for _, t := range tables {
		t.write(&b, loads, brokers, rs)
	}
	trialTable(&b, loads, brokers, rs)
	head := "\n**Runs that failed**\n\n"
	for _, r := range rs {
		if r.Error != "" {
			fmt.Fprintf(&b, "%s- %s, %s, round %d: %s\n", head, r.Load, r.Broker, r.Round+1, strings.ReplaceAll(r.Error, "\n", " "))
			head = ""
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (e Env) write(b *strings.Builder) {
	fmt.Fprintf(b, "\nMeasured with `%s`: %s, %s, %s.\n", e.Command, e.Machine, e.Kernel, e.Go)
	pinned := "Brokers and generator shared the cores."
	if e.Pinned {
		pinned = "The broker had one core (GOMAXPROCS=1), the generator another."
	}
	fmt.Fprintf(b,
		"%s %d rounds of %g s, of which the others have the first only; a cell is the best round, and the median in "+
			"brackets; with a pace the median only.\n",
		pinned, e.Rounds, e.Seconds)
	var vs []string
	for name, v := range e.Brokers {
		vs = append(vs, fmt.Sprintf("%s is `%s`", name, v))
	}
	slices.Sort(vs)
	fmt.Fprintf(b, "%s.\n", strings.Join(vs, ", "))
	for _, c := range e.Comments {
		fmt.Fprintf(b, "%s\n", c)
	}
}

// column is a cell of a Markdown table with the title of its column.
type column struct{ title, text string }

// writeTable writes a Markdown table, unless it has no rows.
func writeTable(b *strings.Builder, head, note string, rows [][]column) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n**%s**\n\n", head)
	if note != "" {
		fmt.Fprintf(b, "%s\n\n", note)
	}
	for _, c := range rows[0] {
		fmt.Fprintf(b, "| %s ", c.title)
	}
	fmt.Fprintf(b, "|\n%s|\n", strings.Repeat("| --- ", len(rows[0])))
	for _, row := range rows {
		for _, c := range row {
			fmt.Fprintf(b, "| %s ", c.text)
		}
		b.WriteString("|\n")
	}
}

func (t table) write(b *strings.Builder, loads []Load, brokers []Broker, rs []Result) {
	first := brokers[0].Name
	var rows [][]column
	for _, l := range loads {
		if !t.pick(l) {
			continue
		}
		of := func(broker string) cell { return gather(rs, l, broker, t.low, t.of) }
		row := []column{{"load", l.Title}}
		for _, br := range brokers {
			row = append(row, column{br.Name, t.cell(of(br.Name))})
		}
		for _, br := range brokers[1:] {
			row = append(row, column{br.Name + " / " + first, ratio(of(first), of(br.Name))})
		}
		if t.goal && first == product {
			goal := Figure{Goal: l.Goal}
			if l.Goal != 0 {
				goal.Rule = AtMost
			}
			row = append(row, column{"goal for " + product, goal.judge(of(product))})
		}
		rows = append(rows, row)
	}
	writeTable(b, t.head, t.note, rows)
}

func (t table) cell(c cell) string {
	switch {
	case c.failed != "":
		return "failed"
	case !c.ok:
		return "-"
	}
	if c.best == c.median {
		return number(c.median, t.digits(c.median))
	}
	return number(c.best, t.digits(c.best)) + " (" + number(c.median, t.digits(c.median)) + ")"
}

// number formats v with decimal places and a comma between thousands.
func number(v float64, digits int) string { return phrase.Grouped(fmt.Sprintf("%.*f", digits, v)) }

func ratio(mine, other cell) string {
	if !mine.ok || !other.ok || mine.best == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", other.best/mine.best)
}

// trialTable writes what the trials gave, one row for each figure.
func trialTable(b *strings.Builder, loads []Load, brokers []Broker, rs []Result) {
	var rows [][]column
	for _, l := range loads {
		for _, f := range l.Figures {
			t := table{digits: some, low: f.Rule != AtLeast, of: func(r Result) float64 { return r.Figures[f.Key] }}
			row := []column{{"load", l.Title}, {"figure", f.Title}}
			for _, br := range brokers {
				row = append(row, column{br.Name, t.cell(gather(rs, l, br.Name, t.low, t.of))})
			}
			if brokers[0].Name == product {
				row = append(row, column{"goal for " + product, f.judge(gather(rs, l, product, t.low, t.of))})
			}
			rows = append(rows, row)
		}
	}
	writeTable(b, "What outlives a connection, and the process", "", rows)
}

// judge formats the figure's goal, and whether it was reached.
func (f Figure) judge(c cell) string {
	s := "at most "
	switch f.Rule {
	case NoGoal:
		return "-"
	case AtLeast:
		s = "at least "
	}
	s += number(f.Goal, some(f.Goal))
	switch {
	case !c.ok:
		return s
	case f.Rule == AtMost && c.best <= f.Goal || f.Rule == AtLeast && c.best >= f.Goal:
		return s + ", reached"
	}
	return s + ", **missed**"
}
