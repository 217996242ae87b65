package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// Config is the parsed configuration of a monitor.
type Config struct {
	// Location is the name of this monitor's location. It may be empty.
	Location string `key:"location"`
	// Data is the folder of the history, relative to the configuration file. The default is monitor-data.
	Data string `key:"data"`
	// Keep sets how long data is stored.
	Keep Keep `section:"keep"`
	// MaxRunning is the maximum number of concurrent runs; 0 means 2000. Runs above it count as missed.
	MaxRunning int `key:"most_running"`
	// Spread lists locations that run each probe at different times within its interval. If it is empty, all run at
	// the same time.
	Spread []string `key:"spread"`
	// Hub configures the connection on which an agent sends results; it is nil if the monitor is not an agent. Agents
	// configures the connection on which a hub receives results; it is nil if the monitor is not a hub.
	Hub, Agents *client.Options
	// Status configures the public status page.
	Status Status `section:"status"`
	// HTTP is the value that Options.ReadHTTP returned. It is nil if the file has no "http" section.
	HTTP any
	// Locations lists the agents that the hub accepts. If the list is nil, the hub accepts every agent that the broker
	// lets in.
	Locations []string
	// Ignored describes the parts of the file that have no effect. They are not errors, because the first release
	// accepted such files.
	Ignored fault.Faults

	read         func(*Host) (*Config, error) // parses the same text again
	host         *Host                        // nil: the monitor runs without a broker
	links        []link
	probes       []*entry
	modules      map[string]*Module // by name
	probeOptions probe.Options      // options for compiling probes
	maintenance  []window
	plan         alert.Plan
	grouping     alert.Grouping  // default for receivers without their own grouping
	toAll        map[string]bool // names of the rules that list no receivers, and so notify every receiver
	defaultRule  *alert.Rule     // see addDefaultRule
	store        Store           // may be nil

	together bool // each OwnProbe runs together with the probes of the listeners
}

// Keep sets how long each kind of data is stored. By default, results are kept for 48 hours, failed results for 30
// days, events as long as failed results, per-minute statistics for 30 days, and hourly statistics for two years.
type Keep struct {
	Results Days `key:"results"`
	Failed  Days `key:"failed"`
	Events  Days `key:"events"`
	Minutes Days `key:"minutes"`
	Hours   Days `key:"hours"`
}

// Status configures the public status page.
type Status struct {
	Title string `key:"title"` // for example the name of a company
}

// Days is a duration that may be given in days: 48h, 30d.
type Days time.Duration

// UnmarshalYAML implements yaml.Unmarshaler.
func (d *Days) UnmarshalYAML(n *yaml.Node) error {
	x, err := clock.ParseDuration(n.Value)
	if err != nil || x < 0 {
		return fmt.Errorf("expected a duration such as 48h or 30d, got %.100q", n.Value)
	}
	*d = Days(x)
	return nil
}

// Limits of a configuration.
const (
	leastInterval   = time.Second
	defaultInterval = time.Minute
	defaultRunning  = 2000
	// MaxFile is the largest size of the file, in MiB.
	MaxFile = 16
)

// timing holds the scheduling settings of a probe. The remaining settings are in probe.Check.
type timing struct {
	// Interval is the time between runs, at least 1 s. Cron is an alternative, such as "*/5 8-18 * * 1-5". Without
	// either, the probe runs every minute.
	Interval time.Duration `key:"interval"`
	Cron     string        `key:"cron"`
	// Jitter is the maximum random delay of a run.
	Jitter time.Duration `key:"jitter"`
	// Active can be set to false to disable the probe.
	Active *bool `key:"active"`
	// Locations lists the locations where the probe runs. The default is every location that uses this file.
	Locations []string `key:"locations"`
	// Public is the title of the probe on the public status page. Without it, the page does not show the probe.
	Public string `key:"public"`
}

// runsAt reports whether the probe runs at a location.
func (t *timing) runsAt(location string) bool {
	return (t.Active == nil || *t.Active) && (len(t.Locations) == 0 || slices.Contains(t.Locations, location))
}

// entry is a probe with its schedule. It keeps the source text, so that a reload does not restart unchanged probes.
type entry struct {
	probe.Check
	timing

	text     string // source text with the defaults, and the state of referenced files
	ready    *probe.Probe
	tracker  track.Tracker                                      // nil unless the kind remembers devices
	run      func(context.Context, probe.Occasion) probe.Result // ready.Run
	schedule schedule
	// together makes the probe first run one second after the monitor starts. Such probes run at the same moment, so
	// their results share one disk write per interval.
	together   bool
	isStored   bool
	ofListener bool // it tests a listener of the Host, and is not written in the file

	deviceID string // of the device that a watch or a rule is about, or ""

	minRemind time.Duration // see OwnProbe.MinRemind
}

// window is a maintenance window. Failures in it do not count for the adjusted availability and cause no alerts.
type window struct {
	// Probes lists the names of the affected probes, with * as wildcard. The default is all.
	Probes []string `key:"probes"`
	// From and To define a single window. Cron and For define a repeated one by its start and duration.
	From time.Time     `key:"from"`
	To   time.Time     `key:"to"`
	Cron string        `key:"cron"`
	For  time.Duration `key:"for"`
	// Public is a text for the public status page.
	Public string `key:"public"`

	begins cron.Schedule
}

// Options contains settings from outside of the file.
type Options struct {
	// Getenv returns environment variables, for secrets.
	Getenv func(string) string
	// Location and Hub (a URL) override the file unless they are empty.
	Location, Hub string
	// ReadHTTP parses the "http" section, which configures the web server that shows the monitor. If ReadHTTP is nil,
	// the section is skipped.
	ReadHTTP func(*yaml.Node) (any, fault.Faults)
	// Store holds additional probes and receivers, which a Service merges with the configuration file. It may be nil.
	Store Store
	// Host is nil for a monitor that runs without a broker.
	Host *Host
}

// Read parses a configuration. The error is a fault.Faults that lists all errors with their line numbers. Only the
// first YAML document in the text is used.
func Read(name string, text []byte, o Options) (*Config, error) {
	if faults := yamlfile.CheckFirstKey[sections](name, text); faults != nil {
		return nil, faults
	}
	root, faults := yamlfile.Parse(name, text, MaxFile)
	if root == nil && faults == nil {
		faults = fault.Faults{{Where: name, What: "the file is empty", Hint: "add a `probes` list"}}
	}
	if root == nil {
		return nil, faults
	}
	r := &reader{name: name, o: o, c: &Config{}, lines: map[string]int{}}
	r.top(root)
	if len(r.faults) > 0 {
		r.faults.Sort()
		return nil, r.faults
	}
	r.c.Ignored = append(r.c.Ignored, faults...)
	r.c.read = func(h *Host) (*Config, error) {
		again := o
		again.Host = h
		return Read(name, text, again)
	}
	return r.c, nil
}

// Fresh returns a copy of the configuration whose probes have not run yet. It rereads the files that the probes refer
// to.
func (c *Config) Fresh() (*Config, error) { return c.read(c.host) }

// reader parses a configuration and continues after errors.
type reader struct {
	filler yamlfile.Filler
	name   string
	o      Options
	c      *Config
	lines  map[string]int // line number of each probe, by name
	// defaultsReported is set once the errors in the "defaults" section have been reported.
	defaultsReported bool
	notifiers        []string // names of all receivers, including invalid ones
	faults           fault.Faults
}

func (r *reader) fault(n *yaml.Node, hint, what string, args ...any) {
	r.faults = append(r.faults, fault.Fault{Where: r.name, Line: n.Line, What: fmt.Sprintf(what, args...), Hint: hint})
}

// fill decodes the YAML mapping n into the destination struct, and records any faults. It reports whether decoding
// succeeded. An absent mapping counts as success.
func (r *reader) fill(n *yaml.Node, to any) bool {
	if n.Kind == 0 {
		return true
	}
	if r.faults.Enough() {
		return false
	}
	faults := r.filler.Fill(r.name, n, to)
	r.faults = append(r.faults, faults...)
	return len(faults) == 0
}

// faultsAt records the faults in err, which came from compiling the mapping n. Each fault gets the line number of the
// key that it concerns.
func (r *reader) faultsAt(n *yaml.Node, err error) {
	r.faults = append(r.faults, fault.Of(yamlfile.Place(r.name, n, err))...)
}

// sections contains the top-level keys that need further processing.
type sections struct {
	Config
	Defaults    yaml.Node   `key:"defaults"`
	Probes      []yaml.Node `key:"probes"`
	Modules     []yaml.Node `key:"modules"`
	Maintenance []yaml.Node `key:"maintenance"`

	HTTP       yaml.Node   `key:"http"`
	ToHub      yaml.Node   `key:"hub"`
	FromAgents yaml.Node   `key:"agents"`
	Notify     []yaml.Node `key:"notify"`
	Alerts     []yaml.Node `key:"alerts"`
	Objectives []yaml.Node `key:"objectives"`
	Silences   []yaml.Node `key:"silences"`

	alert.Grouping // default for all receivers
}

func (r *reader) top(n *yaml.Node) {
	s := sections{}
	for _, f := range r.filler.Fill(r.name, n, &s) {
		if strings.HasPrefix(f.What, "unknown key") && strings.Contains(f.What, `" in section `) { // keep or status
			s.Ignored = append(s.Ignored, f)
		} else {
			r.faults = append(r.faults, f)
		}
	}
	*r.c = s.Config
	r.c.Location = cmp.Or(r.o.Location, r.c.Location)
	r.c.host = r.o.Host
	r.chooseData()
	r.c.MaxRunning = cmp.Or(r.c.MaxRunning, defaultRunning)
	r.c.modules = map[string]*Module{}
	r.c.toAll = map[string]bool{}
	r.c.grouping = s.Grouping
	r.c.store = r.o.Store
	r.c.probeOptions = probe.Options{Getenv: r.o.Getenv, Folder: filepath.Dir(r.name), Location: r.c.Location}
	if r.o.Host != nil {
		r.c.probeOptions.Claim = r.o.Host.Claim
	}
	if r.c.MaxRunning < 0 {
		r.fault(n, "", "most_running: %d is not a valid number of runs", r.c.MaxRunning)
	}
	hasOtherSource := r.o.Store != nil || r.o.Host != nil
	if len(s.Probes)+len(s.Modules) == 0 && len(r.faults) == 0 && !hasOtherSource {
		r.fault(n, "add `probes:`, followed by `- name: home` and `  target: mqtt://localhost:1883`", "there are no probes")
	}
	if faults := yamlfile.Repeated(r.name, &s.Defaults, len(s.Probes)); faults != nil {
		r.faults = append(r.faults, faults...)
		return
	}
	for i := 0; i < len(s.Probes) && !r.faults.Enough(); i++ {
		if e := r.probe(&s.Defaults, &s.Probes[i]); e != nil {
			r.c.probes = append(r.c.probes, e)
		}
	}
	if r.o.Host != nil && s.ToHub.Kind == 0 { // the hub of an agent knows only the probes of the file
		r.listenerProbes(s.FromAgents.Kind != 0)
	}
	for i := 0; i < len(s.Modules) && !r.faults.Enough(); i++ {
		r.module(&s.Modules[i])
	}
	for i := 0; i < len(s.Maintenance) && !r.faults.Enough(); i++ {
		r.window(&s.Maintenance[i], slices.Collect(maps.Keys(r.lines)))
	}
	r.alerts(&s)
	r.links(&s)
	if s.HTTP.Kind != 0 && r.o.ReadHTTP != nil {
		settings, faults := r.o.ReadHTTP(&s.HTTP)
		r.c.HTTP = settings
		r.faults = append(r.faults, faults...)
	}
}

// probe parses a probe with the given defaults. It returns nil if there are errors.
func (r *reader) probe(defaults, n *yaml.Node) *entry {
	e := &entry{}
	before := len(r.faults)
	if defaults.Kind != 0 {
		faults := r.filler.Fill(r.name, defaults, e)
		if !r.defaultsReported {
			r.faults = append(r.faults, faults...)
		}
		r.defaultsReported = true
	}
	usual := *e
	r.fill(n, e)
	// A probe's own cron replaces a default interval, and the other way round.
	if e.Cron != usual.Cron && e.Interval == usual.Interval {
		e.Interval = 0
	} else if e.Interval != usual.Interval && e.Cron == usual.Cron {
		e.Cron = ""
	}
	if e.IsRule() {
		e.dropDefaultTiming(&usual)
	}
	if i := slices.IndexFunc(r.c.probes, func(x *entry) bool { return e.Public != "" && x.Public == e.Public }); i >= 0 {
		r.fault(n, "choose another title", "%.100s: public: the probe %.100s has the same title", e.Name, r.c.probes[i].Name)
	}
	line, twice := r.lines[e.Name]
	switch {
	case e.Name == "":
		r.fault(n, "add `name: ...` to identify its results", "a probe has no name")
	case twice:
		r.fault(n, fmt.Sprintf("the first one is on line %d", line), "two probes have the name %.100q", e.Name)
	default:
		r.lines[e.Name] = n.Line
	}
	if len(r.faults) > before {
		return nil
	}
	source := yamlText(defaults) + yamlText(n)
	if e.Target == "" && r.o.Host != nil {
		return r.compileForHost(n, e, r.o.Host.Broker.Target, source)
	}
	return r.compile(n, e, compileOptions{Options: r.c.probeOptions}, source)
}

// compile prepares the probe e to run and returns e, or nil if there are errors. source is the probe's configuration
// text, which a reload compares to detect changes.
func (r *reader) compile(n *yaml.Node, e *entry, o compileOptions, source string) *entry {
	before := len(r.faults)
	if e.IsRule() {
		r.ruleTiming(n, e)
	}
	e.schedule = r.schedule(n, e).delayedBy(spreadFraction(r.c.Spread, r.c.Location))
	if every := e.schedule.every; e.Timeout == 0 && every > 0 {
		e.Timeout = min(every, defaultTimeout) // so that a run ends before the next one is due
	}
	var err error
	o.Elsewhere = !e.runsAt(r.c.Location)
	e.ready, e.tracker, err = o.compile(e.Check)
	r.faultsAt(n, err)
	if len(r.faults) > before {
		return nil
	}
	e.run = e.ready.Run
	e.text = source + e.ready.Stamp() + e.schedule.shift.String()
	return e
}

// defaultTimeout is the timeout of a run if none is configured. A probe with a shorter interval uses its interval
// instead.
const defaultTimeout = 30 * time.Second

// yamlText returns the YAML text of a node, for comparisons.
func yamlText(n *yaml.Node) string {
	if n.Kind == 0 {
		return ""
	}
	b, err := yaml.Marshal(n)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// schedule parses the schedule of a probe.
func (r *reader) schedule(n *yaml.Node, e *entry) schedule {
	switch {
	case e.Cron != "" && e.Interval != 0:
		r.fault(n, "remove one of them", "%s: both interval and cron are set", e.Name)
	case e.Cron != "":
		return newSchedule(e.Name, 0, r.cron(n, e.Cron), e.Jitter)
	case e.Interval == 0:
		e.Interval = defaultInterval
	case e.Interval < leastInterval:
		r.fault(n, "", "%s: interval: %v is less than a second", e.Name, e.Interval)
	}
	if e.Timeout > e.Interval {
		r.fault(n, "use a longer interval or a shorter timeout",
			"%s: timeout: %v is longer than the interval, so runs would be missed", e.Name, e.Timeout)
	}
	if e.Jitter < 0 || e.Jitter > e.Interval/2 {
		r.fault(n, "", "%s: jitter: the maximum is half the interval", e.Name)
	}
	return newSchedule(e.Name, e.Interval, nil, e.Jitter)
}

func (r *reader) cron(n *yaml.Node, expression string) cron.Schedule {
	c, err := parseCron(expression)
	if err != nil {
		r.fault(n, `for example "*/5 8-18 * * 1-5": minute, hour, day, month, day of the week, in UTC`, "cron: %v", err)
	}
	return c
}

// window parses a maintenance window.
func (r *reader) window(n *yaml.Node, names []string) {
	var w window
	if !r.fill(n, &w) {
		return
	}
	const hint = "set from and to, such as 2026-12-24T20:00:00Z, or cron and for"
	switch once := !w.From.IsZero() || !w.To.IsZero(); {
	case once == (w.Cron != "" || w.For != 0):
		r.fault(n, hint, "a maintenance window needs either from and to, or cron and for")
	case once && !w.To.After(w.From):
		r.fault(n, hint, "a maintenance window ends before it begins")
	case !once && w.For <= 0:
		r.fault(n, hint, "a maintenance window has no duration")
	case !once:
		w.begins = r.cron(n, w.Cron)
	}
	for _, p := range w.Probes {
		if !slices.ContainsFunc(names, func(n string) bool { return alert.Like(p, n) }) {
			r.fault(n, fault.Suggest(p, names, ""), "probes: there is no probe named %.100q", p)
		}
	}
	r.c.maintenance = append(r.c.maintenance, w)
}
