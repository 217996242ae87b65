package monitor

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Service combines a Monitor with the consumers of its results: the history, the alerts, and the link between agents
// and their hub. Create a Service with Open, call Monitor.Run, and call Close after Run has returned.
type Service struct {
	Monitor *Monitor
	Results *series.Store
	Alerts  *alert.Engine
	Hub     *remote.Hub // nil: it has no agents

	started *Config
	log     *slog.Logger
	stop    func()

	mu       sync.Mutex // guards the fields below, and orders changes of the configuration
	file     *Config    // the configuration without the stored probes and receivers; nil after Close
	stored   Stored     // the stored probes and receivers that were last merged with file
	unused   Unused
	merged   time.Time // when stored was read
	compiled compiledProbes

	isBehind atomic.Bool // see RefreshSoon
}

// Open creates a Service and starts all its parts except the Monitor. version is the program version that an agent
// reports to its hub.
func Open(c *Config, version string, log *slog.Logger) (_ *Service, err error) {
	s := &Service{started: c, file: c, log: log, compiled: compiledProbes{}}
	c = s.complete()
	if s.Results, err = openResults(c, log); err != nil {
		return nil, err
	}
	plan := c.Plan()
	if c.Hub != nil {
		plan.Rules = nil // the hub sends the alerts
	}
	maintained := func(name string, now time.Time) bool {
		if s.Monitor == nil { // the alerts are reading earlier runs
			return c.Maintained(name, now)
		}
		return s.Monitor.Maintained(name, now)
	}
	o := alert.Options{
		Quiet: maintained, File: filepath.Join(c.Data, alertsFile), BeforeSave: func() { s.Monitor.retryDevices() }, Logger: log,
	}
	if s.Alerts, err = openAlerts(plan, s.Results, o); err != nil {
		return nil, errors.Join(err, s.Results.Close())
	}
	changes := &changeLog{log: log, bad: map[series.Series]failing{}}
	listeners := []func([]probe.Result){changes.report, s.Alerts.Evaluate}
	var agent *remote.Agent
	if c.Hub != nil {
		beat := remote.Beat{Location: c.Location, Probes: len(plan.Probes), Version: version}
		if agent, err = remote.NewAgent(*c.Hub, filepath.Join(c.Data, "hub"), beat, log); err != nil {
			return nil, errors.Join(err, s.Results.Close())
		}
		listeners = append(listeners, agent.Ship)
	}
	s.Monitor = New(c, s.Results, log, listeners...)

	tasks := []func(context.Context){s.Alerts.Run}
	if c.store != nil {
		tasks = append(tasks, s.followStore)
	}
	switch { // hub and agents may have the same file
	case agent != nil:
		agent.Serve(s.Monitor)
		tasks = append(tasks, func(ctx context.Context) {
			if err := agent.Run(ctx); err != nil {
				log.Error("the monitor's agent has ended, probes still run", "err", err)
			}
		})
	case c.Agents != nil:
		s.Hub = remote.NewHub(*c.Agents, c.Locations, s.Monitor.Take, log)
		tasks = append(tasks, s.Hub.Run)
	}
	s.stop = background.Start(context.Background(), tasks...)
	return s, nil
}

// Close stops the background tasks of the Service and closes the history.
func (s *Service) Close() error {
	s.mu.Lock()
	s.file = nil
	s.mu.Unlock()
	s.stop()
	return s.Results.Close()
}

// SetConfig puts a new configuration into effect, and logs the sections that need a restart.
func (s *Service) SetConfig(c *Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.file = c
	s.Monitor.retireReplaced(c)
	s.apply()
	if s.Hub != nil && c.Agents != nil {
		s.Hub.Allow(c.Locations)
	}
	mustStay := func(section string, same bool) {
		if !same {
			s.log.Warn("a changed section takes effect after a restart", "section", section)
		}
	}
	mustStay("data", c.Data == s.started.Data)
	mustStay("keep", c.Keep == s.started.Keep)
	mustStay("hub", sameLink(c.Hub, s.started.Hub))
	mustStay("agents", sameLink(c.Agents, s.started.Agents))
}

// apply merges the configuration file with the stored probes and receivers, and puts the result into effect. mu is
// held.
func (s *Service) apply() {
	c := s.complete()
	s.Monitor.SetConfig(c)
	if c.Hub == nil {
		s.Alerts.SetPlan(c.Plan())
	}
}

func openResults(c *Config, log *slog.Logger) (*series.Store, error) {
	k := c.Keep
	h, err := series.Open(series.Options{
		Dir:     c.Data,
		Results: time.Duration(k.Results),
		Failed:  time.Duration(k.Failed),
		Events:  time.Duration(k.Events),
		Minutes: time.Duration(k.Minutes),
		Hours:   time.Duration(k.Hours),
		Logger:  log,
	})
	if errors.Is(err, series.ErrInUse) {
		err = fault.WithHint(err, "stop it, or set `data` in the file to another directory")
	}
	return h, err
}

// primedFor is how far back the alert engine reads stored runs when the monitor starts.
const primedFor = 15 * time.Minute

// openAlerts opens the alert engine and primes it with the most recent stored runs.
func openAlerts(plan alert.Plan, h *series.Store, o alert.Options) (*alert.Engine, error) {
	e, err := alert.New(plan, o.WithResults(h))
	if err != nil {
		return nil, err
	}
	now := time.Now()
	err = h.Results(series.Query{From: now.Add(-primedFor), To: now}, true, func(r *probe.Result) bool {
		e.Prime([]probe.Result{*r})
		return true
	})
	return e, err
}

// sameLink reports whether two links lead to the same broker, as the same user.
func sameLink(a, b *client.Options) bool {
	if a == nil || b == nil {
		return a == b
	}
	return slices.Equal(a.Servers, b.Servers) && a.Username == b.Username && bytes.Equal(a.Password, b.Password)
}
