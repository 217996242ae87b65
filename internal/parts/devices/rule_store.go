package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// gatewayRules maps the values of the parameter all to the condition of their rule.
var gatewayRules = map[string]string{"detectors": probe.IsAlarm, "batteries": probe.IsLowBattery}

// ruleFor returns the rule that a request to watch-device describes.
func (a *API) ruleFor(ctx context.Context, s *api.Server, e *entry, in *watchIn) (p monitorpart.ProbeParams, err error) {
	p = monitorpart.ProbeParams{
		Kind: probe.KindValue, Above: in.Above, Below: in.Below, Is: in.Is, For: in.For, Silent: in.Silent, Severity: in.Severity,
		Interval: in.Interval,
	}
	if in.All != "" {
		err = coverNetwork(&p, e, in)
	} else {
		err = a.coverValue(ctx, s, &p, e, in)
	}
	if err != nil {
		return p, err
	}
	p.Name = ruleName(p, a.storedProbes())
	return p, nil
}

// coverNetwork makes p a rule for all detectors or batteries behind a gateway.
func coverNetwork(p *monitorpart.ProbeParams, e *entry, in *watchIn) error {
	base := e.gatewayBase()
	if base == "" {
		return api.BadRequest("all: "+fault.Quote(e.name)+" is no zigbee2mqtt gateway", "name the gateway, or give value")
	}
	p.Name = e.name + ": " + in.All
	p.Subscribe = cmp.Or(in.Filter, base+"#")
	p.Field = []string{probe.AnyField}
	p.Is = gatewayRules[in.All]
	if p.Is == probe.IsLowBattery {
		p.Severity = cmp.Or(p.Severity, "warning")
	}
	return nil
}

// gatewayBase returns the base topic of a zigbee2mqtt gateway, or "" for another device. A user of that kind has the
// default base topic until it publishes a list of devices.
func (e *entry) gatewayBase() string {
	switch {
	case e.rare != nil && e.rare.gateway != "":
		return e.rare.gateway
	case e.source == fromUser && e.user.Kind == "zigbee2mqtt":
		return zigbeeBase
	}
	return ""
}

// coverValue makes p a rule for one value of a device, or for that value of all devices on a filter.
func (a *API) coverValue(ctx context.Context, s *api.Server, p *monitorpart.ProbeParams, e *entry, in *watchIn) error {
	if in.Silent != "" && e.source == fromZigbee {
		return api.BadRequest("silent: zigbee2mqtt repeats old values in each message, so a value never looks old",
			"leave out value, to watch the whole device")
	}
	t, err := a.timeline(ctx, s, &timelineIn{deviceIn: deviceIn{e.id()}, Period: day, All: true})
	if err != nil {
		return err
	}
	v, err := findValue(t.Values, e.name, in.Value)
	if err != nil {
		return err
	}
	if err := checkCondition(v, in); err != nil {
		return err
	}
	p.Name = fmt.Sprintf("%s: %s %s", cmp.Or(in.Filter, e.name), v.Name, conditionOf(p.Above != "", p.Below != "", p.Is != ""))
	p.Subscribe = cmp.Or(in.Filter, v.Filter)
	if v.Field != "" {
		p.Field = []string{v.Field}
	}
	if in.Filter == "" {
		p.Device = e.id()
		return nil
	}
	if !topic.Match(in.Filter, v.Topic) {
		return api.BadRequest("filter: it does not match "+fault.Quote(v.Topic)+", where the device sends the value",
			"put + in place of the device's name in "+fault.Quote(v.Filter))
	}
	return nil
}

// findValue returns the value of a device that has the given name, field or path.
func findValue(all []DeviceSeries, device, name string) (DeviceSeries, error) {
	if i := slices.IndexFunc(all, func(v DeviceSeries) bool { return v.Name == name }); i >= 0 {
		return all[i], nil
	}
	found := slices.DeleteFunc(slices.Clone(all), func(v DeviceSeries) bool { return v.Field != name && v.Path != name })
	names := func(some []DeviceSeries) string {
		const named = 30
		return probe.List(some, named, func(v DeviceSeries) string { return phrase.ShellWord(v.Name) })
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return DeviceSeries{}, api.BadRequest("value: "+fault.Quote(device)+" has several values "+fault.Quote(name),
			"use one of "+names(found))
	case len(all) == 0:
		return DeviceSeries{}, api.BadRequest("value: the broker knows no value of "+fault.Quote(device),
			"wait for its next message, or add a probe of the kind value with a topic and a field")
	}
	return DeviceSeries{}, api.BadRequest("value: "+fault.Quote(device)+" has no value "+fault.Quote(name), "it has "+names(all))
}

// checkCondition refuses a condition that a value which is true or false can never meet.
func checkCondition(v DeviceSeries, in *watchIn) error {
	isTruth := func(text string) bool {
		return slices.Contains([]string{"true", "false", "on", "off"}, strings.ToLower(text))
	}
	if !isTruth(v.Value) {
		return nil
	}
	hint := "it is " + v.Value + " now"
	if v.Meaning != "" {
		hint += ", which means " + v.Meaning
	}
	isBoolean := v.Value == "true" || v.Value == "false" // a text such as "off" may be one of many modes
	switch {
	case in.Above != "":
		return api.BadRequest("above: "+fault.Quote(v.Name)+" is no number", hint+"; use is")
	case in.Below != "":
		return api.BadRequest("below: "+fault.Quote(v.Name)+" is no number", hint+"; use is")
	case isBoolean && !isTruth(in.Is) && !slices.Contains([]string{"", "0", "1"}, in.Is):
		return api.BadRequest("is: "+fault.Quote(v.Name)+" is either true or false", hint)
	}
	return nil
}

// conditionOf names the kind of a rule's condition.
func conditionOf(above, below, is bool) string {
	switch {
	case above && below:
		return "out of range"
	case above:
		return "above"
	case below:
		return "below"
	case is:
		return "is"
	}
	return "not updated"
}

// ruleName returns the name under which p is stored. If a stored rule differs from p only in its limits, that is the
// name of that rule. Otherwise it is p.Name, made valid and unique.
func ruleName(p monitorpart.ProbeParams, stored map[string]monitor.StoredProbe) string {
	const room = 90 // bytes; a name may have 100 characters
	var same []string
	for name, x := range stored {
		sameDevice := x.Kind == p.Kind && x.Target == "" && x.Device == p.Device
		sameValue := sameDevice && x.Subscribe == p.Subscribe && slices.Equal(x.Field, p.Field)
		sameCondition := conditionOf(x.Above != nil, x.Below != nil, x.Is != "") == conditionOf(p.Above != "", p.Below != "", p.Is != "")
		if sameValue && sameCondition && (x.Is == p.Is || !slices.Contains(p.Field, probe.AnyField)) {
			same = append(same, name)
		}
	}
	if same != nil {
		return slices.Min(same)
	}
	valid := strings.TrimSpace(strings.Map(func(r rune) rune {
		if r == '*' || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, phrase.Cut(p.Name, room)))
	name := valid
	for n := 2; stored[name].Name != ""; n++ {
		name = fmt.Sprint(valid, " ", n)
	}
	return name
}
