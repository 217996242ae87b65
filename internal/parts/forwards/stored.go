package forwards

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/topic"
)

// Limits of stored forwards.
const (
	maxStored      = 100
	maxStoredBytes = 64 << 10 // with the certificates
)

// errInFile is the error for a stored forward whose name is reserved, or is used in the configuration file.
var errInFile = errors.New("the name is already used in the broker's configuration")

// compiledSink spares compiling an unchanged sink again whenever another forward changes.
type compiledSink struct {
	source record
	compiled
}

func (s *Service) openShelf() error {
	if s.Catalog == nil {
		return nil
	}
	s.shelf = &accounts.Shelf[record]{Owner: "broker", Kind: "forward", Limit: maxStored, MaxBytes: maxStoredBytes, Describe: describe}
	s.shelf.NeedsNewFormat = needsNewFormat
	if err := s.shelf.Follow(s.Catalog, s.shelved, s.Log); err != nil {
		return fmt.Errorf("read the stored forwards: %w", err)
	}
	return nil
}

// followShelf applies the changes that other nodes make to the stored forwards, until ctx ends.
func (s *Service) followShelf(ctx context.Context) {
	for {
		select {
		case <-s.shelved:
			s.applyShelf()
		case <-ctx.Done():
			return
		}
	}
}

// applyShelf puts the present stored forwards into effect.
func (s *Service) applyShelf() {
	s.mu.Lock()
	err := s.Set.Apply(slices.Concat(s.inFile, s.storedSpecs()))
	watchers := s.watchers
	s.mu.Unlock()
	fault.Of(err).Log(s.Log.Error, "a forward has not started")
	for _, f := range watchers {
		f()
	}
}

// storedSpecs returns the stored forwards, and records their states. The caller holds mu.
func (s *Service) storedSpecs() (specs []forward.Spec) {
	if s.shelf == nil {
		return nil
	}
	records := s.shelf.ByName()
	before := s.storedStates()
	states := map[string]error{}
	all := map[string]compiled{}
	valid := map[string]compiledSink{}
	unchecked := sink.Copiers(s.fileSinks) // only these can have closed a loop
	copiers := slices.Clone(unchecked)
	for name, r := range records {
		c, err := s.compileRecord(name, r)
		all[name] = c
		states[name] = err
		if err == nil && r.Kind != "bridge" { // a bridge also depends on the broker's configuration
			valid[name] = compiledSink{r, c}
		}
		copiers = append(copiers, c.copiers...)
		if before[name] != nil || !slices.Equal(c.copiers, s.storedSinks[name].copiers) {
			unchecked = append(unchecked, c.copiers...)
		}
	}
	s.storedSinks = valid
	looping := sink.AnyInLoop(unchecked, copiers) // after a change of the file, or two changes at once
	sinks := slices.Clone(s.fileSinks)
	for _, name := range slices.Sorted(maps.Keys(records)) {
		c := all[name]
		err := states[name]
		if err == nil && looping {
			err = sink.Loop(slices.Concat(c.sinks, sinks))
		}
		switch {
		case err == nil:
			specs = append(specs, c.spec)
			sinks = append(sinks, c.sinks...)
		case !errors.Is(err, errInFile):
			specs = append(specs, collecting(name, records[name], err))
		}
		if err != nil && before[name] == nil {
			s.Log.Warn("a stored forward passes nothing on", "forward", name, "err", err)
		}
		states[name] = err
	}
	s.states.Store(&states)
	return specs
}

// storedStates maps the name of each stored forward to the reason why it cannot run, or to nil if it runs.
func (s *Service) storedStates() map[string]error {
	if states := s.states.Load(); states != nil {
		return *states
	}
	return nil
}

// compileRecord validates a stored or new entry, including that its name is available, and prepares its forward. The
// caller holds mu.
func (s *Service) compileRecord(name string, r record) (compiled, error) {
	if name == "history" || name == "leaf" || slices.ContainsFunc(s.inFile, func(x forward.Spec) bool { return x.Name == name }) {
		return compiled{}, fault.WithHint(fmt.Errorf("name: %w", errInFile), "choose another name, or change it there")
	}
	if r.unreadable != nil {
		return compiled{}, fmt.Errorf("this version cannot read it: %w", r.unreadable)
	}
	if x, exists := s.storedSinks[name]; exists && reflect.DeepEqual(x.source, r) {
		return x.compiled, nil
	}
	r.Name = name
	return s.compile(&r.Entry)
}

// check validates an entry before it is stored, and makes sure that it forms no loop with the other sinks. It ignores a
// stored entry of the same name, which e would replace.
func (s *Service) check(e *Entry) (compiled, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, filter := range e.Except {
		if what, hint := dialect.Mistyped(filter, nil); what != "" {
			return compiled{}, fault.New("except: "+what, hint)
		}
	}
	c, err := s.compileRecord(e.Name, record{Entry: *e})
	if err != nil || e.Kind != "publish" {
		return c, err
	}
	sinks := slices.Concat(c.sinks, s.fileSinks)
	copiers := sink.Copiers(s.fileSinks)
	states := s.storedStates()
	for name, r := range s.shelf.ByName() {
		if name != e.Name && states[name] == nil {
			other, _ := s.compileRecord(name, r) // it runs
			sinks = append(sinks, other.sinks...)
			copiers = append(copiers, other.copiers...)
		}
	}
	if !sink.AnyInLoop(c.copiers, copiers) {
		return c, nil
	}
	if err := sink.Loop(sinks); err != nil {
		return c, byField(fault.Of(err)[0], keysOf(e))
	}
	return c, nil
}

var namedLevel = regexp.MustCompile(`\{\w+\}`)

// collecting returns a placeholder forward for an entry that cannot run. The placeholder keeps queueing messages, and
// reports cause as its error.
func collecting(name string, r record, cause error) forward.Spec {
	var filters []string
	for _, f := range r.Topics {
		if r.Kind != "bridge" {
			f = namedLevel.ReplaceAllString(f, "+")
		}
		if parsed, err := topic.ParseFilter(f); err == nil && !parsed.Shared() && !slices.Contains(filters, f) {
			filters = append(filters, f)
		}
	}
	err := fault.New("its stored settings are not valid: "+cause.Error(), "edit or remove it")
	limit, _ := setting.ParseSize(r.MaxQueued) // 0 is the default
	return forward.Spec{
		Name: name, Kind: r.Kind, MaxQueued: limit, Filters: forward.Patient(filters), Stored: true,
		Settings: [2]any{r.Entry, err.Error()},
		Work:     func(context.Context, *forward.Queue) error { return err },
		Preview:  func(*forward.Message) (string, error) { return "", err },
	}
}

// addOrigins marks each forward as stored, or as coming from the configuration file.
func (s *Service) addOrigins(all []Forward) {
	states := s.storedStates()
	file := s.Started.Source.File
	for i := range all {
		f := &all[i]
		unused, stored := states[f.Name]
		f.Stored = stored && !errors.Is(unused, errInFile)
		f.File = ""
		if !f.Stored && f.State != string(forward.Removed) && file != "" {
			f.File = filepath.Base(file)
		}
	}
}
