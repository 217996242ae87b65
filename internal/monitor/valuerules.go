package monitor

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
)

// RuleInterval is the default and the longest interval of a rule, which is a probe of the kind value. With the wait of
// a receiver's group, its alert is due within 30 s.
const RuleInterval = 10 * time.Second

// States of a rule.
const (
	RuleUnseen  = probe.NoValueSeen
	RuleOK      = "ok"
	RuleMatches = "matches"
	RuleFailing = "failing"
)

// RuleState describes a probe of the kind value.
type RuleState struct {
	Probe, Target, Subscribe string
	DeviceID                 string // empty unless the rule is for one device
	Severity                 string
	Condition                string // such as "Temperature is above -15 for 10 min"
	Health                   Health // regardless of the age of the last run
	Status                   string // one of the constants above
	Problem                  string // why the last run failed
	Checked                  int    // see rule.Rule.Checked
	Devices                  int    // that match
	Matches                  []probe.Match
}

// Rules returns the state of each rule, with all its matches, sorted by name.
func (m *Monitor) Rules() []RuleState { return m.RulesUpTo(math.MaxInt) }

// RulesUpTo is like Rules, but lists only the newest matches of each rule.
func (m *Monitor) RulesUpTo(matches int) (all []RuleState) {
	for _, j := range m.allJobs() {
		if j.IsRule() {
			all = append(all, m.ruleState(j, matches))
		}
	}
	slices.SortFunc(all, func(a, b RuleState) int { return cmp.Compare(a.Probe, b.Probe) })
	return all
}

// RuleTitle returns the rule.Rule.Title of a rule, or "" for any other name.
func (m *Monitor) RuleTitle(name string) string {
	m.mu.Lock()
	j := m.jobs[name]
	m.mu.Unlock()
	if j == nil || !j.IsRule() {
		return ""
	}
	return j.tracker.(*rule.Rule).Title()
}

// Standings returns the rule.Rule.Standings of a rule. isRule is false for any other name.
func (m *Monitor) Standings(name string, mayReadUsers bool) (x rule.Standings, isRule bool) {
	m.mu.Lock()
	j := m.jobs[name]
	m.mu.Unlock()
	if j == nil || !j.IsRule() {
		return x, false
	}
	return j.tracker.(*rule.Rule).Standings(mayReadUsers), true
}

func (m *Monitor) ruleState(j *job, matches int) RuleState {
	r := j.tracker.(*rule.Rule)
	f := r.Finding(matches)
	last, isHere := m.lastRun(j)
	if !isHere && last != nil && last.Finding != nil {
		f = last.Finding
	}
	s := RuleState{
		Probe: j.Name, Target: j.ready.Shown(), Subscribe: j.Subscribe, DeviceID: j.deviceID, Severity: j.ready.Severity,
		Condition: rule.Condition(j.Check), Devices: f.Devices, Matches: f.Matches, Checked: r.Checked(),
	}
	s.Health = HealthOf(last, f, "")
	s.Status = s.Health.ruleStatus()
	if last != nil && last.Class != probe.OK {
		s.Problem = last.Message
	}
	return s
}

// lastRun returns the last run of a probe, or nil. If the probe does not run here, that is the newest run of an agent.
func (m *Monitor) lastRun(j *job) (last *probe.Result, isHere bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !j.due.IsZero() {
		return j.here.Last, true
	}
	for of, p := range m.places {
		if of.Probe == j.Name && p.Last != nil && (last == nil || p.Last.Start.After(last.Start)) {
			last = p.Last
		}
	}
	return last, false
}

// dropDefaultTiming removes the times that a rule has only from the section defaults.
func (e *entry) dropDefaultTiming(usual *entry) {
	if e.Interval == usual.Interval {
		e.Interval = 0
	}
	if e.Cron == usual.Cron {
		e.Cron = ""
	}
	if e.Jitter == usual.Jitter {
		e.Jitter = 0
	}
	if e.Timeout == usual.Timeout {
		e.Timeout = 0
	}
}

// ruleTiming checks the schedule of a rule, and sets its default.
func (r *reader) ruleTiming(n *yaml.Node, e *entry) {
	if e.Cron != "" || e.Interval > RuleInterval {
		r.fault(n, "leave it out; `for` delays an alert", "%s: interval: the kind value runs at least every %v", e.Name, RuleInterval)
		e.Cron = ""
	}
	e.Interval = cmp.Or(e.Interval, RuleInterval)
	e.together = true
}

// addValueRule adds the alert rule for the probes of the kind value, if there are any. It notifies every receiver.
func (c *Config) addValueRule(p *alert.Plan) {
	var probes []string
	for _, e := range c.probes {
		if e.IsRule() {
			probes = append(probes, e.Name)
		}
	}
	if len(probes) > 0 {
		p.Rules = append(p.Rules, alert.ValueRule(freeRuleName(p, "value"), probes, slices.Sorted(maps.Keys(p.Notifiers))))
	}
}

// freeRuleName returns a name for a built-in alert rule that no other rule has.
func freeRuleName(p *alert.Plan, name string) string {
	for slices.Contains(p.RuleNames(), name) {
		name = "stored " + name
	}
	return name
}
