package monitor

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/cluster/standby"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// service runs a monitor beside a broker.
type service struct {
	*part.Host
	API
	settings Settings
	runner   runner
	losses   *lossWatch
	causes   *causeWatch
	early    earlyMessages
	// These fields are set once the broker is open.
	group    *standby.Group // nil: the broker runs alone
	forwards *forward.Set   // nil: the program has none
}

func newService(h *part.Host) part.Service {
	s := &service{Host: h, settings: config.Of[Settings](h.Started), losses: newLossWatch(h.Started.Node, h.Log)}
	s.causes = newCauseWatch(h.Started.Node, h.Log)
	x := part.Service{
		Name: "the monitor", UseCatalog: s.useCatalog, Extend: s.extend, Metrics: s.Metrics, Run: s.start, Prepare: s.prepare,
		Reloaded: func(config.Config) { s.runner.refresh() }, // the forwards may have changed
	}
	if s.settings.Config != "" || s.settings.Self { // not every node needs a monitor
		s.started = make(chan struct{})
		s.runner.onOpen = sync.OnceFunc(func() { close(s.started) })
		x.Options = s.options
		x.Subscribe = s.subscribe
		x.Shared = func() map[string]string {
			return map[string]string{"monitor.config": part.HashFile(s.settings.Config)}
		}
		if h.Started.Node == "" { // in a cluster, nodes copy it from each other
			name := filepath.Join("monitor", series.File)
			x.Files = []part.File{{Name: name, Effect: "the history of the probes begins anew", Database: true}}
		}
	}
	return x
}

func (s *service) options(o *broker.Options) {
	o.ReservedFiles += min(max(transport.MaxFiles()/16, 16), 256)
	s.Monitors = true
}

func (s *service) useCatalog() (err error) {
	if s.Catalog == nil {
		return nil
	}
	if s.Watchlist, err = openWatchlist(s.Catalog, s.Log); err != nil {
		return err
	}
	return errors.Join(s.losses.follow(s.Catalog), s.causes.follow(s.Catalog))
}

// subscribe keeps the first messages for the rules, if there may be any.
func (s *service) subscribe(ctx context.Context) (stop func(), err error) {
	isRule := func(p monitor.StoredProbe) bool { return p.Kind == probe.KindValue }
	if s.settings.Config == "" && (s.Watchlist == nil || !slices.ContainsFunc(s.Watchlist.Probes.All(), isRule)) {
		return func() {}, nil
	}
	s.early.log = s.Log
	return s.early.keep(ctx, s.Broker)
}

func (s *service) extend(o *api.Options) {
	s.forwards = part.Find[forwards.Service](s.Host).Set
	part.Find[forwards.Service](s.Host).Watch(s.runner.refresh)
	s.Running = s.runner.current.Load
	if node := *part.Find[*cluster.Node](s.Host); node != nil {
		s.group = node.Monitor
		s.Placement = node.Monitor
	}
	s.Extend(o)
}

// prepare rereads the monitor's file for a reload, and returns a function that applies it. If next names a different
// file, prepare does nothing, because that change needs a restart.
func (s *service) prepare(next config.Config) (commit func(), err error) {
	if s.settings.Config == "" || s.settings.Config != config.Of[Settings](next).Config {
		return func() {}, nil
	}
	c, err := s.runner.read()
	return func() { s.runner.replace(c) }, err
}

// start runs a monitor beside the broker, if the configuration has one, until stop is called or ctx ends.
func (s *service) start(ctx context.Context) (stop func(), err error) {
	m := &s.runner
	c := s.Started
	m.File = s.settings.Config
	m.Env = s.Env
	m.Version = s.Version
	m.updates = make(chan *monitor.Config, 1)
	if m.File == "" && !s.settings.Self {
		if s.Watchlist != nil && s.group == nil && len(s.Watchlist.Probes.All()) > 0 {
			s.Log.Warn("the stored probes do not run, because there is no monitor", "hint", "set `monitor.self: true`")
		}
		if s.Started.Node != "" { // another node may run a monitor
			return background.Start(ctx, s.watchLosses, s.watchCauses), nil
		}
		return func() {}, nil
	}
	var own auth.Own
	if c.StoredUsers {
		if own, err = s.admitMonitor(); err != nil {
			return nil, err
		}
	}
	m.store = monitorStore{s, own}
	m.standIn = standInFor(c)
	m.quietStart = !s.Log.Enabled(ctx, slog.LevelInfo)
	var probes *monitor.Config
	if m.File != "" {
		if probes, err = m.read(); err != nil {
			return nil, err
		}
		if probes.HTTP != nil {
			s.Log.Info("section http of the monitor's file is ignored: the broker's HTTP server answers for both")
		}
	}
	return background.Start(ctx, s.watchLosses, s.watchCauses, func(ctx context.Context) {
		defer m.onOpen() // requests must not wait for a monitor that has failed
		if err := s.runMonitor(ctx, probes); err != nil {
			s.Log.Error("the monitor has ended, the broker still runs", "err", err)
		}
	}), nil
}

// watchLosses maintains the probes of sessions that lose messages, until ctx ends.
func (s *service) watchLosses(ctx context.Context) {
	stop := privileged.Of(s.Broker).WatchLosses(s.losses.note)
	defer stop()
	s.losses.run(ctx, s.Broker, s.runner.refresh)
}

// watchCauses maintains the loss probes of the forwards and the retained messages, until ctx ends.
func (s *service) watchCauses(ctx context.Context) {
	b := privileged.Of(s.Broker)
	stop := b.WatchUnretained(s.causes.noteUnretained)
	defer stop()
	s.causes.run(ctx, func() (places []forward.Losses) {
		if s.forwards != nil {
			places = s.forwards.Losses()
		}
		return append(places, s.causes.retainedLosses(b.NearlyFullOfRetained()), outcomeLosses(b.CrowdingClients()))
	}, s.runner.refresh)
}

// runMonitor waits for the broker's listeners, and then runs the probes. probes is nil if the monitor has no file.
func (s *service) runMonitor(ctx context.Context, probes *monitor.Config) (err error) {
	m := &s.runner
	c := s.Started
	if s.group != nil {
		defer s.group.Withdraw()
	}
	for s.Broker.Ready() != nil {
		if clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return nil
		}
	}
	if _, closed := splitByAuthentication(c, s.Broker.Addresses()); s.settings.Self && len(closed) > 0 {
		s.Log.Warn("listeners with authentication are not monitored", "listeners", strings.Join(closed, ","),
			"hint", "define probes for them in a file, with a user name or a certificate, and set monitor.config to that file")
	}
	data := ""
	switch {
	case s.settings.Self && c.Durability != "memory":
		data = filepath.Join(c.Data, "monitor")
	case probes == nil: // the broker has no folder
		if data, err = os.MkdirTemp("", "myelin-monitor-"); err != nil {
			return err
		}
		defer os.RemoveAll(data) //nolint:errcheck // what stays is small, and among temporary files
	}
	m.liveHost = func() *monitor.Host { return s.liveHost(data) }
	if probes == nil {
		m.File = filepath.Join(data, "self.yaml")
		if probes, err = m.parse([]byte("probes: []")); err != nil {
			return err
		}
	}
	if probes, err = probes.In(m.liveHost()); err != nil {
		return err
	}
	if s.group != nil {
		return m.serveInCluster(ctx, s.group, probes, s.Log)
	}
	return m.serve(ctx, probes, s.Log)
}

// splitByAuthentication divides listener addresses into the ones that the broker's own probes can use (open) and the
// rest (closed). The probes have no client certificate, and can log in only if stored users are enabled; see
// admitMonitor.
func splitByAuthentication(c config.Config, addresses []string) (open, closed []string) {
	for i, a := range addresses {
		var l config.Listener
		if i < len(c.Listeners) {
			l = c.Listeners[i]
		}
		lacksLogin := !c.StoredUsers && !l.AllowsAnonymous(c)
		needsCertificate := l.TLS != nil && l.TLS.ClientCerts == "required"
		if lacksLogin || needsCertificate {
			closed = append(closed, a)
		} else {
			open = append(open, a)
		}
	}
	return open, closed
}

// liveHost describes the broker to its monitor. The listeners must be open.
func (s *service) liveHost(data string) *monitor.Host {
	h := &monitor.Host{Broker: s.runner.store.Broker(), Interval: s.settings.SelfInterval, Data: data, Claim: s.claim}
	if !s.settings.Self {
		return h
	}
	open, _ := splitByAuthentication(s.Started, s.Broker.Addresses())
	names := open
	if s.group != nil {
		names = namesInCluster(open)
	}
	for i, address := range open {
		h.Listeners = append(h.Listeners, monitor.Listener{Name: names[i], Target: fromHere(address)})
	}
	return h
}

// standIn returns a placeholder host for validating a monitor's file before the broker's addresses are known. The
// placeholder's probes never run. Listener probes are named after the real addresses, so a rule passes validation only
// if it refers to them by a pattern, such as `round trip by *`.
func standIn() *monitor.Host {
	const target = "tcp://broker.invalid"
	own := monitor.Broker{Target: target, Users: standInUsers{}}
	return &monitor.Host{Broker: own, Listeners: []monitor.Listener{{Name: "*", Target: target}}}
}

// standInUsers lets a rule that needs stored users pass validation. Its methods are never called.
type standInUsers struct{ rule.Users }

// standInFor returns a placeholder host for validating a monitor's file. The host has a default target and listener
// probes only if a broker with the configuration c would have them.
func standInFor(c config.Config) *monitor.Host {
	if open, _ := splitByAuthentication(c, make([]string, max(len(c.Listeners), 1))); len(open) == 0 {
		return &monitor.Host{}
	}
	h := standIn()
	if !c.StoredUsers {
		h.Broker.Users = nil
	}
	if !config.Of[Settings](c).Self {
		h.Listeners = nil
	}
	return h
}

// fromHere returns the URL with which this machine reaches a listener.
func fromHere(listener string) string {
	return strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(listener)
}
