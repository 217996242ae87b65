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
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// Monitor runs a monitor, for `myelin monitor` and beside a broker.
type Monitor struct {
	MonitorOptions
	log *slog.Logger
	// startHTTP starts the monitor's own HTTP server. It is nil beside a broker.
	startHTTP func(context.Context, *monitor.Config) (stop func(), err error)
	lostLines func() uint64 // of the log, for that server
	web       any           // the section http with which that server was started
	// A monitor beside a broker gets new configurations through updates. One without reads its file at each signal.
	updates chan *monitor.Config
	store   monitor.Store // nil: it has only its file

	service *monitor.Service
	seen    atomic.Pointer[api.Monitoring] // what the API shows; nil: it does not run
}

// Read reads the monitor's file.
func (x *Monitor) Read() (*monitor.Config, error) {
	text, err := readable.File(x.File, monitor.MaxFile<<20)
	if err != nil {
		hint := "name it with --config"
		if errors.Is(err, os.ErrPermission) {
			hint = readable.Hint(x.File, err)
		}
		return nil, fault.WithHint(fmt.Errorf("read what is to be monitored: %w", err), hint)
	}
	return x.parse(text)
}

func (x *Monitor) parse(text []byte) (*monitor.Config, error) {
	return monitor.Read(x.File, text, monitor.Options{
		Hub: x.Hub, Location: x.Location, Getenv: config.Getenv(x.Env), ReadHTTP: x.readHTTP, Store: x.store,
	})
}

// serve runs the probes until ctx ends.
func (x *Monitor) serve(ctx context.Context, c *monitor.Config, log *slog.Logger) (err error) {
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
		defer onSignal(x.Signals, x.reload, func() {})()
	} else {
		defer x.onUpdate(x.apply)()
	}
	return x.run(ctx, s, c)
}

// open opens the service, and shows it to the API.
func (x *Monitor) open(c *monitor.Config) (*monitor.Service, error) {
	s, err := monitor.Open(c, x.Version, x.log)
	if err == nil {
		x.service = s
		x.seen.Store(&api.Monitoring{Monitor: s.Monitor, History: s.History, Alerts: s.Alerts, Hub: s.Hub, Service: s})
		x.refresh() // a reload may have missed it
	}
	return s, err
}

// refresh lets a running monitor look at its store again.
func (x *Monitor) refresh() {
	if m := x.seen.Load(); m != nil && x.store != nil {
		m.Service.Refresh()
	}
}

// onUpdate calls apply with each configuration that replace gets.
func (x *Monitor) onUpdate(apply func(*monitor.Config)) (stop func()) {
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

func (x *Monitor) run(ctx context.Context, s *monitor.Service, c *monitor.Config) error {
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
func (x *Monitor) reload() {
	c, err := x.Read()
	for _, f := range fault.Of(err) {
		x.log.Error("monitor configuration not reloaded, keeping the old one", "err", f.String(), "hint", f.Hint)
	}
	if err == nil {
		x.apply(c)
	}
}

// replace gives the monitor beside a broker a new configuration. A monitor that is still starting applies it
// afterwards.
func (x *Monitor) replace(c *monitor.Config) {
	select {
	case <-x.updates: // an older one that it has not come to
	default:
	}
	x.updates <- c
}

// apply puts a new configuration into effect.
func (x *Monitor) apply(c *monitor.Config) {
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
	m.File, m.Env, m.Version, m.updates = c.Monitor.Config, env, d.version, make(chan *monitor.Config, 1)
	if m.File == "" && !c.Monitor.Self {
		if d.watchlist != nil && d.node == nil && len(d.watchlist.Probes.All()) > 0 {
			d.log.Warn("the stored probes do not run, because there is no monitor", "hint", "set `monitor.self: true`")
		}
		return func() {}, nil
	}
	var own auth.Own
	if c.Identity.Enabled {
		if own, err = d.admitMonitor(); err != nil {
			return nil, err
		}
	}
	m.store = monitorStore{d, own}
	var what *monitor.Config
	if m.File != "" {
		if what, err = m.Read(); err != nil {
			return nil, err
		}
		if what.HTTP != nil {
			d.log.Info("section http of the monitor's file is ignored: the broker's HTTP server answers for both")
		}
	}
	return background.Start(ctx, func(ctx context.Context) {
		if err := d.runMonitor(ctx, what, own.Password); err != nil {
			d.log.Error("the monitor has ended, the broker still runs", "err", err)
		}
	}), nil
}

// runMonitor waits for the broker's listeners, and runs the probes. If there are none, it probes those listeners.
func (d *daemon) runMonitor(ctx context.Context, what *monitor.Config, password string) (err error) {
	m, c := &d.monitoring, d.started
	if d.node != nil {
		defer d.node.Monitor.Withdraw()
	}
	for d.broker.Ready() != nil {
		if clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return nil
		}
	}
	if what == nil {
		open, closed := splitByAuthentication(c, d.broker.Addresses())
		if len(closed) > 0 {
			d.log.Warn("listeners with authentication are not monitored", "listeners", strings.Join(closed, ","),
				"hint", "write probes for them, with a user name or a certificate, into a file, and name that with monitor.config")
		}
		dir, names := c.Data, open
		if c.Durability == "memory" { // then there is no such folder
			if dir, err = os.MkdirTemp("", "myelin-monitor-"); err != nil {
				return err
			}
			defer os.RemoveAll(dir) //nolint:errcheck // what stays is small, and among temporary files
		}
		if d.node != nil {
			names = namesInCluster(open)
		}
		m.File = filepath.Join(dir, "self.yaml")
		login := ""
		if c.Identity.Enabled {
			m.Env = slices.Concat(d.env, []string{selfPassword + "=" + password})
			login = ", username: " + selfUser + ", password_env: " + selfPassword
		}
		if what, err = m.parse(selfProbes(open, names, login)); err != nil {
			return err
		}
	}
	if d.node != nil {
		return m.serveInCluster(ctx, d.node.Monitor, what, d.log)
	}
	return m.serve(ctx, what, d.log)
}

// splitByAuthentication separates the listeners that the broker's own probes can use from the others. They have no
// certificate, and a login only with stored users, see admitMonitor.
func splitByAuthentication(c config.Config, addresses []string) (open, closed []string) {
	for i, a := range addresses {
		var l config.Listener
		if i < len(c.Listeners) {
			l = c.Listeners[i]
		}
		if !c.Identity.Enabled && !allowsAnonymous(l, c) || l.TLS != nil && l.TLS.ClientCerts == "required" {
			closed = append(closed, a)
		} else {
			open = append(open, a)
		}
	}
	return open, closed
}

// selfProbes returns the file with which a broker monitors itself: a round trip through each of its listeners. login
// has further defaults.
func selfProbes(listeners, names []string, login string) []byte {
	b := []byte("location: this machine\ndata: monitor\ndefaults: {interval: 10s, insecure: true" + login + "}\nprobes:\n")
	for i, u := range listeners {
		b = fmt.Appendf(b, "  - {name: %q, target: %q}\n", "round trip by "+names[i], fromHere(u))
	}
	return b
}

// fromHere returns the URL with which this machine reaches a listener.
func fromHere(listener string) string {
	return strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(listener)
}
