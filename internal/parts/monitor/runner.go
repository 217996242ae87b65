package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

// runner runs a monitor, either alone for `myelin monitor` or inside a broker.
type runner struct {
	options
	log *slog.Logger
	// quietStart suppresses the monitor's startup log line. It is set if the broker has not logged its own start.
	quietStart bool
	// startHTTP starts the monitor's own HTTP server. It is nil beside a broker.
	startHTTP func(context.Context, *monitor.Config) (stop func(), err error)
	web       any // the section http with which that server was started
	// updates delivers new configurations to a monitor inside a broker. It is nil for a standalone monitor, which
	// rereads its file on SIGHUP.
	updates chan *monitor.Config
	store   monitor.Store // nil: it has only its file
	// Inside a broker, the file is first validated against the placeholder standIn. The monitor then runs with the real
	// host, which liveHost returns.
	standIn  *monitor.Host
	liveHost func() *monitor.Host
	// onOpen is called each time the monitor becomes available to the API. It is nil for a standalone monitor.
	onOpen func()

	service *monitor.Service
	current atomic.Pointer[Monitoring] // what the API shows; nil: it does not run
}

// read reads the monitor's file.
func (x *runner) read() (*monitor.Config, error) {
	text, err := readable.File(x.File, monitor.MaxFile<<20)
	if err != nil {
		hint := "specify the file with --config"
		if errors.Is(err, os.ErrPermission) {
			hint = readable.Hint(x.File, err)
		}
		return nil, fault.WithHint(fmt.Errorf("read the monitor configuration: %w", err), hint)
	}
	return x.parse(text)
}

func (x *runner) parse(text []byte) (*monitor.Config, error) {
	return monitor.Read(x.File, text, monitor.Options{
		Hub: x.Hub, Location: x.Location, Getenv: config.Getenv(x.Env), ReadHTTP: x.readHTTP, Store: x.store, Host: x.standIn,
	})
}

// serve runs the probes until ctx ends.
func (x *runner) serve(ctx context.Context, c *monitor.Config, log *slog.Logger) (err error) {
	warnIgnored(c, log)
	x.log = log
	s, err := x.open(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	defer x.current.Store(nil)
	if x.startHTTP != nil {
		stop, err := x.startHTTP(ctx, c)
		if err != nil {
			return err
		}
		defer stop()
	}
	if x.updates == nil {
		defer daemon.OnSignal(x.Signals, x.reload)()
	} else {
		defer x.onUpdate(x.apply)()
	}
	return x.run(ctx, s, c)
}

// open opens the monitor's service and makes it available to the API.
func (x *runner) open(c *monitor.Config) (*monitor.Service, error) {
	s, err := monitor.Open(c, x.Version, x.log)
	if err != nil {
		return nil, err
	}
	x.service = s
	x.current.Store(&Monitoring{Monitor: s.Monitor, Results: s.Results, Alerts: s.Alerts, Hub: s.Hub, Service: s})
	x.refresh() // a reload may have missed it
	if x.onOpen != nil {
		x.onOpen()
	}
	return s, nil
}

// refresh makes a running monitor apply the changes in its store.
func (x *runner) refresh() {
	if m := x.current.Load(); m != nil && x.store != nil {
		m.Service.Refresh()
	}
}

// onUpdate starts a goroutine that calls apply with each new configuration from x.updates, until stop is called.
func (x *runner) onUpdate(apply func(*monitor.Config)) (stop func()) {
	return background.Start(context.Background(), func(ctx context.Context) {
		for {
			select {
			case c := <-x.updates:
				c, err := c.In(x.liveHost())
				x.logRefused(err)
				if err == nil {
					apply(c)
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

func (x *runner) run(ctx context.Context, s *monitor.Service, c *monitor.Config) error {
	if !x.quietStart {
		x.log.Info("monitoring", "probes", len(s.Monitor.States()), "location", c.Location, "history", c.Data)
	}
	return s.Monitor.Run(ctx)
}

// warnIgnored logs which part of the monitor's file has no effect.
func warnIgnored(c *monitor.Config, log *slog.Logger) {
	for _, f := range c.Ignored {
		log.Warn("a part of the monitor's file is ignored", "err", f.String(), "hint", f.Hint)
	}
}

// reload rereads the configuration file. If the file is invalid, the old configuration stays in effect.
func (x *runner) reload() {
	c, err := x.read()
	x.logRefused(err)
	if err == nil {
		x.apply(c)
	}
}

// logRefused logs the faults of a new configuration, if there are any.
func (x *runner) logRefused(err error) {
	for _, f := range fault.Of(err) {
		x.log.Error("monitor configuration not reloaded, keeping the old one", "err", f.String(), "hint", f.Hint)
	}
}

// replace queues a new configuration for a monitor inside a broker. A monitor that is still starting applies the
// configuration once it has started.
func (x *runner) replace(c *monitor.Config) {
	select {
	case <-x.updates: // discard an older configuration that was not applied yet
	default:
	}
	x.updates <- c
}

// apply puts a new configuration into effect.
func (x *runner) apply(c *monitor.Config) {
	warnIgnored(c, x.log)
	x.service.SetConfig(c)
	x.log.Info("monitoring", "probes", len(x.service.Monitor.States()))
	if x.startHTTP != nil && !reflect.DeepEqual(c.HTTP, x.web) {
		x.log.Warn("a changed section takes effect after a restart", "section", "http")
	}
}
