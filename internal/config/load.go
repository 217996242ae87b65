package config

import (
	"fmt"
	"github.com/myelin-mqtt/myelin/internal/fault"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

const envPrefix = "MYELIN_"

// Flag is one flag of the command line, as it was written.
type Flag struct {
	Name  string // without dashes
	Value string
}

// Load reads the defaults, the file, the environment and the flags. Each overrides the ones before it. file may be "".
// env has the form of os.Environ; empty values are ignored. The Config is valid only if there are no Faults.
func Load(file string, env []string, flags []Flag) (Config, Faults) {
	l := newLoader()
	if file != "" {
		l.readFile(file)
	}
	l.readEnv(env)
	l.readFlags(flags)
	l.resolvePath(file, "authorization.policy", &l.cfg.Authorization.Policy)
	l.resolvePath(file, "data", &l.cfg.Data)
	l.resolvePath(file, "acme.cache", &l.cfg.ACME.Cache)
	l.resolvePath(file, "authentication.password_file", &l.cfg.Authentication.PasswordFile)
	l.checkListeners()
	l.checkCluster()
	l.mergeListeners()
	l.mergeQuotas()
	l.mergeTLS()
	return l.cfg, l.sorted()
}

// loader holds what Load has read so far.
type loader struct {
	cfg    Config
	keys   []Key
	set    map[string]source     // the source that last set each key
	places map[string]origin     // and where
	origin []origin              // of each listener
	own    []map[string]*section // each listener's own sections, by name
	users  []userSection         // quotas of users
	faults []placed
}

func newLoader() *loader {
	return &loader{cfg: Default(), keys: Keys(), set: map[string]source{}, places: map[string]origin{}}
}

// section holds the keys that a listener or user overrides.
type section struct {
	cfg    Config
	keys   []Key
	places map[string]origin // of the keys
	at     origin
}

// origin is the place of a setting.
type origin struct {
	where  string
	source source
	line   int
}

func (l *loader) fault(o origin, what, hint string) {
	l.faults = append(l.faults, placed{Fault{Where: o.where, Line: o.line, What: what, Hint: hint}, o.source})
}

// put sets one key. The first value from a source replaces a list; further values are appended.
func (l *loader) put(k Key, v string, o origin) {
	switch {
	case k.Kind == URLs:
		l.begin(k, o.source)
	case k.Kind == Texts && l.set[k.Name] != o.source:
		k.clear(&l.cfg)
	}
	if what, hint := k.set(&l.cfg, v); what != "" {
		l.fault(o, what, hint)
		return
	}
	l.set[k.Name], l.places[k.Name] = o.source, o
	if k.Kind == URLs {
		l.origin, l.own = append(l.origin, o), append(l.own, nil)
	}
}

// resolvePath makes a path relative to the file's folder, unless it comes from the environment or a flag.
func (l *loader) resolvePath(file, key string, path *string) {
	if file != "" && *path != "" && l.set[key] <= fromFile && !filepath.IsAbs(*path) {
		*path = filepath.Join(filepath.Dir(file), *path)
	}
}

// begin empties the list of listeners unless the same source has begun it.
func (l *loader) begin(k Key, s source) {
	if l.set[k.Name] != s {
		l.cfg.Listeners, l.origin, l.own = nil, nil, nil
		l.set[k.Name] = s
	}
}

// byName finds a key by one of its three names.
func (l *loader) byName(name string, of func(Key) string) (Key, bool) {
	i := slices.IndexFunc(l.keys, func(k Key) bool { return of(k) == name })
	if i < 0 {
		return Key{}, false
	}
	return l.keys[i], true
}

func (l *loader) names(of func(Key) string) []string {
	var ns []string
	for _, k := range l.keys {
		ns = append(ns, of(k))
	}
	return ns
}

func (l *loader) readEnv(env []string) {
	env = slices.Clone(env)
	slices.Sort(env)
	of := func(k Key) string { return k.Env }
	for _, e := range env {
		name, v, _ := strings.Cut(e, "=")
		if v == "" || !strings.HasPrefix(name, envPrefix) || foreignEnv(name) {
			continue // some launchers unset a variable by making it empty
		}
		o := origin{where: name, source: fromEnv}
		k, ok := l.byName(name, of)
		switch {
		case !ok:
			l.fault(o, "no such setting", fault.Suggest(name, l.names(of), "`myelin serve --help` lists the names"))
		case k.Kind == URLs || k.Kind == Texts:
			for _, u := range strings.Split(v, ",") {
				l.put(k, strings.TrimSpace(u), o)
			}
		default:
			l.put(k, v, o)
		}
	}
}

// foreignEnv reports whether a variable is not a setting. Package cli reads some itself, and Kubernetes sets others if
// there is a service called myelin.
func foreignEnv(name string) bool {
	switch name {
	case "MYELIN_CONFIG", "MYELIN_CPUPROFILE", "MYELIN_PORT":
		return true
	}
	return strings.HasPrefix(name, "MYELIN_PORT_") || strings.HasPrefix(name, "MYELIN_SERVICE_")
}

func (l *loader) readFlags(flags []Flag) {
	of := func(k Key) string { return k.Flag }
	for _, f := range flags {
		o := origin{where: "--" + f.Name, source: fromFlag}
		k, ok := l.byName(f.Name, of)
		if !ok {
			l.fault(o, "no such setting", fault.Suggest(f.Name, l.names(of), "`myelin serve --help` lists the flags"))
			continue
		}
		l.put(k, f.Value, o)
	}
}

// checkListeners reports addresses that appear twice.
func (l *loader) checkListeners() {
	seen := map[string]origin{}
	for i, n := range l.cfg.Listeners {
		if i >= len(l.origin) {
			break // the defaults, or a list with faults of its own
		}
		o := l.origin[i]
		at := endpoint(n.URL)
		if at == "" {
			continue // port 0 selects a free port
		}
		if first, twice := seen[at]; twice {
			hint := "first given by " + Fault{Where: first.where, Line: first.line}.Place()
			if strings.HasPrefix(n.URL, "ws") {
				hint += "; access.paths gives one listener several paths"
			}
			l.fault(o, fmt.Sprintf("listeners: %s appears twice", fault.Quote(n.URL)), hint)
			continue
		}
		seen[at] = o
	}
}

// Changed names the keys that differ between two configurations, for all listeners or for one.
func Changed(a, b Config) []string {
	var names []string
	for _, k := range Keys() {
		same := reflect.DeepEqual(k.field(&a), k.field(&b))
		if k.Kind == URLs {
			same = slices.EqualFunc(a.Listeners, b.Listeners, func(a, b Listener) bool { return a.URL == b.URL })
		}
		if k.Name == "authentication.methods" { // listeners may have their own
			same = same && reflect.DeepEqual(ownMethods(a), ownMethods(b))
		}
		if section, _, _ := strings.Cut(k.Name, "."); slices.Contains(ownSections(), section) {
			same = same && sameOwn(k, a, b)
		}
		if !same {
			names = append(names, k.Name)
		}
	}
	return names
}

// sameOwn reports whether k has the same value for each listener that is in both configurations.
func sameOwn(k Key, a, b Config) bool {
	for _, x := range a.Listeners {
		i := slices.IndexFunc(b.Listeners, func(y Listener) bool { return y.URL == x.URL })
		if i < 0 {
			continue
		}
		of, then := x.Settings(a), b.Listeners[i].Settings(b)
		if !reflect.DeepEqual(k.field(&of), k.field(&then)) {
			return false
		}
	}
	return true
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
	return c
}

// ownMethods returns the listeners' own authentication methods, by URL.
func ownMethods(c Config) map[string][]string {
	own := map[string][]string{}
	for _, l := range c.Listeners {
		if len(l.Authentication) > 0 {
			own[l.URL] = l.Authentication
		}
	}
	return own
}

// Getenv finds variables in an environment as os.Environ returns it.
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
