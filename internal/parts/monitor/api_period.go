package monitor

import (
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// period selects runs by probe, location and time.
type period struct {
	Probe    string `query:"probe" doc:"Only this probe; * is a wildcard. Empty: all."`
	Location string `query:"location" doc:"Only this location."`
	Label    string `query:"label" doc:"Only probes with this label, such as house=1. Separate multiple labels with commas."`
	api.Period
}

// query returns the query for the period.
func (p period) query(m Monitoring) (q series.Query, err error) {
	if q.From, q.To, err = p.Times(time.Now()); err != nil {
		return q, err
	}
	labels, err := readLabels(p.Label)
	if err != nil {
		return q, err
	}
	if labels != nil && m.Monitor == nil {
		return q, api.Problem{
			Status: http.StatusConflict, Detail: "label: only a running monitor knows the labels of its probes",
			Hint: "start the monitor, or select probes by name",
		}
	}
	q.Series = []series.Series{}
	for _, x := range m.Results.Series() {
		wanted := (p.Probe == "" || alert.Like(p.Probe, x.Probe)) && (p.Location == "" || p.Location == x.Location)
		if wanted && hasLabels(m, x.Probe, labels) {
			q.Series = append(q.Series, x)
		}
	}
	return q, nil
}
