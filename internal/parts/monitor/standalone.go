package monitor

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// options holds the settings of a runner that come from the command line and the environment.
type options struct {
	part.Program
	File string // with the probes
	// Hub is the URL of the hub's broker, and Location names the monitor's site. If they are empty, the file's values
	// apply.
	Hub, Location string
	Signals       <-chan os.Signal // see daemon.HangUps; nil: the file is read once
}

// monitorPercent is the GC percentage of a standalone monitor, chosen to make garbage collections rare. A monitor has a
// small live heap and allocates for every run, and on a single core a collection delays the runs.
const monitorPercent = 400

// monitorWeb is the address of the HTTP server of a monitor without a broker. It differs from a broker's, so that
// both can run on one machine.
const monitorWeb = "127.0.0.1:8091"

// readHTTP parses the section `http` of the monitor's file. The section has the same format as in the broker's
// configuration.
func (x *runner) readHTTP(n *yaml.Node) (any, fault.Faults) {
	c, faults := config.Section(x.File, "http", n)
	return c.HTTP, faults
}

// webOf returns the configuration of a standalone monitor's HTTP server.
func webOf(c *monitor.Config) config.Config {
	cfg := config.Default()
	cfg.Listeners = nil
	cfg.Data = c.Data
	if abs, err := filepath.Abs(c.Data); err == nil {
		cfg.Data = abs
	}
	if settings, ok := c.HTTP.(config.HTTP); ok {
		cfg.HTTP = settings
	}
	return cfg
}

func newRunner(o options) *runner { return &runner{options: o} }

// check tests the HTTP server's certificate and the connection to the hub.
func (x *runner) check(ctx context.Context, c *monitor.Config, log *slog.Logger) error {
	warnIgnored(c, log)
	if err := daemon.CheckWeb(webOf(c), log); err != nil {
		return err
	}
	return c.Reach(ctx)
}

// serveAlone runs the probes without a broker, until ctx ends.
func (x *runner) serveAlone(ctx context.Context, c *monitor.Config, log *daemon.Log) error {
	defer daemon.LimitMemory(x.Env)()
	daemon.WarnOfSystem(log.Logger, x.Env)
	defer daemon.SetGCPercent(x.Env, monitorPercent)()
	x.startHTTP = func(ctx context.Context, c *monitor.Config) (stop func(), err error) {
		x.web = c.HTTP
		a := &API{Running: x.current.Load}
		return daemon.ServeWeb(ctx, daemon.Web{
			Config: webOf(c), Address: monitorWeb, Log: log, Env: x.Env, Version: x.Version,
			Extend: part.Extensions(x.Parts, partName, a.Extend), Metrics: a.Metrics,
		})
	}
	return x.serve(ctx, c, log.Logger)
}
