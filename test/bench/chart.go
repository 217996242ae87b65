//go:build linux

package bench

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// The chart's measures, in pixels.
const (
	chartWidth          = 820
	plotLeft, plotRight = 210, 790
	plotTop, rowHeight  = 76, 28
)

// chartStyle has a background of its own, because a page may be dark while the system is light.
const chartStyle = `<style>
svg { font: 13px system-ui, sans-serif; --paper: #fff; --ink: #1f2328; --faint: #59636e; --grid: #e4e8ec; --band: #f6f8fa }
@media (prefers-color-scheme: dark) { svg { --paper: #0d1117; --ink: #f0f6fc; --faint: #9198a1; --grid: #2a313c; --band: #151b23 } }
text { fill: var(--ink) } .faint { fill: var(--faint) } .bold { font-weight: 600 }
.paper { fill: var(--paper) } .band { fill: var(--band) } .grid { stroke: var(--grid) } .myelin { stroke: var(--ink); stroke-width: 2 }
</style>
`

// mark returns the symbol of rival i, or of the floor. Shapes differ as well as colors.
func mark(b Broker, i int, x, y float64) string {
	marks := []struct{ path, color string }{
		{"m-6 0a6 6 0 1 0 12 0a6 6 0 1 0-12 0", "#e8710a"},
		{"m-5-5h10v10h-10z", "#2f81f7"},
		{"m0-7l7 7l-7 7l-7-7z", "#1fa37a"},
		{"m0-6l6.5 11h-13z", "#c65bb5"},
	}
	m := marks[i%len(marks)]
	if b.Role == Floor {
		m.path = "m-1.5-7h3v14h-3z"
		m.color = "#8b949e"
	}
	return fmt.Sprintf(`<path d="M%.0f %.0f%s" fill="%s"/>`+"\n", x, y, m.path, m.color)
}

func label(x, y float64, anchor, class, text string) string {
	return fmt.Sprintf(`<text x="%.0f" y="%.0f" text-anchor="%s" class="%s">%s</text>`+"\n", x, y+4, anchor, class, html.EscapeString(text))
}

// chart draws the first table as an SVG: a row for each load, and the factors on a logarithmic axis.
func (r *Report) chart() string {
	loads := r.headline()
	brokers := r.with(Rival, Floor)
	low := 0.5
	high := 10.0
	for _, l := range loads {
		for _, b := range brokers {
			if c := r.factor(l, b); c.ok && c.value > 0 {
				low = min(low, c.value/1.2)
				high = max(high, c.value*1.1)
			}
		}
	}
	x := func(factor float64) float64 {
		return plotLeft + (plotRight-plotLeft)*math.Log(factor/low)/math.Log(high/low)
	}
	y := func(row int) float64 { return plotTop + (float64(row)+0.5)*rowHeight }
	bottom := plotTop + len(loads)*rowHeight

	var s strings.Builder
	fmt.Fprintf(&s, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`+"\n", chartWidth, bottom+36)
	s.WriteString(chartStyle + `<rect width="100%" height="100%" class="paper"/>` + "\n")
	s.WriteString(label(12, 18, "start", "bold", "CPU time of a delivery, as a multiple of Myelin's: right of the line, Myelin needs less"))
	for row := 0; row < len(loads); row += 2 {
		fmt.Fprintf(&s, `<rect y="%d" width="100%%" height="%d" class="band"/>`+"\n", plotTop+row*rowHeight, rowHeight)
	}
	for _, tick := range []float64{0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000} {
		class := "grid"
		if tick == 1 {
			class = "myelin"
		}
		if low <= tick && tick <= high {
			fmt.Fprintf(&s, `<path d="M%.0f %dV%d" class="%s"/>`+"\n", x(tick), plotTop, bottom, class)
			s.WriteString(label(x(tick), float64(bottom+16), "middle", "faint", fmt.Sprintf("%g×", tick)))
		}
	}
	s.WriteString(label(x(1), plotTop-12, "middle", "bold", "Myelin"))
	for i, b := range brokers {
		at := float64(plotLeft + 115*i)
		s.WriteString(mark(b, i, at, 42) + label(at+12, 42, "start", "", b.Name))
		for row, l := range loads {
			if c := r.factor(l, b); c.ok && c.value > 0 {
				s.WriteString(mark(b, i, x(c.value), y(row)))
			}
		}
	}
	for row, l := range loads {
		s.WriteString(label(12, y(row), "start", "", l.Title))
	}
	return s.String() + "</svg>\n"
}
