package daemon

import (
	"context"
	"log/slog"
	"os"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// MonitorOptions say what a monitor runs.
type MonitorOptions struct {
	File string   // with the probes
	Env  []string // NAME=value
	// Hub is the URL of the hub's broker, and Location names the monitor's site. If they are empty, the file's values
	// apply.
	Hub, Location string
	Version       string
	Signals       <-chan os.Signal // see HangUps; nil: the file is read once
}

// NewMonitor makes a monitor. Read its configuration, then Serve.
func NewMonitor(o MonitorOptions) *Monitor { return &Monitor{MonitorOptions: o} }

// Check tests the HTTP server's certificate and the connection to the hub.
func (x *Monitor) Check(ctx context.Context, c *monitor.Config, log *slog.Logger) error {
	warnIgnored(c, log)
	if _, _, err := openCerts(webOf(c), nil, log); err != nil {
		return err
	}
	return c.Reach(ctx)
}

// Serve runs the probes until ctx ends.
func (x *Monitor) Serve(ctx context.Context, c *monitor.Config, log *Log) error {
	defer limitMemory(config.Config{}, x.Env, os.DirFS("/"))()
	defer setGCPercent(x.Env, monitorPercent)()
	x.startHTTP, x.lostLines = x.openWeb, log.queue.lost.Load
	return x.serve(ctx, c, log.Logger)
}
