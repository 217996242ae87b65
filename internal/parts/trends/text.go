package trends

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Text returns the figures for a terminal: a row for each step that was measured, and a row for the present.
func (h History) Text() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "FROM\tCLIENTS\tIN/S\tOUT/S\tBYTES IN/S\tBYTES OUT/S\t"+
		"DROPPED\tWAITING\tRETAINED\tREFUSED\tDELIVERY MS\tSTORAGE MS\tMEMORY")
	steps := make([]string, h.Steps)
	now := "now"
	for _, line := range []HistoryLine{
		h.Clients, h.Received, h.Sent, h.BytesReceived, h.BytesSent,
		h.Dropped, h.Waiting, h.Retained, h.Refused, h.Delivery, h.Storage, h.Memory,
	} {
		now += "\t" + figureText(line.Now)
		for i := range min(len(steps), len(line.Past)) {
			steps[i] += "\t" + figureText(line.Past[i])
		}
	}
	for i, cells := range steps {
		if strings.Trim(cells, "\t-") != "" {
			from := h.From.Add(time.Duration(float64(i)*h.Step) * time.Millisecond)
			fmt.Fprintln(w, from.Format(time.RFC3339)+cells)
		}
	}
	fmt.Fprintln(w, now)
	_ = w.Flush() // a Builder takes everything
	for _, reason := range slices.Sorted(maps.Keys(h.DroppedBy)) {
		fmt.Fprintf(&text, "dropped since startup, %s: %d\n", reason, h.DroppedBy[reason])
	}
	return text.String()
}

func figureText(x float64) string {
	if x < 0 {
		return "-"
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}
