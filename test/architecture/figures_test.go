package architecture

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var headline = regexp.MustCompile(`^ ([\d.,]+(?:×| µs)?)(?: s| MiB| B)? $`) // a cell of a table

// TestHeadlineFigures: the figures in README.md are those of the benchmarks.
func TestHeadlineFigures(t *testing.T) {
	benchmarks := readDocument(t, "docs/reference/benchmarks.md")
	figures := 0
	for cell := range strings.SplitSeq(readDocument(t, "README.md"), "|") {
		figure := headline.FindStringSubmatch(cell)
		if figure == nil {
			continue
		}
		figures++
		if !strings.Contains(benchmarks, "| "+figure[1]+" |") {
			t.Errorf("README.md has the figure %s, which the benchmarks do not have: run make bench", figure[1])
		}
	}
	if figures == 0 {
		t.Error("README.md has no figures")
	}
}

// TestRatiosToRabbitMQ checks that the ratios in README.md follow from the table in the benchmarks.
func TestRatiosToRabbitMQ(t *testing.T) {
	fullSpeed := ratiosToRabbitMQ(t, "full speed: CPU time")
	paced := ratiosToRabbitMQ(t, "500 messages/s: CPU time")
	idleCluster := ratiosToRabbitMQ(t, "CPU at rest without sessions")[1]

	readme := strings.Join(strings.Fields(readDocument(t, "README.md")), " ")
	for _, want := range []string{
		fmt.Sprintf("RabbitMQ needs %.0f to %.0f times Myelin's CPU time at full speed", slices.Min(fullSpeed), slices.Max(fullSpeed)),
		fmt.Sprintf("and %.1f to %.1f times at 500 messages/s", slices.Min(paced), slices.Max(paced)),
		fmt.Sprintf("an empty Myelin cluster uses %.0f times as much CPU as RabbitMQ", 1/idleCluster),
	} {
		if !strings.Contains(readme, want) {
			t.Errorf("README.md lacks %q, which follows from the benchmarks", want)
		}
	}
}

// ratiosToRabbitMQ divides RabbitMQ's results by Myelin's, in the rows whose metric starts with prefix. Each row gives
// two ratios: first for one broker, then for three nodes.
func ratiosToRabbitMQ(t *testing.T, prefix string) []float64 {
	t.Helper()
	const header = "| metric | Myelin, one broker | RabbitMQ, one broker | Myelin, 3 nodes | RabbitMQ, 3 nodes |\n"
	_, table, _ := strings.Cut(readDocument(t, "docs/reference/benchmarks.md"), header)
	table, _, _ = strings.Cut(table, "\n\n")

	var ratios []float64
	for row := range strings.Lines(table) {
		if !strings.HasPrefix(row, "| "+prefix) {
			continue
		}
		results := strings.Split(row, "|")[2:]
		oneBroker := parseResult(t, results[1]) / parseResult(t, results[0])
		threeNodes := parseResult(t, results[3]) / parseResult(t, results[2])
		ratios = append(ratios, oneBroker, threeNodes)
	}
	if len(ratios) == 0 {
		t.Fatalf("the benchmarks have no row %q below the header %q", prefix, header)
	}
	return ratios
}

// parseResult reads a table cell such as " 1,330 ".
func parseResult(t *testing.T, cell string) float64 {
	t.Helper()
	result, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSpace(cell), ",", ""), 64)
	if err != nil {
		t.Fatal(err)
	}
	return result
}
