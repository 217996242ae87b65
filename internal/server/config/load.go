package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

const envPrefix = "MYELIN_"

// Flag is one flag of the command line, as it was written.
type Flag struct {
	Name  string // without dashes
	Value string
}

// Load reads the defaults, the file, the environment and the flags. Each overrides the ones before it. file may be "".
// env has the form of os.Environ; empty values are ignored. The Config is valid only if there are no Faults.
func Load(file string, env []string, flags []Flag, parts ...Part) (Config, Faults) {
	l := newLoader(file, parts...)
	if file != "" {
		l.readFile(Getenv(env))
	}
	l.readEnv(env)
	l.readFlags(flags)
	if InContainer(env) {
		l.listenInContainer()
	}
	l.checkListeners()
	for _, p := range parts {
		if p.Finish != nil {
			l.add(p.Finish(&l.cfg, l.places))
		}
	}
	l.mergeListeners()
	l.mergeQuotas()
	_, l.cfg.Source.QueueLimitsSet.Messages = l.places["queue.max_messages"]
	_, l.cfg.Source.QueueLimitsSet.Bytes = l.places["queue.max_bytes"]
	_, l.cfg.Source.QueueLimitsSet.TotalMessages = l.places["queue.total_messages"]
	return l.cfg, l.sorted()
}

// Fault is one error in the settings. A Fault without a text only records where a setting was given.
type Fault = fault.Fault

// Faults lists all errors: errors in the file by line, then in the environment by name, then in the flags in order.
type Faults = fault.Faults

// loader holds what Load has read so far.
type loader struct {
	file       string
	cfg        Config
	keys       []setting.Key
	env, flags []string         // the variable and the flag for each entry of keys
	places     map[string]Fault // where each key was last set
	listeners  []listenerSource // none for the default listeners
	users      []userSection
	faults     Faults
}

func newLoader(file string, parts ...Part) *loader {
	l := &loader{file: file, cfg: Default(parts...), places: map[string]Fault{}}
	for _, k := range Keys(parts...) {
		l.keys = append(l.keys, k.Key)
		l.env = append(l.env, k.Env)
		l.flags = append(l.flags, k.Flag)
	}
	return l
}

func (l *loader) add(faults Faults) { l.faults = append(l.faults, faults...) }

func (l *loader) fault(at Fault, what, hint string) { l.faults = append(l.faults, at.With(what, hint)) }

func (l *loader) sorted() Faults {
	l.faults.Sort()
	return l.faults
}

// put sets one key from an environment variable or a flag. If the setting is a list, the first value from that source
// replaces the whole list, and further values from the same source are appended.
func (l *loader) put(k setting.Key, v string, at Fault) {
	switch {
	case l.places[k.Name] == at:
	case k.Kind == URLs:
		l.cfg.Listeners = nil
		l.listeners = nil
		l.cfg.Source.EarlierImport = false
	case k.Kind == setting.Texts:
		k.Value(l.cfg.holder(k)).SetZero()
	}
	l.places[k.Name] = at
	if k.Kind == URLs {
		l.addListener(Listener{URL: v}, listenerSource{at: at})
	} else if what, hint := k.Set(l.cfg.holder(k), v); what != "" {
		l.fault(at, what, hint)
	}
}

func (l *loader) readEnv(env []string) {
	for _, e := range slices.Sorted(slices.Values(WithoutServices(env))) {
		name, v, _ := strings.Cut(e, "=")
		if v == "" || !strings.HasPrefix(name, envPrefix) || foreignEnv(name) {
			continue // some launchers unset a variable by making it empty
		}
		at := Fault{Where: name}
		switch i := slices.Index(l.env, name); {
		case i < 0:
			l.fault(at, "no such setting", fault.Suggest(name, l.env, "docs/reference/configuration.md lists the names"))
		case l.keys[i].Kind == URLs || l.keys[i].Kind == setting.Texts:
			for item := range strings.SplitSeq(v, ",") {
				l.put(l.keys[i], strings.TrimSpace(item), at)
			}
		default:
			l.put(l.keys[i], v, at)
		}
	}
}

// foreignEnv reports whether a MYELIN_ variable is known not to be a setting. Such a variable is either read by package
// cli or belongs to the program's launcher.
func foreignEnv(name string) bool {
	switch name {
	case "MYELIN_CONFIG", "MYELIN_CPUPROFILE", ContainerVariable, "MYELIN_PORT":
		return true
	}
	return strings.HasPrefix(name, "MYELIN_PORT_") || strings.HasPrefix(name, "MYELIN_SERVICE_")
}

func (l *loader) readFlags(flags []Flag) {
	for _, f := range flags {
		at := Fault{Where: "--" + f.Name}
		if i := slices.Index(l.flags, f.Name); i >= 0 {
			l.put(l.keys[i], f.Value, at)
		} else {
			l.fault(at, "no such setting", fault.Suggest(f.Name, l.flags, "docs/reference/configuration.md lists the flags"))
		}
	}
}

// checkListeners reports addresses that appear twice.
func (l *loader) checkListeners() {
	seen := map[string]Fault{}
	for i, from := range l.listeners {
		url := l.cfg.Listeners[i].URL
		address := endpoint(url)
		if first, twice := seen[address]; twice {
			hint := "first given by " + first.Place()
			if strings.HasPrefix(url, "ws") {
				hint += "; access.paths gives one listener several paths"
			}
			l.fault(from.at, fmt.Sprintf("listeners: %s appears twice", fault.Quote(url)), hint)
		} else if address != "" {
			seen[address] = from.at
		}
	}
}

// Changed returns the keys whose values differ between a and b, either globally or for a listener that is in both.
func Changed(a, b Config) (names []string) {
	pairs := [][2]*Config{{&a, &b}}
	for _, x := range a.Listeners {
		if i := slices.IndexFunc(b.Listeners, func(y Listener) bool { return y.URL == x.URL }); i >= 0 {
			pairs = append(pairs, [2]*Config{new(x.Settings(a)), new(b.Listeners[i].Settings(b))})
		}
	}
	setOrUnset := map[string]bool{
		"queue.max_messages":   a.Source.QueueLimitsSet.Messages != b.Source.QueueLimitsSet.Messages,
		"queue.max_bytes":      a.Source.QueueLimitsSet.Bytes != b.Source.QueueLimitsSet.Bytes,
		"queue.total_messages": a.Source.QueueLimitsSet.TotalMessages != b.Source.QueueLimitsSet.TotalMessages,
	}
	for _, k := range Keys(a.Source.Parts...) {
		differs := func(p [2]*Config) bool { return k.Format(k.In(p[0])) != k.Format(k.In(p[1])) }
		if setOrUnset[k.Name] || slices.ContainsFunc(pairs, differs) {
			names = append(names, k.Name)
		}
	}
	names = append(names, changedQuotas(a.Broker.Quotas, b.Broker.Quotas)...)
	for _, list := range a.Lists() {
		if !list.Equal(a, b) {
			names = append(names, list.Name)
		}
	}
	return names
}

// Settings returns c with the listener's own sections in place of the general ones.
func (n Listener) Settings(c Config) Config {
	if n.TLS != nil {
		c.TLS = *n.TLS
	}
	if n.Access != nil {
		c.Access = *n.Access
	}
	if n.Socket != nil {
		c.Socket = *n.Socket
	}
	if n.Quotas != nil {
		c.Quotas = *n.Quotas
	}
	if len(n.Authentication) > 0 {
		c.Authentication.Methods = n.Authentication
	}
	return c
}

// serviceVariable matches what Kubernetes sets in every pod for each service of its namespace.
var serviceVariable = regexp.MustCompile(
	`^\w+_(SERVICE_(HOST|PORT(_\w+)?)=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)`)

// WithoutServices returns env without the variables that Kubernetes sets for services. For a service with a name such
// as myelin-mqtt, these variables would be mistaken for settings.
func WithoutServices(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), serviceVariable.MatchString)
}

// Getenv returns a function that looks up a variable in env, which has the format of os.Environ.
func Getenv(env []string) func(string) string {
	return func(name string) (value string) {
		for _, e := range env {
			if v, ok := strings.CutPrefix(e, name+"="); ok {
				value = v
			}
		}
		return value
	}
}
