package series

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A request for a rule names a value and a condition. This file finds that value, and checks that the two fit.

// Find returns the value of a device that has the given name, path, or field of its quantity.
func Find(all []DeviceSeries, device, name string) (DeviceSeries, error) {
	if i := slices.IndexFunc(all, func(v DeviceSeries) bool { return v.Name == name }); i >= 0 {
		return all[i], nil
	}
	found := slices.DeleteFunc(slices.Clone(all), func(v DeviceSeries) bool { return v.Quantity().Field != name && v.Path != name })
	names := func(some []DeviceSeries) string {
		const named = 30
		return probe.List(some, named, func(v DeviceSeries) string { return phrase.ShellWord(v.Name) })
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return DeviceSeries{}, api.BadRequest("value: "+fault.Quote(device)+" has several values named "+fault.Quote(name),
			"use one of "+names(found))
	case len(all) == 0:
		return DeviceSeries{}, api.BadRequest("value: the broker has no values for "+fault.Quote(device),
			"wait for its next message, or add a value probe with a topic and a field")
	}
	return DeviceSeries{}, api.BadRequest("value: "+fault.Quote(device)+" has no value "+fault.Quote(name), "it has "+names(all))
}

// CheckCondition refuses a condition that the value can never meet.
func (s *DeviceSeries) CheckCondition(p *monitorpart.ProbeParams) error {
	isTruth := func(text string) bool {
		return slices.Contains([]string{"true", "false", "on", "off"}, strings.ToLower(text))
	}
	if s.Numeric && slices.Contains([]string{"low", "high", rule.IsLowBattery}, strings.ToLower(p.Is)) {
		return api.BadRequest("is: "+fault.Quote(s.Name)+" is a number", "the current value is "+s.Value+"; use below or above")
	}
	if !isTruth(s.Value) {
		return nil
	}
	hint := "the current value is " + s.Value
	if s.Meaning != "" {
		hint += ", which means " + s.Meaning
	}
	isBoolean := s.Value == "true" || s.Value == "false" // a text such as "off" may be one of many modes
	switch {
	case p.Above+p.AboveAttribute != "":
		return api.BadRequest("above: "+fault.Quote(s.Name)+" is not a number", hint+"; use is")
	case p.Below+p.BelowAttribute != "":
		return api.BadRequest("below: "+fault.Quote(s.Name)+" is not a number", hint+"; use is")
	case isBoolean && !isTruth(p.Is) && !slices.Contains([]string{"", "0", "1"}, p.Is):
		return api.BadRequest("is: "+fault.Quote(s.Name)+" is either true or false", hint)
	}
	return nil
}

// AdaptRule adapts a rule for this value alone, if the value is declared.
func (s *DeviceSeries) AdaptRule(p *monitorpart.ProbeParams) error {
	if s.entity == nil {
		return nil
	}
	if s.Raw && p.Silent == "" {
		return api.BadRequest("value: Myelin does not understand the template of "+fault.Quote(s.Name),
			"`myelin ctl device timeline --all` shows the publisher's values that have no discovery message")
	}
	p.Subscribe = s.entity.Topic
	if p.Is == "" || !s.entity.IsBinary() {
		return nil
	}
	for state, words := range map[string][]string{declared.On: {"true", "1"}, declared.Off: {"false", "0"}} {
		if slices.Contains(append(words, state, s.entity.Meaning(state)), strings.ToLower(p.Is)) {
			if state == declared.Off && s.entity.Pulse() > 0 {
				return api.BadRequest("is: "+fault.Quote(s.Name)+" turns off by itself, without a message", "use silent")
			}
			p.Is = state
			return nil
		}
	}
	return api.BadRequest("is: "+fault.Quote(s.Name)+" is either on or off", "the current value is "+s.Value)
}
