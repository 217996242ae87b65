package devices

import (
	"cmp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// DeviceRule is a stored rule on values that covers a device.
type DeviceRule struct {
	Probe    string   `json:"probe"`
	Text     string   `json:"text" doc:"The rule's condition, such as: Temperature is above -15 for 10 min."`
	Value    string   `json:"value,omitempty" doc:"The name of the device's value. Absent if all is set."`
	Above    *float64 `json:"above,omitempty"`
	Below    *float64 `json:"below,omitempty"`
	Is       string   `json:"is,omitempty"`
	For      int64    `json:"for,omitempty" doc:"In seconds."`
	Silent   int64    `json:"silent,omitempty" doc:"How long the value may go without an update, in seconds."`
	Severity string   `json:"severity" doc:"critical or warning."`
	All      string   `json:"all,omitempty" doc:"detectors or batteries, if the rule covers all of them."`
	Filter   string   `json:"filter,omitempty" doc:"The topic filter, unless the rule is only for this device."`
	State    string   `json:"state" doc:"ok, matches, unseen (no value received yet) or failing."`
	Public   string   `json:"public,omitempty" doc:"Title on the status page."`
	monitorpart.FleetParams
	Note string `json:"note,omitempty" doc:"For unseen and failing: a description of the reason."`
}

// sentence returns the rule as a line for a terminal.
func (x DeviceRule) sentence() string {
	return x.Text + " (" + cmp.Or(x.Note, x.State) + "; probe " + x.Probe + ")"
}

// storedRules returns the stored rules on this broker's values, sorted by name.
func (a *API) storedRules() []monitor.StoredProbe {
	if a.monitor == nil || a.monitor.Watchlist == nil {
		return nil
	}
	return slices.DeleteFunc(a.monitor.Watchlist.Probes.All(), func(p monitor.StoredProbe) bool {
		return p.Kind != probe.KindValue || p.Target != ""
	})
}

// rulesOf returns the stored rules that cover a device, its own rules first. That a rule selects the device tells of
// its roles and attributes, so others than administrators see such a rule only while it matches.
func (a *API) rulesOf(r *roster, e *entry, isAdmin bool) []DeviceRule {
	m := a.runningMonitor()
	stored := slices.DeleteFunc(a.storedRules(), func(p monitor.StoredProbe) bool {
		id := r.deviceOfRule(p)
		return id != "" && id != e.id()
	})
	if m == nil || len(stored) == 0 || e.isAtOtherBroker() {
		return nil
	}
	states := map[string]monitor.RuleState{}
	for _, x := range m.RulesUpTo(0) {
		states[x.Probe] = x
	}
	values := a.currentValues(r, e)
	var own, shared []DeviceRule
	for _, p := range stored {
		x := describeRule(p, states[p.Name], e)
		fleet := monitorpart.FleetParamsOf(p.FleetSettings)
		if fleet.Selection() != "" && x.State != "matches" && (!isAdmin || !p.Selects(a.ruleUserOf(e))) {
			continue
		}
		if isAdmin {
			x.FleetParams = fleet
		}
		i := slices.IndexFunc(values, func(v series.DeviceSeries) bool { return covers(p, v) })
		if x.All == "" {
			x.Value = cmp.Or(p.Title, reading.Quantity{Filter: p.Subscribe, Field: cmp.Or(p.Field...)}.Name())
		}
		if x.All == "" && i >= 0 && p.Each == "" {
			x.Value = values[i].Name
			x.Text = strings.Replace(x.Text, x.Value, values[i].Label, 1)
			state := rule.StateInWords(values[i].Filter, values[i].Field, p.Is)
			if entity := values[i].Entity(); entity != nil {
				state = cmp.Or(entity.Meaning(p.Is), p.Is)
			}
			x.Text = strings.Replace(x.Text, " is "+p.Is, " is "+state, 1)
		}
		switch {
		case p.Device != "":
			own = append(own, x)
		case i >= 0 || x.State == "matches" || e.isInNetworkOf(p):
			x.Filter = p.Subscribe
			shared = append(shared, x)
		}
	}
	return append(own, shared...)
}

// describeRule returns a rule with its state for the device e. state is zero if the rule does not run.
func describeRule(p monitor.StoredProbe, state monitor.RuleState, e *entry) DeviceRule {
	x := DeviceRule{
		Probe: p.Name, Text: p.Condition(), Above: p.Above, Below: p.Below, Is: p.Is, For: api.Seconds(p.For),
		Silent: api.Seconds(p.Silent), Severity: state.Severity, State: "ok", Public: p.Public,
	}
	for all, is := range gatewayRules {
		if isForAll(p, is) {
			x.All = all
			x.Is = ""
		}
	}
	switch {
	case slices.ContainsFunc(e.matches(), func(m DeviceMatch) bool { return m.Probe == p.Name }):
		x.State = "matches"
	case state.Health.State == monitor.Alerting && x.All != "" && e.gatewayBase() != "":
		x.State = "matches"
	case state.Probe == "":
		x.State = "failing"
		x.Note = "the rule is not running; `myelin ctl probe stored` shows why"
	case state.Health.Why == monitor.CannotCheck:
		x.State = "failing"
		x.Note = state.Problem
	case state.Health.State == monitor.Unknown:
		x.State = "unseen"
		x.Note = monitor.RuleUnseen
	}
	return x
}

// isForAll reports whether p judges every value by a condition such as rule.IsAlarm.
func isForAll(p monitor.StoredProbe, is string) bool {
	return p.Is == is && slices.Contains(p.Field, rule.AnyField)
}

// covers reports whether a rule judges a value.
func covers(p monitor.StoredProbe, v series.DeviceSeries) bool {
	switch {
	case !topic.Match(p.Subscribe, v.Topic) && p.Subscribe != v.Filter:
		return false
	case p.Each != "":
		return slices.ContainsFunc(p.Field, func(field string) bool { return isInElement(v.Path, field) })
	case isForAll(p, rule.IsAlarm):
		return v.Quantity().IsDetector()
	case isForAll(p, rule.IsLowBattery):
		return v.Quantity().IsBattery()
	case len(p.Field) == 0:
		return v.Path == ""
	}
	return slices.Contains(p.Field, v.Key) || rule.NamesField(p.Field, v.Field, v.Path)
}

// isInNetworkOf reports whether p is a rule for all detectors or batteries that covers a gateway's network, or a Zigbee
// detector that may not have sent a value yet.
func (e *entry) isInNetworkOf(p monitor.StoredProbe) bool {
	if e.declared() != nil {
		return p.Subscribe == rule.WholeHome && slices.Contains(p.Field, rule.AnyField) && e.offersRulesForAll()
	}
	if base := e.gatewayBase(); base != "" {
		return slices.Contains(p.Field, rule.AnyField) && topic.Match(p.Subscribe, base+"any/device")
	}
	return e.isDetector() && isForAll(p, rule.IsAlarm) && topic.Match(p.Subscribe, e.details.topic)
}

// offersRulesForAll reports whether the page of the device has the switches for all detectors and batteries.
func (e *entry) offersRulesForAll() bool {
	x := e.declared()
	return e.gatewayBase() != "" || (x != nil && (x.hasDetector || e.children() != nil))
}

// isDetector reports whether zigbee2mqtt says that the device detects smoke, gas, carbon monoxide or a leak.
func (e *entry) isDetector() bool { return e.definition() != nil && e.definition().HasDetector() }
