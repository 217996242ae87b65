package devices

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/rules"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// gatewayRules maps the values of the parameter all to the condition of their rule.
var gatewayRules = map[string]string{"detectors": rule.IsAlarm, "batteries": rule.IsLowBattery}

// ruleFor returns the rule that a request to watch-device describes. r and e are nil for the whole home.
func (a *API) ruleFor(ctx context.Context, s *api.Server, r *roster, e *entry, in *watchIn) (p monitorpart.ProbeParams, err error) {
	p = monitorpart.ProbeParams{
		Kind: probe.KindValue, Above: in.Above, Below: in.Below, Is: in.Is, For: in.For, Silent: in.Silent, Severity: in.Severity,
		Interval: in.Interval, FleetParams: in.FleetParams,
	}
	if in.All != "" {
		err = coverNetwork(&p, e, in)
	} else {
		err = a.coverValue(ctx, s, &p, r.subject(e), in)
	}
	if err != nil {
		return p, err
	}
	p.Name = cmp.Or(in.Rule, rules.Name(p, a.rulesBeside(p)))
	old := a.storedProbes()[p.Name]
	if in.Rule != "" {
		if old.Kind != probe.KindValue || old.Target != "" {
			return p, api.NotFound("rule: this broker has no stored rule "+fault.Quote(in.Rule), "`myelin ctl probe stored` lists them")
		}
		p.Severity = cmp.Or(p.Severity, old.Severity)
		rules.KeepOtherLimit(&p, old)
	}
	p.Username = old.Username
	p.Password = api.SecretParam(old.Password)
	p.Public = old.Public
	if old.Interval > 0 {
		p.Interval = cmp.Or(p.Interval, old.Interval.String())
	}
	return p, nil
}

// rulesBeside returns the stored probes. If p is about a declared value, a device's rule on the undeclared value behind
// that gets the field of p, so that p replaces it.
func (a *API) rulesBeside(p monitorpart.ProbeParams) map[string]monitor.StoredProbe {
	stored := maps.Clone(a.storedProbes())
	for _, v := range a.values.Declared(func(field string) bool { return slices.Contains(p.Field, field) }) {
		for name, x := range stored {
			if x.Kind == probe.KindValue && x.Target == "" && x.Device != "" && covers(x, series.New(v)) {
				x.Field = p.Field
				stored[name] = x
			}
		}
	}
	return stored
}

// coverNetwork makes p a rule for all detectors or batteries behind a gateway, or of the whole home if e is nil.
func coverNetwork(p *monitorpart.ProbeParams, e *entry, in *watchIn) error {
	switch {
	case e == nil:
		p.Name = cmp.Or(in.Filter, "home") + ": " + in.All
		p.Subscribe = cmp.Or(in.Filter, rule.WholeHome)
	case e.gatewayBase() == "":
		return api.BadRequest("all: "+fault.Quote(e.name)+" is not a zigbee2mqtt gateway", "omit the device to cover the whole home")
	default:
		p.Name = e.name + ": " + in.All
		p.Subscribe = cmp.Or(in.Filter, e.gatewayBase()+"#")
	}
	p.Field = []string{rule.AnyField}
	p.Is = gatewayRules[in.All]
	if p.Is == rule.IsLowBattery {
		p.Severity = cmp.Or(p.Severity, "warning")
	}
	return nil
}

// gatewayBase returns the base topic of a zigbee2mqtt gateway, or "" for another device. A user of that kind has the
// default base topic until it publishes a list of devices.
func (e *entry) gatewayBase() string {
	switch {
	case e.asGateway().isZigbee():
		return e.asGateway().zigbeeBase
	case e.source == fromUser && e.user.Kind == "zigbee2mqtt":
		return zigbee.DefaultBase
	}
	return ""
}

// coverValue makes p a rule for one value of a device, or for that value of all devices on a filter.
func (a *API) coverValue(ctx context.Context, s *api.Server, p *monitorpart.ProbeParams, e *subject, in *watchIn) error {
	if in.Silent != "" && e.source == fromZigbee {
		return api.BadRequest("silent: zigbee2mqtt repeats old values in each message, so a value never looks stale",
			"omit value to watch the whole device")
	}
	t, err := a.timeline(ctx, s, &timelineIn{deviceIn: deviceIn{e.id()}, Period: day, All: true})
	if err != nil {
		return err
	}
	if in.Each != "" {
		return a.coverElements(p, e, in)
	}
	if in.Filter == "" && in.Selection() != "" {
		if in.Filter, err = a.filterForFleet(t.Values, e, in); err != nil {
			return err
		}
	}
	v, err := a.valueForRule(t.Values, e, in)
	if err != nil {
		return err
	}
	if err := v.CheckCondition(p); err != nil {
		return err
	}
	if v.Entity() != nil && in.Value == v.Path { // a script gets the same name as before the value was declared
		v.Name = reading.Quantity{Filter: v.Filter, Field: v.Path}.Name()
	}
	p.Name = fmt.Sprintf("%s: %s %s", cmp.Or(in.Filter, e.name), v.Name, rules.Condition(p))
	p.Subscribe = cmp.Or(in.Filter, v.Filter)
	if field := v.Quantity().Field; field != "" {
		p.Field = []string{field}
	}
	if in.Filter == "" {
		p.Device = e.id()
		return v.AdaptRule(p)
	}
	if !topic.Match(in.Filter, v.Topic) {
		return api.BadRequest("filter: does not match "+fault.Quote(v.Topic)+", where the device publishes the value",
			"replace the device name with + in "+fault.Quote(v.Filter))
	}
	return nil
}

// valueForRule returns the value that a request names. A declared value belongs to one device, so a rule for many
// devices takes the undeclared value behind it. That value can also be asked for by its own name.
func (a *API) valueForRule(shown []series.DeviceSeries, x *subject, in *watchIn) (series.DeviceSeries, error) {
	undeclared := func(of current.Selection) []series.DeviceSeries {
		return series.Of(slices.DeleteFunc(a.values.Find(of)[0].Values, func(v current.Value) bool { return reading.IsDeclared(v.Field) }))
	}
	v, err := series.Find(shown, x.name, in.Value)
	if err != nil {
		if other, missing := series.Find(x.profile().Ranked(undeclared(x.selection())), x.name, in.Value); missing == nil {
			return other, nil
		}
		// The undeclared values of a device behind a gateway belong to the gateway.
		if same := slices.DeleteFunc(slices.Clone(shown), func(s series.DeviceSeries) bool { return s.Field != in.Value }); len(same) == 1 {
			v = same[0]
			err = nil
		}
	}
	if v.Entity() == nil || in.Filter == "" {
		return v, err
	}
	for _, other := range undeclared(current.Selection{Topic: v.Topic}) {
		if other.Path == v.Path && strings.EqualFold(other.Value, v.Value) {
			return other, nil
		}
	}
	return v, api.BadRequest("filter: the discovery message converts "+fault.Quote(v.Name)+", so a rule covers only this device",
		"omit filter")
}
