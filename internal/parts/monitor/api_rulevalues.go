package monitor

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// maxSpellEvents limits the events from which the earlier spells of a rule are read.
const maxSpellEvents = 5000

type ruleValuesIn struct {
	Probe string        `path:"probe" doc:"Name of the rule."`
	Match string        `query:"match" doc:"Only devices whose name contains this text, ignoring case."`
	Since time.Duration `query:"since" def:"24h" doc:"List the spells that have ended within this time."`
	api.Window
}

// RuleValues is a page of the values that a rule checks.
type RuleValues struct {
	Total       int         `json:"total" doc:"Number of values on all pages."`
	Items       []RuleValue `json:"items" doc:"The worst first."`
	Incomplete  bool        `json:"incomplete" doc:"Devices with good values may be missing. Only a broker that keeps their values knows them, and only administrators see which devices roles and attributes select."`
	LacksSpells bool        `json:"lacks_spells" doc:"Spells that have ended may be missing, because there were too many to record or to read."`
	Fields      []string    `json:"fields,omitempty" doc:"If the rule has no value to check: some of the fields that its topics carry."`
}

// RuleValue is the last value of a device, with its earlier troubles.
type RuleValue struct {
	rule.Standing
	Spells []EndedSpell `json:"spells,omitempty" wide:"1" doc:"The troubles that have ended, newest first."`
}

// EndedSpell is a period in which a value matched a rule.
type EndedSpell struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

func ruleValues(ctx context.Context, m Monitoring, in *ruleValuesIn) (out RuleValues, err error) {
	from := time.Now().Add(-in.Since)
	x, isRule := m.Monitor.Standings(in.Probe, api.SenderOf(ctx).Role == api.Admin)
	if !isRule {
		return out, api.NotFound("there is no rule with this name", "`myelin ctl probe list` lists rules as probes of the kind value")
	}
	match := strings.ToLower(in.Match)
	all := slices.DeleteFunc(x.All, func(s rule.Standing) bool { return !strings.Contains(strings.ToLower(s.Device), match) })
	out = RuleValues{Total: len(all), Items: []RuleValue{}, Incomplete: !x.IsComplete, Fields: x.Fields}
	events, next, err := m.Results.Events(series.EventQuery{From: from, Limit: maxSpellEvents, Match: func(e *series.Event) bool {
		return e.Kind == series.DeviceEvent && e.Probe == in.Probe
	}})
	out.LacksSpells = next != ""
	spells := map[string][]EndedSpell{}
	perRun := map[time.Time]int{}
	for _, e := range events {
		perRun[e.Time]++
		out.LacksSpells = out.LacksSpells || perRun[e.Time] == spell.MaxEvents
		if e.Topic != "" && !e.Until.IsZero() {
			key := rule.KeyOf(e.Topic, e.Field)
			spells[key] = append(spells[key], EndedSpell{e.Since, e.Until})
		}
	}
	for _, s := range api.WindowOf(in.Window, all) {
		out.Items = append(out.Items, RuleValue{s, spells[s.Key]})
	}
	return out, err
}
