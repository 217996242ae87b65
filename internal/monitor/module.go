package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Module is a probe that runs on request instead of on a schedule. The requester, such as Prometheus, names the target
// for each run.
type Module struct {
	probe.Check
	// Targets lists the allowed targets. Target, if set, is allowed too and is the default. Without a list, every
	// network address is allowed; therefore a module with credentials must have one.
	Targets []string `key:"targets"`
}

// credentials returns the name of the first confidential setting that the module uses, such as "password", or "" if
// there is none. Such settings must not be sent to arbitrary targets.
func (m *Module) credentials() string {
	switch {
	case m.Username+m.UsernameFile+m.UsernameEnv != "":
		return "username"
	case m.PasswordFile+m.PasswordEnv != "":
		return "password"
	case m.Cert+m.Key+m.PKCS12 != "":
		return "a client certificate"
	case len(m.UserProperties) > 0:
		return "user_properties"
	case m.Keys != "":
		return "keys"
	}
	return ""
}

// module parses a module.
func (r *reader) module(n *yaml.Node) {
	m := &Module{}
	if !r.fill(n, m) {
		return
	}
	if m.Target != "" {
		m.Targets = append([]string{m.Target}, m.Targets...)
	}
	if what := m.credentials(); what != "" && len(m.Targets) == 0 {
		r.fault(n, "for example `targets: [mqtts://broker.example]`", "the module %.100q has %s and must list its targets", m.Name, what)
	}
	switch _, twice := r.c.modules[m.Name]; {
	case m.Name == "":
		r.fault(n, "add `name: ...`, which is used in /probe?module=...", "a module has no name")
	case twice:
		r.fault(n, "", "two modules have the name %.100q", m.Name)
	case m.IsRule():
		r.fault(n, "list it under `probes`", "the module %.100q cannot have the kind value, which listens between its runs", m.Name)
	case m.Kind == "silence" && m.Listen <= 0:
		r.fault(n, "for example `listen: 10s`", "the module %.100q needs `listen`, how long each run listens for devices", m.Name)
	}
	targets := m.Targets
	if len(targets) == 0 {
		targets = []string{exampleTarget(m.Kind)}
	}
	for _, t := range targets {
		if _, err := m.compile(r.c.probeOptions, t, 0); err != nil {
			r.faultsAt(n, err)
			break // other targets usually have the same errors
		}
	}
	r.c.modules[m.Name] = m
}

// exampleTarget returns a valid example target for a kind.
func exampleTarget(kind string) string {
	switch kind {
	case "http":
		return "https://localhost"
	case "tls":
		return "mqtts://localhost"
	}
	return "mqtt://localhost"
}

// compile creates the module's probe for a target. limit caps the probe's timeout; 0 means no cap.
func (m *Module) compile(o probe.Options, target string, limit time.Duration) (*probe.Probe, error) {
	c := m.Check
	c.Target = target
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	if limit > 0 {
		c.Timeout = min(c.Timeout, limit)
	}
	return Compile(c, o)
}

// ErrNoModule is returned for an unknown module.
var ErrNoModule = errors.New("there is no such module")

// ErrTarget is returned for a target that the module does not allow.
var ErrTarget = errors.New("the module does not allow this target")

// choose validates a requested target and returns the target to probe. If the module lists Targets, the request must
// match one of them, and an empty request selects the first. Otherwise any valid URL except a Unix socket is allowed.
func (m *Module) choose(asked string) (string, error) {
	if len(m.Targets) > 0 {
		if asked == "" {
			return m.Targets[0], nil
		}
		i := slices.IndexFunc(m.Targets, func(t string) bool { return normalizeTarget(t) == normalizeTarget(asked) })
		if i < 0 {
			return "", fmt.Errorf("%w: it is not in `targets`", ErrTarget)
		}
		return m.Targets[i], nil
	}
	if t := normalizeTarget(asked); t == "" || strings.HasPrefix(t, "unix:") {
		return "", fmt.Errorf("%w: use a URL such as %s", ErrTarget, exampleTarget(m.Kind))
	}
	return asked, nil
}

// normalizeTarget normalizes a target for comparisons, without user name, password and query. It returns "" if the
// target is invalid.
func normalizeTarget(target string) string {
	web := strings.HasPrefix(target, "http")
	if web {
		target = "ws" + strings.TrimPrefix(target, "http")
	}
	t, err := dial.Parse(target)
	if err != nil {
		return ""
	}
	t.Host = strings.ToLower(t.Host)
	t.Path, _, _ = strings.Cut(t.Path, "?") // may contain a secret
	if web {
		return "http+" + t.String()
	}
	return t.String()
}

// Try runs the named module once and returns the result, without storing it. The result includes the packets, with
// secrets hidden.
//
// Instead of a module's name, Try also accepts a probe kind that needs no further settings. An empty target selects the
// module's default target. A nonzero limit caps the duration of the run.
func (m *Monitor) Try(ctx context.Context, module, target string, limit time.Duration) (probe.Result, error) {
	c := m.config()
	x := c.modules[module]
	if x == nil && slices.Contains(probe.Kinds(), module) && !probe.NeedsSettings(module) {
		x = &Module{Check: probe.Check{Name: module, Kind: module}}
	}
	if x == nil {
		return probe.Result{}, ErrNoModule
	}
	target, err := x.choose(target)
	if err != nil {
		return probe.Result{}, err
	}
	p, err := x.compile(c.probeOptions, target, limit)
	if err != nil {
		return probe.Result{}, err
	}
	defer p.Close()
	r := p.Run(ctx, probe.Occasion{Run: 1, Location: c.Location, Packets: true})
	for i := range r.Packets {
		for _, v := range x.UserProperties {
			r.Packets[i].Text = strings.ReplaceAll(r.Packets[i].Text, "="+strconv.Quote(v), `="..."`)
		}
	}
	return r, nil
}
