package monitor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// PeriodFigure summarizes the runs in a period that ends now, or in the preceding period of the same length.
type PeriodFigure struct {
	Period string `json:"period" doc:"As given in the periods parameter."`
	Before bool   `json:"before" doc:"true for the preceding period of the same length."`
	Figure
}

type summaryIn struct {
	Probe    string `query:"probe" doc:"Only this probe; * is a wildcard. Empty: all."`
	Location string `query:"location" doc:"Only this location."`
	Label    string `query:"label" doc:"Only probes with this label, such as house=1. Separate multiple labels with commas."`
	Periods  string `query:"periods" def:"1h,24h,7d,30d" doc:"Lengths of the periods, separated by commas."`
}

// maxPeriods limits the periods of a summary.
const maxPeriods = 10

func summary(ctx context.Context, m Monitoring, in *summaryIn) (page api.Page[PeriodFigure], err error) {
	names := strings.Split(in.Periods, ",")
	if len(names) > maxPeriods {
		return page, api.BadRequest(fmt.Sprintf("periods: more than %d", maxPeriods), "")
	}
	for _, name := range names {
		name = strings.TrimSpace(name)
		long, err := clock.ParseDuration(name)
		if err != nil || long < time.Minute {
			return page, api.BadRequest(fmt.Sprintf("periods: %.100q is not a duration of a minute or more", name),
				"for example: 1h,24h,7d,30d")
		}
		for _, before := range []bool{false, true} {
			p := period{Probe: in.Probe, Location: in.Location, Label: in.Label, Period: api.Period{Back: long}}
			if before {
				p.Back = 2 * long
				p.Until = long
			}
			q, err := p.query(m)
			if err != nil {
				return page, err
			}
			sum, err := m.Results.Sum(q)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return page, err
			}
			x := series.Point{From: q.From.Truncate(time.Minute), Figures: sum}
			page.Items = append(page.Items, PeriodFigure{name, before, figuresOf("", &x, probe.Total.String())[0]})
		}
	}
	return page, nil
}
