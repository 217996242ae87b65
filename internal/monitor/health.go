package monitor

import "github.com/myelin-mqtt/myelin/internal/monitor/probe"

// Health says whether a probe finds something wrong. HealthOf derives it, and every view only translates it.
type Health struct {
	State string // Alerting, Fine or Unknown
	Why   Doubt  // an alerting rule may have one too

	hasFailed bool // the last run
}

// The states of a Health.
const (
	Alerting = "alerting"
	Fine     = "fine"
	Unknown  = "unknown"
)

// Doubt is a reason why a probe may have missed something.
type Doubt string

// The doubts.
const (
	NotRun      Doubt = "not run"
	Blind       Doubt = "blind" // it has never had a value or a device to judge
	CannotCheck Doubt = "cannot check"
	Stale       Doubt = "stale"
	Paused      Doubt = "paused"
)

// HealthOf judges a probe by its last run, which may be nil. live is the present finding of a rule that runs here, or
// nil. idle is Stale or Paused if the last run is out of date.
func HealthOf(last *probe.Result, live *probe.Finding, idle Doubt) Health {
	if idle != "" {
		return Health{State: Unknown, Why: idle}
	}
	h := Health{State: Unknown, Why: NotRun}
	if last != nil {
		h.hasFailed = last.Class != probe.OK
		switch {
		case h.hasFailed && last.Kind != probe.KindValue:
			return Health{State: Alerting, hasFailed: true}
		case h.hasFailed:
			h.Why = CannotCheck
		case (live == nil && last.Blind) || (live != nil && !live.Seen && live.Devices == 0):
			h.Why = Blind
		default:
			h = Health{State: Fine}
		}
	}
	if (live != nil && live.Devices > 0) || (live == nil && last != nil && last.Values["devices_matching"] > 0) {
		h.State = Alerting
	}
	return h
}

// RunState translates the health into the state of the probe's runs: ok, failing, new, stale or paused.
func (h Health) RunState() string {
	switch {
	case h.hasFailed:
		return "failing"
	case h.State != Unknown:
		return "ok"
	case h.Why == Stale, h.Why == Paused:
		return string(h.Why)
	}
	return "new"
}

// ruleStatus translates the health into the RuleState.Status of a rule.
func (h Health) ruleStatus() string {
	switch {
	case h.State == Alerting:
		return RuleMatches
	case h.State == Fine:
		return RuleOK
	case h.Why == CannotCheck:
		return RuleFailing
	}
	return RuleUnseen
}
