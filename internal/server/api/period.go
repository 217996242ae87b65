package api

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// period selects runs by probe, location and time.
type period struct {
	Probe    string        `query:"probe" doc:"Only this probe; * matches any part of a name. Empty: all."`
	Location string        `query:"location" doc:"Only this location."`
	Label    string        `query:"label" doc:"Only probes with this label, such as house=1; several separated by commas."`
	Back     time.Duration `query:"back" def:"24h" doc:"Start of the period, counted back from now."`
	Until    time.Duration `query:"until" def:"0s" doc:"End of the period, counted back from now."`
	From     string        `query:"from" doc:"Start of the period, instead of back: a time such as 2026-12-20T08:00:00Z, or a date (midnight UTC)."`
	To       string        `query:"to" doc:"End of the period, instead of until, written like from. Without from, back counts from it."`
}

// query returns the query for the period.
func (p period) query(m Monitoring) (q series.Query, err error) {
	if q.From, q.To, err = p.times(time.Now()); err != nil {
		return q, err
	}
	labels, err := readLabels(p.Label)
	if err != nil {
		return q, err
	}
	if labels != nil && m.Monitor == nil {
		return q, Problem{
			Status: http.StatusConflict, Detail: "label: only a running monitor knows the labels of its probes",
			Hint: "start the monitor, or select probes by name",
		}
	}
	q.Series = []series.Series{}
	for _, x := range m.History.Series() {
		wanted := (p.Probe == "" || alert.Like(p.Probe, x.Probe)) && (p.Location == "" || p.Location == x.Location)
		if wanted && hasLabels(m, x.Probe, labels) {
			q.Series = append(q.Series, x)
		}
	}
	return q, nil
}

// times returns the start and the end of the period.
func (p period) times(now time.Time) (from, to time.Time, err error) {
	if p.From == "" && p.To == "" && p.Back <= p.Until || p.Until < 0 || p.Back < 0 {
		return from, to, badRequest("back: it must be longer than until", "for example: back=24h")
	}
	if to, err = readTime("to", p.To, now.Add(-p.Until)); err != nil {
		return from, to, err
	}
	if p.To != "" {
		now = to // back counts from there
	}
	if from, err = readTime("from", p.From, now.Add(-p.Back)); err != nil {
		return from, to, err
	}
	if !from.Before(to) {
		return from, to, badRequest("from: the period begins at "+from.Format(time.RFC3339)+" and ends at "+to.Format(time.RFC3339),
			"from must be before to")
	}
	return from, to, nil
}

// readTime parses a time in RFC 3339, or a date. An empty text stands for otherwise.
func readTime(name, text string, otherwise time.Time) (time.Time, error) {
	if text == "" {
		return otherwise, nil
	}
	// In a query, an unescaped + arrives as a space.
	plain := strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "+", 1)
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, plain); err == nil {
			return t.UTC(), nil
		}
	}
	return time.Time{}, badRequest(fmt.Sprintf("%s: %.100q is not a time", name, text), "for example: 2026-12-20T08:00:00Z or 2026-12-20")
}
