package daemon

import (
	"context"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// monitorWeb is the address of the HTTP server of a monitor without a broker. It differs from webDefault, so that both
// can run on one machine.
const monitorWeb = "127.0.0.1:8091"

// openWeb starts the HTTP server of a monitor without a broker. It has the same settings, tokens and control socket as
// that of a broker.
func (x *Monitor) openWeb(ctx context.Context, c *monitor.Config) (stop func(), err error) {
	cfg := webOf(c)
	x.web = c.HTTP
	_, certs, err := openCerts(cfg, nil, x.log)
	if err != nil {
		return nil, err
	}
	s := api.New(api.Options{
		Logger: x.log, Tokens: TokenFile(cfg), Logins: loginFile(cfg), Public: publicPaths(cfg.HTTP.Open),
		Version: x.Version, Data: cfg.Data, Monitor: x.seen.Load,
	})
	s.Handle("GET /metrics", api.Open, metrics.Handler(metrics.Options{
		Monitor: x.figures, Version: x.Version, Logger: x.log, LostLines: x.lostLines,
	}))
	s.Handle("GET /probe", api.Open, metrics.Prober(x.figures, x.log))
	if err := (httpEndpoints{cfg, monitorWeb, certs, x.log, x.Env}).open(ctx, s); err != nil {
		return nil, err
	}
	if certs == nil {
		return s.Close, nil
	}
	stopWatching := background.Start(ctx, certs.Watch)
	return func() {
		s.Close()
		stopWatching()
	}, nil
}

// readHTTP parses the section http of the monitor's file, which is the same as in the broker's configuration.
func (x *Monitor) readHTTP(n *yaml.Node) (any, fault.Faults) {
	c, faults := config.Section(x.File, "http", n)
	return c.HTTP, faults
}

// webOf is the configuration of the HTTP server.
func webOf(c *monitor.Config) config.Config {
	cfg := config.Default()
	cfg.Listeners, cfg.Data = nil, c.Data
	if abs, err := filepath.Abs(c.Data); err == nil {
		cfg.Data = abs
	}
	if settings, ok := c.HTTP.(config.HTTP); ok {
		cfg.HTTP = settings
	}
	return cfg
}

// figures are where /metrics finds the monitor's; nil: it does not run.
func (x *Monitor) figures() *metrics.Monitoring {
	m := x.seen.Load()
	if m == nil {
		return nil
	}
	f := &metrics.Monitoring{Monitor: m.Monitor, Alerts: m.Alerts}
	if m.Hub != nil {
		f.Agents = m.Hub.Agents
	}
	return f
}
