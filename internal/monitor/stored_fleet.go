package monitor

import (
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
)

// FleetSettings are the settings of a stored rule that select devices, give each its own limits, and find times and
// lists in payloads. See probe.Check. Only administrators may see Role and Attribute.
type FleetSettings struct {
	Role           []string          `json:"role,omitempty"`
	Attribute      map[string]string `json:"attribute,omitempty"`
	AboveAttribute string            `json:"above_attribute,omitempty"`
	BelowAttribute string            `json:"below_attribute,omitempty"`
	Time           string            `json:"time,omitempty"`
	TimeZone       string            `json:"time_zone,omitempty"`
	Each           string            `json:"each,omitempty"`
	ItemName       string            `json:"item_name,omitempty"`
}

// HasFleetSettings reports whether any of the settings is set.
func (x FleetSettings) HasFleetSettings() bool {
	return len(x.Role)+len(x.Attribute) > 0 || x.AboveAttribute+x.BelowAttribute+x.Time+x.TimeZone+x.Each+x.ItemName != ""
}

// Selects reports whether the rule is for a device. u is nil if the device has no stored user.
func (x FleetSettings) Selects(u rule.User) bool { return rule.Selects(new(x.addTo(probe.Check{})), u) }

// addTo returns c with the settings.
func (x FleetSettings) addTo(c probe.Check) probe.Check {
	c.Role = x.Role
	c.Attribute = x.Attribute
	c.AboveAttribute = x.AboveAttribute
	c.BelowAttribute = x.BelowAttribute
	c.Time = x.Time
	c.TimeZone = x.TimeZone
	c.Each = x.Each
	c.ItemName = x.ItemName
	return c
}
