package monitor

import (
	"cmp"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// MaintenanceInfo is a period in which failures do not count, and no notifications are sent.
type MaintenanceInfo struct {
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Running bool      `json:"running" doc:"Whether the window is in progress."`
	All     bool      `json:"all" doc:"Whether the window applies to all probes."`
	Probes  []string  `json:"probes"`
	Cron    string    `json:"cron,omitempty" wide:"1" doc:"Schedule of a recurring window."`
}

type maintenanceIn struct {
	Ahead time.Duration `query:"ahead" def:"30d" doc:"How far ahead to look."`
	From  string        `query:"from" doc:"Only windows that end after this time, such as 2026-12-20T08:00:00Z or 2026-12-20. Empty: now."`
	To    string        `query:"to" doc:"Only windows that start before this time, instead of ahead."`
}

func maintenance(_ context.Context, m Monitoring, in *maintenanceIn) (page api.Page[MaintenanceInfo], err error) {
	now := time.Now()
	from, errFrom := api.ReadTime("from", in.From, now)
	to, errTo := api.ReadTime("to", in.To, from.Add(in.Ahead))
	if err := cmp.Or(errFrom, errTo); err != nil {
		return page, err
	}
	if !from.Before(to) {
		return page, api.BadRequest("to: the period ends before it starts", "for example: ahead=30d")
	}
	for _, x := range m.Monitor.Planned(from, to) {
		page.Items = append(page.Items, MaintenanceInfo{x.From, x.To, !now.Before(x.From) && now.Before(x.To), x.All, x.Probes, x.Cron})
	}
	return page, nil
}
