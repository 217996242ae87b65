package monitor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Store supplies the probes and receivers that a monitor uses in addition to its configuration file.
type Store interface {
	Stored() Stored
	// Changed returns a channel that receives a value after each change. Only one Service may read it at a time.
	Changed() <-chan struct{}
	Broker() Broker
	// Check runs one of the probes in Stored.Own. The error may carry a hint.
	Check(context.Context, OwnProbe) error
}

// Stored is the content of a Store, sorted by name.
type Stored struct {
	Probes    []StoredProbe
	Receivers []Receiver
	Own       []OwnProbe
}

// OwnProbe is a built-in probe that checks a component of the broker in this process, such as a forward. The probe's
// name is Kind and Part, separated by a space.
type OwnProbe struct {
	Kind, Part, Target string
	// MinRemind is the least time between reminders of its alerts, whatever their rules say.
	MinRemind time.Duration
}

// ownProbe creates the entry for p. It returns nil if the monitor is an agent, or if the probe's name is taken.
func (c *Config) ownProbe(p OwnProbe) *entry {
	name := p.Kind + " " + p.Part
	if c.Hub != nil || slices.ContainsFunc(c.probes, func(e *entry) bool { return e.Name == name }) {
		return nil
	}
	e := &entry{
		Check:  probe.Check{Name: name, Kind: p.Kind, Target: p.Target, Timeout: defaultTimeout},
		timing: timing{Interval: defaultInterval}, schedule: newSchedule(name, defaultInterval, nil, 0), text: fmt.Sprintf("%#v", p),
		together: c.together, minRemind: p.MinRemind,
	}
	// Agents know only the probes in the file.
	if c.Agents != nil {
		e.Locations = []string{c.Location}
	}
	e.ready = probe.Own(e.Check, func(ctx context.Context) error { return c.store.Check(ctx, p) })
	e.run = e.ready.Run
	return e
}

// Unused explains why stored probes and receivers are not in effect. Each map goes from a name to the reason.
type Unused struct{ Probes, Receivers map[string]error }

// ErrInFile is returned for a stored probe or receiver whose name is already used in the configuration file.
var ErrInFile = errors.New("the name belongs to the monitor's file")

// addableProbe compiles a stored probe. It fails with ErrInFile if the file has a probe of the same name.
func (c *Config) addableProbe(p StoredProbe, own Broker) (*entry, error) {
	if _, there := c.plan.Probes[p.Name]; there {
		return nil, fmt.Errorf("probe %q: %w", p.Name, ErrInFile)
	}
	return c.storedProbe(p, own)
}

// addableReceiver opens a stored receiver. It fails with ErrInFile if the file has a receiver of the same name.
func (c *Config) addableReceiver(x Receiver) (alert.Route, error) {
	if _, there := c.plan.Notifiers[x.Name]; there {
		return alert.Route{}, fmt.Errorf("receiver %q: %w", x.Name, ErrInFile)
	}
	return c.receiver(x)
}

// withStored returns a copy of c that also contains the stored probes and receivers in s, and reports which of them
// could not be added. It does not reread any file.
func (c *Config) withStored(s Stored, own Broker, compiled compiledProbes) (*Config, Unused) {
	all := *c
	unused := Unused{map[string]error{}, map[string]error{}}
	all.probes = slices.Clone(c.probes)
	for i, p := range s.Probes {
		e, err := compiled.get(c, &s.Probes[i], own)
		if err != nil {
			unused.Probes[p.Name] = err
			continue
		}
		all.probes = append(all.probes, e)
	}
	for _, p := range s.Own {
		if e := all.ownProbe(p); e != nil {
			all.probes = append(all.probes, e)
		}
	}
	all.plan = all.planOfProbes()
	p := &all.plan
	p.Silences = c.plan.Silences
	maps.Copy(p.Notifiers, c.plan.Notifiers)
	for _, x := range s.Receivers {
		if route, err := c.addableReceiver(x); err != nil {
			unused.Receivers[x.Name] = err
		} else {
			p.Notifiers[x.Name] = route
		}
	}
	everyone := slices.Sorted(maps.Keys(p.Notifiers))
	for _, r := range c.plan.Rules {
		if r.OnValues() || r == c.defaultRule { // these are made anew, for the stored probes too
			continue
		}
		if c.toAll[r.Name] {
			r = new(*r)
			r.To = everyone
		}
		p.Rules = append(p.Rules, r)
	}
	all.addDefaultRule(p, len(c.probes))
	all.addValueRule(p)
	return &all, unused
}

// complete returns the file's configuration merged with the current content of the Store. mu is held, or the Service is
// being opened.
func (s *Service) complete() (c *Config) {
	store := s.file.store
	if store == nil {
		return s.file
	}
	s.stored = store.Stored()
	c, s.unused = s.file.withStored(s.stored, store.Broker(), s.compiled)
	maps.DeleteFunc(s.compiled, func(name string, _ compiledProbe) bool {
		_, exists := c.plan.Probes[name]
		return !exists
	})
	s.merged = time.Now()
	for _, of := range []map[string]error{s.unused.Probes, s.unused.Receivers} {
		for name, err := range of {
			s.log.Warn("a stored probe or receiver is not in effect", "name", name, "err", err)
		}
	}
	return c
}

// Refresh applies any pending changes in the Store. It returns the stored probes and receivers that are not in effect.
func (s *Service) Refresh() Unused {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isBehind.Store(false)
	if s.file != nil && !reflect.DeepEqual(s.stored, s.file.store.Stored()) {
		s.apply()
	}
	return s.unused
}

func (s *Service) followStore(ctx context.Context) {
	for {
		select {
		case <-s.started.store.Changed():
			if clock.Sleep(ctx, max(s.pause(), 0)) == nil {
				s.Refresh()
			}
		case <-ctx.Done():
			return
		}
	}
}

// fileConfig returns the configuration from the file, without the stored probes and receivers.
func (s *Service) fileConfig() *Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return s.started
	}
	return s.file
}

// CheckProbe validates a probe before it is stored. If the probe is valid, CheckProbe returns a function that runs it
// once.
func (s *Service) CheckProbe(p StoredProbe) (test func(context.Context) probe.Result, err error) {
	c := s.fileConfig()
	e, err := c.addableProbe(p, c.store.Broker())
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) probe.Result {
		defer e.ready.Close()
		return e.run(ctx, probe.Occasion{Run: 1, Location: c.Location, Packets: true})
	}, nil
}

// CheckReceiver validates a receiver before it is stored. If err is nil, test sends a test message to the receiver.
func (s *Service) CheckReceiver(x Receiver) (test func(context.Context) error, err error) {
	route, err := s.fileConfig().addableReceiver(x)
	return route.Test, err
}

// Notifiers returns, for each receiver in effect, the names of the rules that send to it.
func (m *Monitor) Notifiers() map[string][]string {
	p := m.config().plan
	all := map[string][]string{}
	for name := range p.Notifiers {
		all[name] = []string{}
	}
	for _, r := range p.Rules {
		for _, name := range r.To {
			all[name] = append(all[name], r.Name)
		}
	}
	return all
}
