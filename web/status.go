package web

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"math"
	"net/http"
	"strings"
	"time"
)

// StatusPage is the content of a public status page. It contains no addresses, locations or error texts.
type StatusPage struct {
	Title     string
	At        time.Time // when it was checked
	Groups    []StatusGroup
	Planned   []StatusNotice // maintenance
	Incidents []StatusNotice // past incidents, newest first
}

// StatusGroup contains services under a heading, which may be empty.
type StatusGroup struct {
	Name     string
	Services []StatusService
}

// StatusService is a service of the status page.
type StatusService struct {
	Title string
	State string // one of the constants below
	Since time.Time
	// Availability is the percentage over the whole period. Days has the percentage for each day, oldest first. A
	// negative value means that nothing was measured.
	Availability float64
	Days         []float64
}

// States of a service.
const (
	StatusWorks       = "works"
	StatusFails       = "has problems"
	StatusMaintenance = "in maintenance"
	StatusUnknown     = "not measured"
)

// StatusNotice is an incident or a maintenance window.
type StatusNotice struct {
	Services []string // titles; none: all
	Text     string
	From, To time.Time
	Up       time.Duration // how long the services worked between the outages of an incident
}

// Length says how long the services were down.
func (n StatusNotice) Length() string {
	whole := span(n.From, n.To)
	if down := span(n.From, n.To.Add(-n.Up)); down != whole {
		return "down for " + down + " within " + whole
	}
	return "for " + whole
}

//go:embed status.tmpl
var statusText string

var statusTemplate = template.Must(template.New("status").Funcs(template.FuncMap{
	"join": func(all []string) string { return strings.Join(all, ", ") }, "span": span, "bars": bars,
	"iso": func(t time.Time) string { return t.UTC().Format(time.RFC3339) }, "moment": moment,
}).Parse(statusText))

// Render returns a handler that serves the page as it is now.
func (p StatusPage) Render() (http.Handler, error) {
	var b bytes.Buffer
	if err := statusTemplate.Execute(&b, p); err != nil {
		return nil, err
	}
	return http.HandlerFunc(prepare("status.html", b.Bytes()).serve), nil
}

// count returns the number of services in the given state. An empty state counts all services.
func (p StatusPage) count(state string) (n int) {
	for _, g := range p.Groups {
		for _, s := range g.Services {
			if state == "" || s.State == state {
				n++
			}
		}
	}
	return n
}

// Failing reports whether a service has problems.
func (p StatusPage) Failing() bool { return p.count(StatusFails) > 0 }

// Verdict summarizes the state of all services in one sentence.
func (p StatusPage) Verdict() string {
	all := p.count("")
	bad := p.count(StatusFails)
	unknown := p.count(StatusUnknown)
	switch {
	case all == 0:
		return "No services are listed."
	case bad == all && all > 1:
		return "All services have problems."
	case bad == 1 && all > 1:
		return fmt.Sprintf("1 of %d services has problems.", all)
	case bad > 0 && all > 1:
		return fmt.Sprintf("%d of %d services have problems.", bad, all)
	case bad > 0:
		return "The service has problems."
	case unknown == all:
		return "No current data."
	case unknown > 0:
		return "No known problems."
	case all == 1:
		return "The service is operational."
	}
	return "All services are operational."
}

// Find returns the service with the given title, and reports whether it exists.
func (p StatusPage) Find(title string) (StatusService, bool) {
	for _, g := range p.Groups {
		for _, s := range g.Services {
			if s.Title == title {
				return s, true
			}
		}
	}
	return StatusService{}, false
}

// Percent returns the availability as a text.
func (s StatusService) Percent() string {
	if s.Availability < 0 {
		return "not measured"
	}
	return percent(s.Availability)
}

// Mark returns the CSS class of the icon for the service's state.
func (s StatusService) Mark() string {
	return map[string]string{StatusWorks: "ok", StatusFails: "failing", StatusMaintenance: "maintenance"}[s.State]
}

// percent formats a percentage. It never rounds up to 100, so that one failure is visible.
func percent(p float64) string {
	if p >= 100 || p <= 0 {
		return fmt.Sprintf("%.0f %%", p)
	}
	digits := 1
	if p > 99.99 {
		digits = 3
	} else if p > 90 {
		digits = 2
	}
	scale := math.Pow10(digits)
	return fmt.Sprintf("%.*f %%", digits, math.Floor(p*scale+1e-6)/scale)
}

// span formats the time between two times for people: 44 min, 2 h 10 min, 3 days.
func span(from, to time.Time) string {
	switch m := int(to.Sub(from).Round(time.Minute) / time.Minute); {
	case m < 1:
		return "less than a minute"
	case m < 60:
		return fmt.Sprintf("%d min", m)
	case m < 24*60 && m%60 == 0:
		return fmt.Sprintf("%d h", m/60)
	case m < 24*60:
		return fmt.Sprintf("%d h %d min", m/60, m%60)
	case m < 48*60:
		return "1 day"
	default:
		return fmt.Sprintf("%d days", m/60/24)
	}
}

func moment(t time.Time) string { return t.UTC().Format("2 Jan 15:04 UTC") }

// bar is a rectangle in the chart of a service's history. Each day is 10 units wide, and every tenth day ends with a
// gap.
type bar struct {
	X, Y, Width, Height int
	Class, Text         string
}

const dayWidth = 10

// bars returns the rectangles for the chart of a service's history. Consecutive days without failures merge into a low
// band, and each day with failures gets a taller bar.
func bars(s StatusService, now time.Time) (all []bar) {
	for i, p := range s.Days {
		x := bar{X: i * dayWidth, Y: 9, Width: dayWidth, Height: 8, Class: "calm"}
		switch today := i == len(s.Days)-1; {
		case p < 0:
			continue
		case today && s.State == StatusFails:
			x.Y = 0
			x.Height = 26
			x.Width = dayWidth - 2
			x.Class = "now"
		case p < 99:
			x.Y = 3
			x.Height = 20
			x.Width = dayWidth - 2
			x.Class = "bad"
		case p < 100:
			x.Y = 6
			x.Height = 14
			x.Width = dayWidth - 2
			x.Class = "bad"
		}
		if x.Class != "calm" {
			x.Text = now.AddDate(0, 0, i+1-len(s.Days)).UTC().Format("2 Jan") + ": " + percent(p) + " available"
		} else if i%10 == 9 {
			x.Width -= 2
		}
		if n := len(all); x.Class == "calm" && n > 0 && all[n-1].Class == "calm" && all[n-1].X+all[n-1].Width == x.X {
			all[n-1].Width += x.Width
		} else {
			all = append(all, x)
		}
	}
	return all
}
