package api

import (
	"net/http"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Monitoring is the monitor in this program.
type Monitoring struct {
	Monitor *monitor.Monitor // nil: it is stopped, and only History can be exported
	History *series.Store
	Alerts  *alert.Engine
	Hub     *remote.Hub      // nil: no agents
	Service *monitor.Service // of these parts; needed only with Options.Watchlist
}

var errNoRunner = Problem{
	Status: http.StatusServiceUnavailable,
	Detail: "the monitor is starting, or moving to another node",
	Hint:   "try again in some seconds; `myelin ctl cluster` shows where it runs",
}

// monitoring returns the monitor, or a Problem if there is none.
func (s *Server) monitoring() (Monitoring, error) {
	if s.o.Monitor != nil {
		if m := s.o.Monitor(); m != nil {
			return *m, nil
		}
	}
	if s.o.Cluster != nil && s.o.Cluster.Monitor.Configured() {
		return Monitoring{}, errNoRunner
	}
	if s.o.Broker == nil {
		return Monitoring{}, Problem{Status: http.StatusServiceUnavailable, Detail: "the monitor is starting or stopping"}
	}
	return Monitoring{}, notFound("this program runs no monitor", "start the broker with --monitor-self, or with --monitor-config FILE")
}
