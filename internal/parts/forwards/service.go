package forwards

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Service runs the forwards of a broker. Its Set is nil until it has started.
type Service struct {
	*part.Host
	API
	values  sink.Values
	added   []func(config.Config) ([]forward.Spec, error) // by other parts
	shelf   *accounts.Shelf[record]                       // nil: the store has no catalog
	shelved chan struct{}                                 // gets a value after each change of the shelf

	mu          sync.Mutex // held while the forwards change
	inFile      []forward.Spec
	fileSinks   []sink.Config
	storedSinks map[string]compiledSink // by name
	watchers    []func()
	sources     []Source
	states      atomic.Pointer[map[string]error] // see storedStates
}

func newService(h *part.Host) part.Service {
	s := &Service{Host: h, shelved: make(chan struct{}, 1)}
	s.service = s
	return part.Service{
		Name: "the forwards", State: s, UseCatalog: s.openShelf, Start: s.start, Extend: s.extend, Metrics: s.Metrics,
		Reloaded: s.reload, Shared: s.shared,
		Files: []part.File{{Name: disk.IDFile, Effect: "bridges see a new identity of this broker"}},
	}
}

// Add registers forwards that another part defines, such as the history. specs is called at the start and after each
// reload.
func (s *Service) Add(specs func(config.Config) ([]forward.Spec, error)) error {
	if s.Host == nil || s.Set != nil {
		return errors.New("a part with forwards must precede the part forwards in the list of parts")
	}
	s.added = append(s.added, specs)
	return nil
}

// Watch makes the service call f whenever a stored forward is added, changed or removed.
func (s *Service) Watch(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchers = append(s.watchers, f)
}

func (s *Service) extend(o *api.Options) {
	s.Extend(o)
	o.Routes = append(o.Routes, func(web *api.Server) { web.Handle("GET "+sink.ValuesPath, api.Open, &s.values) })
}

func (s *Service) shared() map[string]string {
	c := *s.Current.Load()
	return map[string]string{"bridges": sharedBridges(c), "sinks": sinkDigest(c)}
}

// allSpecs returns the forwards of a checked configuration.
func (s *Service) allSpecs(c config.Config) ([]forward.Spec, error) {
	all, err := ownSpecs(s, c)
	for _, specs := range s.added {
		more, wrong := specs(c)
		all = append(all, more...)
		err = errors.Join(err, wrong)
	}
	return all, err
}

// ownSpecs validates the configured leaf, bridges and sinks, and returns their forwards without starting them. s is nil
// if the configuration is only being checked.
func ownSpecs(s *Service, c config.Config) (all []forward.Spec, err error) {
	for _, kind := range []func(*Service, config.Config) ([]forward.Spec, error){leafSpecs, bridgeSpecs, sinkSpecs} {
		specs, wrong := kind(s, c)
		all = append(all, specs...)
		err = errors.Join(err, wrong)
	}
	for i, x := range all {
		err = errors.Join(err, checkName(c, all[:i], x))
	}
	return all, err
}

// CheckName returns an error if a configured bridge, sink or leaf has the same name as x.
func CheckName(c config.Config, x forward.Spec) error {
	own, _ := ownSpecs(nil, c) // check reports the errors
	return checkName(c, own, x)
}

func checkName(c config.Config, others []forward.Spec, x forward.Spec) error {
	for _, other := range slices.Backward(others) {
		if other.Name == x.Name {
			return nameTwice(c, x.Name, other.Kind, x.Kind)
		}
	}
	return nil
}

// nameTwice returns the error for two forwards with the same name. The error points to the last bridge or sink with
// that name in the configuration file. It cannot point to the leaf or the history, because their names are not written
// in the file.
func nameTwice(c config.Config, name, kind, otherKind string) error {
	var at fault.Faults
	for _, b := range config.Of[[]Bridge](c) {
		if b.Name == name {
			at = append(at, b.At)
		}
	}
	for _, x := range config.Of[[]sink.Config](c) {
		if x.Name == name {
			at = append(at, x.At())
		}
	}
	at.Sort()
	hint := "the name identifies the queue, so rename one"
	if len(at) > 1 {
		hint += fmt.Sprintf("; the first is on line %d", at[0].Line)
	}
	return fault.Faults{at[len(at)-1].With(fmt.Sprintf("two forwards (%s and %s) have the name %q", kind, otherKind, name), hint)}
}

// start starts the forwards. It runs before the listeners open, so that no message is missed. The forwards stop as soon
// as the shutdown begins.
func (s *Service) start(ctx context.Context) (stop func(), err error) {
	c := s.Started
	if c.Node == "" {
		bridge.KeepIdentity(s.Broker, s.Log)
	}
	Warn(s.Log, warnings(c))
	specs, err := s.allSpecs(c)
	if err != nil {
		return nil, err
	}
	limit := forward.FittingMaxQueued(c.Data, c.Durability == "memory")
	s.Set = forward.NewSet(ctx, forward.Options{Broker: s.Broker, Logger: s.Log, Node: c.Node, MaxQueued: limit})
	if err := s.applyFile(c, specs); err != nil {
		s.Set.Close()
		return nil, err
	}
	stopFollowing := background.Start(ctx, s.followShelf)
	return func() {
		stopFollowing()
		s.Set.Close()
	}, nil
}

// applyFile runs the forwards of a configuration, and the stored ones beside them.
func (s *Service) applyFile(c config.Config, specs []forward.Spec) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFile = specs
	s.fileSinks = config.Of[[]sink.Config](c)
	return s.Set.Apply(slices.Concat(s.inFile, s.storedSpecs()))
}

// reload puts the forwards of a checked configuration into effect.
func (s *Service) reload(c config.Config) {
	Warn(s.Log, warnings(c))
	specs, err := s.allSpecs(c)
	if err == nil {
		err = s.applyFile(c, specs)
	}
	fault.Of(err).Log(s.Log.Error, "a forward was not reloaded")
}

// sinkSpecs returns the forwards for the configuration section `sinks`, which config.Load has checked.
func sinkSpecs(s *Service, c config.Config) ([]forward.Spec, error) {
	if s == nil {
		return sink.Specs(config.Of[[]sink.Config](c), nil, nil), nil
	}
	return sink.Specs(config.Of[[]sink.Config](c), config.Getenv(s.Env), &s.values), nil
}
