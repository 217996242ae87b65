package devices

import (
	"context"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Part returns the part for the list in main. It must follow the part monitor, whose API it takes from api.Hooks.
func Part() part.Part {
	return part.Part{
		Name: "devices", New: newService, Operations: func(o *api.Options) { new(API).Extend(o) },
		Ctl: map[string]part.Ctl{"device-list": listCommand},
	}
}

// listCommand leaves no device out, because a terminal has no button for more.
func listCommand(c *cobra.Command, o api.Operation, params map[string]any) part.Around {
	params["flat"] = true
	c.Flags().Lookup("flat").Hidden = true
	return func(_ *api.Caller, call part.Call) error { return call(c.Context(), o) }
}

const (
	// fileName is the file of the visits in the data directory.
	fileName = "last-seen.jsonl"
	// saveStep is the time between two writes to it. A longer one spares an SD card.
	saveStep = 5 * time.Minute
	// maxVisits limits the absent clients that are remembered, besides one for each stored user.
	maxVisits = 250_000
)

type service struct {
	*part.Host
	API
}

func newService(h *part.Host) part.Service {
	s := &service{Host: h}
	return part.Service{Name: "the list of devices", Start: s.start, Extend: s.extend}
}

// extend adds the operations, and answers the watches of the monitor.
func (s *service) extend(o *api.Options) {
	s.Extend(o)
	if s.monitor != nil {
		s.monitor.Sight = func(ctx context.Context, id string, limit time.Duration) (probe.Sighting, error) {
			return s.sight(ctx, s.Web, id, limit)
		}
	}
}

// start follows the connections.
func (s *service) start(context.Context) (stop func(), err error) {
	s.users, s.history = &part.Find[users.Service](s.Host).API, part.Find[history.API](s.Host)
	s.table = s.Identities
	s.reach = s.Reach
	s.presence = s.Started.Broker.SysClients
	s.visits = newVisits(s.table, int(budget.OfProgram().Share(maxVisits)))
	file := visitFile{log: s.Log}
	if s.Started.Durability != "memory" {
		file.name = filepath.Join(s.Started.Data, fileName)
	}
	started := time.Now()
	stopWatching := hidden.Get(s.Broker).WatchVisits(s.visits.note)
	s.started = started
	stopSaving := background.Start(context.Background(), func(ctx context.Context) {
		s.visits.readPresence(s.Broker)
		file.load(s.visits, started)
		close(s.visits.loaded)
		for now := range clock.Ticks(ctx.Done(), saveStep) {
			file.save(s.visits, now)
		}
		file.save(s.visits, time.Now())
	})
	return func() {
		stopWatching()
		stopSaving()
	}, nil
}
