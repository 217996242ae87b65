package daemon

import (
	"context"
	"log/slog"
	"os"

	"github.com/myelin-mqtt/myelin/internal/config"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// MonitorOptions say what a monitor without a broker runs.
type MonitorOptions struct {
	File string   // with the probes
	Env  []string // NAME=value
	// Hub is the URL of the hub's broker, and Location names the monitor's site. If they are empty, the file's values
	// apply.
	Hub, Location string
	Version       string
	Signals       <-chan os.Signal // see HangUps; nil: the file is read once
}

// Monitor runs probes without a broker, for `myelin monitor`.
type Monitor struct{ m monitoring }

// NewMonitor makes a monitor. Read its configuration, then Serve.
func NewMonitor(o MonitorOptions) *Monitor {
	return &Monitor{monitoring{file: o.File, env: o.Env, toHub: o.Hub, location: o.Location, version: o.Version, signals: o.Signals}}
}

// Read reads the file.
func (x *Monitor) Read() (*monitor.Config, error) { return x.m.read() }

// Check tests the HTTP server's certificate and the connection to the hub.
func (x *Monitor) Check(ctx context.Context, c *monitor.Config, log *slog.Logger) error {
	warnIgnored(c, log)
	if _, _, err := openCerts(webOf(c), nil, log); err != nil {
		return err
	}
	return c.Reach(ctx)
}

// Serve runs the probes until ctx ends.
func (x *Monitor) Serve(ctx context.Context, c *monitor.Config, log *slog.Logger) error {
	defer limitMemory(config.Config{}, x.m.env, os.DirFS("/"))()
	defer tuneMonitorGC(x.m.env)()
	x.m.startHTTP = x.m.openWeb
	return x.m.serve(ctx, c, log)
}
