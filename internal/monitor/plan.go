package monitor

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/slo"
)

// Plan returns the configuration for an alert.Engine.
func (c *Config) Plan() alert.Plan { return c.plan }

// runsAt returns a function that reports whether the named probe runs at a location, which may be this monitor's
// location or an agent's.
func (c *Config) runsAt() func(name, location string) bool {
	byName := make(map[string]*entry, len(c.probes))
	for _, e := range c.probes {
		byName[e.Name] = e
	}
	return func(name, location string) bool {
		acceptedAgent := c.Agents != nil && (c.Locations == nil || slices.Contains(c.Locations, location))
		e := byName[name]
		return (location == c.Location || acceptedAgent) && e != nil && e.runsAt(location)
	}
}

// notifierConfig is the configuration of one receiver. Open validates the configuration and creates the notifier.
type notifierConfig interface {
	Open(secret.Place) (alert.Notifier, error)
}

// notifierKinds maps the YAML key of each kind of receiver to an empty configuration of that kind.
func notifierKinds() map[string]notifierConfig {
	return map[string]notifierConfig{
		"webhook":        &alert.Webhook{},
		"slack":          &alert.Slack{},
		"ntfy":           &alert.Ntfy{},
		"telegram":       &alert.Telegram{},
		"home_assistant": &alert.HomeAssistant{},
		"pagerduty":      &alert.PagerDuty{},
		"alertmanager":   &alert.Alertmanager{},
		"email":          &alert.Email{},
		"mqtt":           &alert.MQTT{},
		"command":        &alert.Command{},
	}
}

// objective is a service level objective as written in the configuration file.
type objective struct {
	Name   string   `key:"name"`
	Probes []string `key:"probes"`
	// Goal is the required percentage of good runs in Window. The default window is 30 days.
	Goal   float64 `key:"goal"`
	Window Days    `key:"window"`
	// Within, if set, is the maximum duration of Phase in a good run. The default phase is the whole run. Without
	// Within, each successful run is good.
	Within time.Duration `key:"within"`
	Phase  *probe.Phase  `key:"phase"`
	// LeastFailures is the minimum number of failures for an alert; 0 means 3.
	LeastFailures uint64   `key:"least_failures"`
	To            []string `key:"to"`
}

// planOfProbes returns a plan without rules and receivers.
func (c *Config) planOfProbes() alert.Plan {
	p := alert.Plan{
		Notifiers: map[string]alert.Route{},
		Probes:    map[string]map[string]string{},
		About:     map[string]string{},
		Stale:     map[string]time.Duration{},
		MinRemind: map[string]time.Duration{},
		Devices:   map[string]string{},
		RunsAt:    c.runsAt(),
	}
	if c.host != nil {
		p.Page = c.host.Broker.Page
	}
	gaps := map[string]time.Duration{} // by cron expression: many probes may share one
	for _, e := range c.probes {
		p.Probes[e.Name] = e.Labels
		p.About[e.Name] = e.Description
		p.Devices[e.Name] = e.deviceID
		p.MinRemind[e.Name] = e.minRemind
		gap, known := gaps[e.Cron]
		if e.Cron == "" || !known {
			gap = e.schedule.longestGap(time.Now())
			gaps[e.Cron] = gap
		}
		if gap > 0 {
			p.Stale[e.Name] = gap + max(e.Timeout, 30*time.Second)
		}
	}
	return p
}

// addDefaultRule adds a rule that fires when two of three runs fail, for the probes whose failure no other rule would
// report. An alert named down replaces it for the probes of the file, of which c has the first inFile.
func (c *Config) addDefaultRule(p *alert.Plan, inFile int) {
	c.defaultRule = &alert.Rule{Name: freeRuleName(p, "down"), When: "failed(3) >= 2", KeepFiringFor: time.Minute}
	r := c.defaultRule
	r.To = slices.Sorted(maps.Keys(p.Notifiers))
	isReplaced := slices.ContainsFunc(p.Rules, func(x *alert.Rule) bool { return x.Name == "down" && !x.IsObjective() })
	for i, e := range c.probes {
		isWritten := i < inFile && !e.ofListener
		reports := func(x *alert.Rule) bool {
			return (x.CountsFailures() || (isWritten && x.NoticesFailure())) && x.Matches(e.Name, e.Labels)
		}
		if (len(r.To) > 0 || i >= inFile) && !(isWritten && isReplaced) && !slices.ContainsFunc(p.Rules, reports) {
			r.Probes = append(r.Probes, e.Name)
		}
	}
	if len(r.Probes) == 0 && (len(r.To) == 0 || slices.ContainsFunc(p.Rules, isExplicit)) {
		return
	}
	if len(r.Probes) == len(c.probes) {
		r.Probes = nil
	}
	_ = r.Compile() // its condition is constant
	p.Rules = append(p.Rules, r)
}

// isExplicit reports whether a rule is from the section alerts.
func isExplicit(r *alert.Rule) bool { return !r.IsObjective() && !r.OnValues() }

// alerts parses the alert rules, objectives and silences.
func (r *reader) alerts(s *sections) {
	p := r.c.planOfProbes()
	for i := 0; i < len(s.Notify) && !r.faults.Enough(); i++ {
		var x struct {
			Name string `key:"name"`
		}
		_ = yamlfile.Fill(r.name, &s.Notify[i], &x) // notifier reports errors
		r.notifiers = append(r.notifiers, x.Name)
		r.notifier(&s.Notify[i], s.Grouping, p.Notifiers)
	}
	for i := 0; i < len(s.Alerts) && !r.faults.Enough(); i++ {
		x := &alert.Rule{}
		r.fill(&s.Alerts[i], x)
		r.rule(&s.Alerts[i], x, &p)
	}
	for i := 0; i < len(s.Objectives) && !r.faults.Enough(); i++ {
		x := objective{Window: Days(30 * 24 * time.Hour)}
		r.fill(&s.Objectives[i], &x)
		o := alert.ProbeObjective{
			Objective: slo.Objective{Goal: x.Goal, Window: time.Duration(x.Window), LeastFailures: x.LeastFailures},
			Phase:     probe.Total,
			Within:    x.Within,
		}
		if x.Phase != nil {
			o.Phase = *x.Phase
			if x.Within == 0 {
				r.fault(&s.Objectives[i], "for example `within: 300ms`", "%s: phase: the maximum duration `within` is missing", x.Name)
			}
		}
		if err := o.Check(); err != nil {
			r.fault(&s.Objectives[i], "for example `goal: 99.9` and `window: 30d`", "%s: %v", x.Name, err)
		}
		r.rule(&s.Objectives[i], alert.ObjectiveRule(x.Name, o, x.Probes, x.To), &p)
	}
	if r.faults.Enough() {
		return // the rules are incomplete
	}
	r.c.addDefaultRule(&p, len(r.c.probes))
	r.c.addValueRule(&p)
	r.checkUnless(s.Alerts, &p)
	for i := 0; i < len(s.Silences) && !r.faults.Enough(); i++ {
		var x alert.Silence
		if !r.fill(&s.Silences[i], &x) {
			continue
		}
		if err := x.Check(&p); err != nil {
			r.fault(&s.Silences[i], "for example {probes: [heater], until: 2026-12-20T08:00:00Z}", "silences: %v", err)
		}
		p.Silences = append(p.Silences, x)
	}
	r.c.plan = p
}

// checkUnless checks that rules named in Unless exist.
func (r *reader) checkUnless(ns []yaml.Node, p *alert.Plan) {
	rules := p.Rules
	names := p.RuleNames()
	for i := range ns { // these are the first rules
		for _, cause := range rules[i].Unless {
			if !slices.Contains(names, cause) || cause == rules[i].Name {
				r.fault(&ns[i], fault.Suggest(cause, names, ""), "%s: unless: there is no other alert %.100q", rules[i].Name, cause)
			}
		}
	}
}

// rule adds a rule to the plan.
func (r *reader) rule(n *yaml.Node, x *alert.Rule, p *alert.Plan) {
	r.faultsAt(n, x.Compile())
	if slices.ContainsFunc(p.Rules, func(y *alert.Rule) bool { return x.Name == y.Name }) {
		r.fault(n, "", "two alerts have the name %.100q", x.Name)
	}
	for _, to := range x.To {
		if !slices.Contains(r.notifiers, to) {
			r.fault(n, fault.Suggest(to, r.notifiers, "receivers are defined in the `notify` section"),
				"%s: to: there is no receiver %.100q", x.Name, to)
		}
	}
	if len(x.To) == 0 {
		x.To = slices.Sorted(maps.Keys(p.Notifiers))
		r.c.toAll[x.Name] = true
	}
	for _, pattern := range x.Probes {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(r.lines)), func(n string) bool { return alert.Like(pattern, n) }) {
			r.fault(n, "", "%s: probes: there is no probe named %.100q", x.Name, pattern)
		}
	}
	p.Rules = append(p.Rules, x)
}

// notifier parses a receiver: its name, one key for its kind, and optional settings for grouping.
func (r *reader) notifier(n *yaml.Node, usual alert.Grouping, to map[string]alert.Route) {
	kinds := notifierKinds()
	names := slices.Sorted(maps.Keys(kinds))
	if n.Kind != yaml.MappingNode {
		r.fault(n, "add `- name: ops`, followed by, for example, `  slack: {url: {env: SLACK_URL}}`", "notify: expected keys with values")
		return
	}
	x := struct {
		Name string `key:"name"`
		alert.Grouping
	}{Grouping: usual}
	rest := yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	var made alert.Notifier
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		val := n.Content[i+1]
		if key.Value == "name" || strings.HasPrefix(key.Value, "group_") {
			rest.Content = append(rest.Content, key, val)
			continue
		}
		kind := kinds[key.Value]
		if kind == nil || made != nil {
			r.fault(key, "a receiver has a name and one of "+strings.Join(names, ", "), "notify: unexpected key %.100q", key.Value)
			return
		}
		if !r.fill(val, kind) {
			return
		}
		var err error
		if made, err = kind.Open(r.place()); err != nil {
			r.fault(key, "", "%s: %v", key.Value, err)
			return
		}
	}
	r.fill(&rest, &x)
	r.grouping(n, x.Grouping)
	_, twice := to[x.Name]
	switch {
	case x.Name == "":
		r.fault(n, "add `name: ...` so that alerts can refer to it with `to`", "notify: a receiver has no name")
	case made == nil:
		r.fault(n, "add one of "+strings.Join(names, ", "), "notify: the kind of the receiver %.100q is missing", x.Name)
	case twice:
		r.fault(n, "", "notify: two receivers have the name %.100q", x.Name)
	default:
		to[x.Name] = alert.Route{Way: made, Grouping: x.Grouping}
	}
}

// grouping checks that the labels for grouping exist.
func (r *reader) grouping(n *yaml.Node, g alert.Grouping) {
	if g.Wait < 0 || g.Interval < 0 {
		r.fault(n, "for example 30s", "notify: group_wait and group_interval must not be negative")
	}
	there := map[string]bool{alert.LabelAlert: true, alert.LabelProbe: true}
	for _, e := range r.c.probes {
		for k := range e.Labels {
			there[k] = true
		}
	}
	for _, name := range g.By {
		if !there[name] {
			r.fault(n, "the labels are "+strings.Join(slices.Sorted(maps.Keys(there)), ", "),
				"notify: group_by: no probe has the label %.100q", name)
		}
	}
}

// place returns where to find secrets and files.
func (r *reader) place() secret.Place {
	return secret.Place{Getenv: r.o.Getenv, Folder: filepath.Dir(r.name)}
}
