// Package rules compares a rule on values with what is stored: which rule it replaces, what it keeps of that rule, and
// whether it selects any user.
package rules

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

// Name returns the name under which p is stored. If a stored rule differs from p only in its limits, that is the
// name of that rule. Otherwise it is p.Name, made valid and unique.
func Name(p monitorpart.ProbeParams, stored map[string]monitor.StoredProbe) string {
	const room = 90 // bytes; a name may have 100 characters
	var same []string
	for name, x := range stored {
		sameDevice := x.Kind == p.Kind && x.Target == "" && x.Device == p.Device
		sameValue := sameDevice && x.Subscribe == p.Subscribe && slices.Equal(x.Field, p.Field)
		if slices.ContainsFunc(p.Field, reading.IsDeclared) { // the device may have been renamed
			sameValue = slices.Equal(x.Field, p.Field)
		}
		condition := conditionOf(x.Above != nil || x.AboveAttribute != "", x.Below != nil || x.BelowAttribute != "", x.Is != "")
		sameCondition := condition == Condition(&p) && hasSameDevices(x.FleetSettings, p.FleetParams)
		if sameValue && sameCondition && (x.Is == p.Is || !slices.Contains(p.Field, rule.AnyField)) {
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

// KeepOtherLimit completes a range from an old rule, if p has only one of its ends.
func KeepOtherLimit(p *monitorpart.ProbeParams, old monitor.StoredProbe) {
	text := func(limit *float64) string {
		if limit == nil {
			return ""
		}
		return strconv.FormatFloat(*limit, 'g', -1, 64)
	}
	switch Condition(p) {
	case "above":
		p.Below = text(old.Below)
		p.BelowAttribute = old.BelowAttribute
	case "below":
		p.Above = text(old.Above)
		p.AboveAttribute = old.AboveAttribute
	}
}

// CheckSelection returns an error if a rule names a role that no stored user has, or selects no user.
func CheckSelection(p monitor.StoredProbe, table *identity.Table) error {
	selection := monitorpart.FleetParamsOf(p.FleetSettings).Selection()
	if selection == "" {
		return nil
	}
	held := map[string]bool{}
	selectsAny := false
	for u := range table.Users {
		selectsAny = selectsAny || p.Selects(feed.RuleUser(u))
		for _, role := range u.Roles {
			held[role] = true
		}
	}
	for _, role := range p.Role {
		_, noKind := accounts.FindKind(role) // the role of a kind is created with its first device
		if held[role] || table.Role(role) != nil || noKind == nil {
			continue
		}
		hint := "check its spelling"
		if near := fault.Nearest(role, slices.Sorted(maps.Keys(held))); near != "" {
			hint = "did you mean " + near + "?"
		}
		return fault.New("no device has the role "+fault.Quote(role), hint)
	}
	if !selectsAny {
		return fault.New("the rule would check no device, because no stored user has "+selection, "check the roles and attributes")
	}
	return nil
}

// Condition names the kind of condition of a new rule, such as "above".
func Condition(p *monitorpart.ProbeParams) string {
	return conditionOf(p.Above+p.AboveAttribute != "", p.Below+p.BelowAttribute != "", p.Is != "")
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

// hasSameDevices reports whether a stored rule and a new one select the same devices and elements.
func hasSameDevices(stored monitor.FleetSettings, in monitorpart.FleetParams) bool {
	x, _ := in.Settings() // the request has been checked
	sameRoles := slices.Equal(slices.Sorted(slices.Values(stored.Role)), slices.Sorted(slices.Values(x.Role)))
	return sameRoles && maps.Equal(stored.Attribute, x.Attribute) && stored.Each == x.Each
}
