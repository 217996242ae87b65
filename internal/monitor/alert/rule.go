package alert

import (
	"cmp"
	"encoding"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/slo"
)

// Rule defines when an alert fires and who is notified.
type Rule struct {
	// Name identifies the rule and its alerts.
	Name string `key:"name"`
	// Probes lists the names of probes to which the rule applies, with * as wildcard. If it is empty, the rule
	// applies to all probes. Labels lists labels that these probes must have.
	Probes []string          `key:"probes"`
	Labels map[string]string `key:"labels"`
	// When is the condition, an expression over Facts.
	When string `key:"when"`
	// For is how long the condition must be true before the alert fires.
	For time.Duration `key:"for"`
	// KeepFiringFor is how long the condition must be false before the alert ends.
	KeepFiringFor time.Duration `key:"keep_firing_for"`
	// Severity is warning or critical. The default is critical.
	Severity string `key:"severity"`
	// Remind is the interval for repeating the notification while the alert is firing; 0 means never.
	Remind time.Duration `key:"remind"`
	// To lists the names of the receivers.
	To []string `key:"to"`
	// Unless lists rules whose alerts suppress this alert. The alert is muted while a listed rule fires for the same
	// probe. A listed rule that does not apply to this probe mutes the alert while it fires for any probe.
	Unless []string `key:"unless"`
	// Summary is a sentence for the notification, and Runbook a link to further information.
	Summary string `key:"summary"`
	Runbook string `key:"runbook"`

	condition *expression.Condition
	objective *ProbeObjective // replaces the condition
	onValues  bool            // replaces the condition; see ValueRule
	slow      bool            // uses the history
	timed     bool            // depends on the time
	failures  bool            // counts failed runs
	runs      int             // how many of the last runs the condition looks at
}

// MaxRuns is the maximum number of previous runs that a condition can use.
const MaxRuns = 100

// Compile validates the rule and prepares it for use. The error is a fault.Faults, and each fault's Where names the
// invalid field of the rule.
func (r *Rule) Compile() error {
	var faults fault.Faults
	bad := func(field, hint, what string, args ...any) {
		faults = append(faults, fault.Fault{Where: field, What: fmt.Sprintf(what, args...), Hint: hint})
	}
	if r.Name == "" {
		bad("name", "", "the alert has no name")
	}
	r.Severity = cmp.Or(r.Severity, slo.Critical.String())
	if r.Severity != slo.Critical.String() && r.Severity != slo.Warning.String() {
		bad("severity", "use warning or critical", "unknown severity %.100q", r.Severity)
	}
	if r.For < 0 || r.Remind < 0 || r.KeepFiringFor < 0 {
		bad("for", "for example 5m", "the duration is negative")
	}
	if r.objective == nil {
		var err error
		if r.condition, err = expression.NewCondition(r.When, Facts{}, r.checkCall); err != nil {
			bad("when", "for example `failed(5) >= 3` or `percentile(95, \"delivery\", 10m) > 500ms`", "%s: %v", r.When, err)
		}
	}
	return faults.Err()
}

// checkCall validates a function call in the condition.
func (r *Rule) checkCall(c expression.Call) error {
	constant := func(i int, as encoding.TextUnmarshaler) error {
		if i < len(c.Arguments) {
			if s, ok := c.Arguments[i].(string); ok {
				return as.UnmarshalText([]byte(s))
			}
		}
		return nil
	}
	switch c.Function {
	case "failed", "failed_as", "failing_locations":
		r.failures = r.failures || c.Function != "failed_as"
		for _, a := range c.Arguments {
			n, ok := a.(int)
			if ok && (n < 1 || n > MaxRuns) {
				return fmt.Errorf("%s: the number of runs must be 1 to %d, not %d", c.Function, MaxRuns, n)
			}
			r.runs = max(r.runs, n)
		}
		return constant(0, new(probe.Class))
	case "last":
		return constant(0, new(probe.Phase))
	case "percentile":
		r.slow = true
		return constant(1, new(probe.Phase))
	case "mean":
		r.slow = true
		return constant(0, new(probe.Phase))
	case "runs", "errors", "availability":
		r.slow = true
	case "silence":
		r.timed = true
	}
	return nil
}

// CountsFailures reports whether the condition of a compiled rule counts failed runs, whatever their class.
func (r *Rule) CountsFailures() bool { return r.failures }

// NoticesFailure reports whether the condition looks at failed runs in any way.
func (r *Rule) NoticesFailure() bool {
	return namesFailure.MatchString(r.When) || namesAvailability.MatchString(r.When)
}

var namesAvailability = regexp.MustCompile(`\b(errors|availability)\(`)

// IsObjective reports whether ObjectiveRule has made the rule.
func (r *Rule) IsObjective() bool { return r.objective != nil }

// Matches reports whether the rule applies to a probe.
func (r *Rule) Matches(name string, labels map[string]string) bool {
	return selects(r.Probes, r.Labels, name, labels)
}

// selects reports whether a probe's name matches the patterns, and its labels include the required ones.
func selects(patterns []string, required map[string]string, name string, labels map[string]string) bool {
	for k, v := range required {
		if labels[k] != v {
			return false
		}
	}
	return LikeOne(patterns, name)
}

// Like reports whether a name matches a pattern, in which * stands for any text.
func Like(pattern, name string) bool {
	if !strings.Contains(pattern, "*") {
		return pattern == name
	}
	parts := strings.Split(pattern, "*")
	rest, ok := strings.CutPrefix(name, parts[0])
	for i := 1; ok && i < len(parts)-1; i++ {
		_, rest, ok = strings.Cut(rest, parts[i])
	}
	return ok && strings.HasSuffix(rest, parts[len(parts)-1])
}

// LikeOne reports whether name matches at least one of the patterns. An empty list matches every name.
func LikeOne(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool { return Like(p, name) })
}
