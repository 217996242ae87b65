package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/api"
	"github.com/myelin-mqtt/myelin/internal/background"
	"github.com/myelin-mqtt/myelin/internal/config"
	"github.com/myelin-mqtt/myelin/internal/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/readable"
)

// monitoring runs a monitor, for `myelin monitor` and beside a broker.
type monitoring struct {
	file string
	text []byte // replaces the content of the file, unless it is nil
	env  []string
	log  *slog.Logger
	// The URL of the hub and the location replace those in the file, unless they are empty.
	toHub, location string
	version         string
	// startHTTP starts the monitor's own HTTP server. It is nil beside a broker.
	startHTTP func(context.Context, *monitor.Config) (stop func(), err error)
	web       *config.HTTP // the settings of that server
	// A monitor beside a broker gets new configurations through updates. One without reads its file at each signal.
	updates chan *monitor.Config
	signals <-chan os.Signal

	service *monitor.Service
	seen    atomic.Pointer[api.Monitoring] // what the API shows; nil: it does not run
}

// read reads the monitor's file.
func (x *monitoring) read() (*monitor.Config, error) {
	if x.text != nil {
		return x.parse(x.text)
	}
	text, err := os.ReadFile(x.file)
	if err != nil {
		hint := "name it with --config"
		if errors.Is(err, os.ErrPermission) {
			hint = readable.Hint(x.file, err)
		}
		return nil, fault.WithHint(fmt.Errorf("read what is to be monitored: %w", err), hint)
	}
	return x.parse(text)
}

func (x *monitoring) parse(text []byte) (*monitor.Config, error) {
	return monitor.Read(x.file, text, monitor.Options{Hub: x.toHub, Location: x.location, Getenv: config.Getenv(x.env)})
}

// serve runs the probes until ctx ends.
func (x *monitoring) serve(ctx context.Context, c *monitor.Config, log *slog.Logger) (err error) {
	warnIgnored(c, log)
	x.log = log
	s, err := x.open(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	defer x.seen.Store(nil)
	if x.startHTTP != nil {
		stop, err := x.startHTTP(ctx, c)
		if err != nil {
			return err
		}
		defer stop()
	}
	if x.updates == nil {
		defer onSignal(x.signals, x.reload, func() {})()
	} else {
		defer x.onUpdate(x.apply)()
	}
	return x.run(ctx, s, c)
}

// open opens the service, and shows it to the API.
func (x *monitoring) open(c *monitor.Config) (*monitor.Service, error) {
	s, err := monitor.Open(c, x.version, x.log)
	if err == nil {
		x.service = s
		x.seen.Store(&api.Monitoring{Monitor: s.Monitor, History: s.History, Alerts: s.Alerts, Hub: s.Hub})
	}
	return s, err
}

// onUpdate calls apply with each configuration that replace gets.
func (x *monitoring) onUpdate(apply func(*monitor.Config)) (stop func()) {
	return background.Start(context.Background(), func(ctx context.Context) {
		for {
			select {
			case c := <-x.updates:
				apply(c)
			case <-ctx.Done():
				return
			}
		}
	})
}

func (x *monitoring) run(ctx context.Context, s *monitor.Service, c *monitor.Config) error {
	x.log.Info("monitoring", "probes", len(s.Monitor.States()), "location", c.Location, "history", c.Data)
	return s.Monitor.Run(ctx)
}

// warnIgnored logs which part of the monitor's file has no effect.
func warnIgnored(c *monitor.Config, log *slog.Logger) {
	for _, f := range c.Ignored {
		log.Warn("a part of the monitor's file is ignored", "err", f.String(), "hint", f.Hint)
	}
}

// reload reads the file again. One with a fault changes nothing.
func (x *monitoring) reload() {
	c, err := x.read()
	var faults fault.Faults
	if errors.As(err, &faults) {
		for _, f := range faults {
			x.log.Error("monitor configuration not reloaded, keeping the old one", "err", f.String(), "hint", f.Hint)
		}
		return
	}
	if err != nil {
		x.log.Error("monitor configuration not reloaded, keeping the old one", "err", err)
		return
	}
	x.apply(c)
}

// replace gives the monitor beside a broker a new configuration. A monitor that is still starting applies it
// afterwards.
func (x *monitoring) replace(c *monitor.Config) {
	select {
	case <-x.updates: // an older one that it has not come to
	default:
	}
	x.updates <- c
}

// apply puts a new configuration into effect.
func (x *monitoring) apply(c *monitor.Config) {
	warnIgnored(c, x.log)
	x.service.SetConfig(c)
	x.log.Info("monitoring", "probes", len(x.service.Monitor.States()))
	if x.startHTTP != nil && !reflect.DeepEqual(c.HTTP, x.web) {
		x.log.Warn("a changed section takes effect after a restart", "section", "http")
	}
}

// onSignal calls reload at each signal, and look every lookEvery.
func onSignal(signals <-chan os.Signal, reload, look func()) (stop func()) {
	return background.Start(context.Background(), func(ctx context.Context) {
		t := time.NewTicker(lookEvery)
		defer t.Stop()
		for {
			select {
			case <-signals:
				reload()
			case <-t.C:
				look()
			case <-ctx.Done():
				return
			}
		}
	})
}

// startMonitor runs a monitor beside the broker, if the configuration has one, until stop is called or ctx ends.
func (d *daemon) startMonitor(ctx context.Context, c config.Config, env []string) (stop func(), err error) {
	m := &d.monitoring
	m.file, m.env, m.version, m.updates = c.Monitor.Config, env, d.version, make(chan *monitor.Config, 1)
	if m.file == "" && !c.Monitor.Self {
		return func() {}, nil
	}
	var what *monitor.Config
	if m.file != "" {
		if what, err = m.read(); err != nil {
			return nil, err
		}
		if what.HTTP != nil {
			d.log.Info("section http of the monitor's file is ignored: the broker's HTTP server answers for both")
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var run sync.WaitGroup
	run.Go(func() {
		if d.node != nil {
			defer d.node.Monitor.Withdraw()
		}
		if !d.untilReady(ctx) {
			return
		}
		if what == nil {
			open, closed := splitByAuthentication(c, d.broker.Addresses())
			if len(closed) > 0 {
				d.log.Warn("listeners with authentication are not monitored", "listeners", strings.Join(closed, ","),
					"hint", "write probes for them, with a user name or a certificate, into a file, and name that with monitor.config")
			}
			if len(open) == 0 {
				return
			}
			dir := c.Data
			if c.Durability == "memory" { // then there is no such folder
				if dir, err = os.MkdirTemp("", "myelin-monitor-"); err == nil {
					defer os.RemoveAll(dir) //nolint:errcheck // what stays is small, and among temporary files
				}
			}
			names := open
			if d.node != nil {
				names = namesInCluster(open)
			}
			m.file, m.text = filepath.Join(dir, "self.yaml"), selfProbes(open, names)
			if err == nil {
				what, err = m.read()
			}
		}
		if err == nil && d.node != nil {
			err = m.serveInCluster(ctx, d.node.Monitor, what, d.log)
		} else if err == nil {
			err = m.serve(ctx, what, d.log)
		}
		if err != nil {
			d.log.Error("the monitor has ended, the broker still runs", "err", err)
		}
	})
	return func() {
		cancel()
		run.Wait()
	}, nil
}

// untilReady waits for the broker's listeners.
func (d *daemon) untilReady(ctx context.Context) bool {
	t := time.NewTicker(50 * time.Millisecond)
	defer t.Stop()
	for d.broker.Ready() != nil {
		select {
		case <-ctx.Done():
			return false
		case <-t.C:
		}
	}
	return true
}

// splitByAuthentication separates the listeners that a client can use without a user name and a certificate, as the
// broker's own probes do, from the others.
func splitByAuthentication(c config.Config, addresses []string) (open, closed []string) {
	for i, a := range addresses {
		methods, certificate := c.Authentication.Methods, false
		if i < len(c.Listeners) {
			l := c.Listeners[i]
			if len(l.Authentication) > 0 {
				methods = l.Authentication
			}
			certificate = l.TLS != nil && l.TLS.ClientCerts == "required"
		}
		if certificate || len(methods) > 0 && !slices.Contains(methods, "anonymous") {
			closed = append(closed, a)
		} else {
			open = append(open, a)
		}
	}
	return open, closed
}

// selfProbes returns the file with which a broker monitors itself: a round trip through each of its listeners.
func selfProbes(listeners, names []string) []byte {
	b := []byte("location: this machine\ndata: monitor\ndefaults: {interval: 10s, insecure: true}\nprobes:\n")
	for i, u := range listeners {
		target := strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(u)
		b = fmt.Appendf(b, "  - {name: %q, target: %q}\n", "round trip by "+names[i], target)
	}
	return b
}
