package probe

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// generatedName finds the device and the value in a name that the operation watch-device has given to a rule.
var generatedName = regexp.MustCompile(`^(.+): (?:detectors|batteries|(.+) (?:is|above|below|out of range|not updated))(?: \d+)?$`)

// Title describes a rule with the label of its value, as in "Front door: alert when Contact is open". It starts with
// the name of the rule if a user has chosen that.
func (p *Probe) Title() string {
	owner := p.Name
	value := p.subject()
	parts := generatedName.FindStringSubmatch(p.Name)
	if parts != nil && len(p.Field) <= 1 && p.mayBeCalled(parts[2]) {
		owner = parts[1]
		value = cmp.Or(parts[2], value) // only the name tells the value from its namesakes
	}
	c := p.Check
	c.title = reading.ReadableName("", value, "") // see Match.label
	if p.declarations != nil && p.isDeclared() {
		c.title = reading.ReadableName(owner, value, p.declarations.Class(p.Field[0]))
		c.Is = cmp.Or(p.declarations.Meaning(p.Field[0], p.Is), p.Is)
	} else if len(p.Field) <= 1 && !p.hasAnyField() {
		c.Is = StateInWords(p.Subscribe, cmp.Or(p.Field...), p.Is)
	}
	return owner + ": alert when " + c.Condition()
}

// mayBeCalled reports whether a value in the name of a rule fits what the rule checks. A user may have chosen a name
// that only looks generated. The sensor may precede the value in either text.
func (p *Probe) mayBeCalled(value string) bool {
	if value == "" {
		return p.hasAnyField()
	}
	return strings.HasSuffix(value, p.subject()) || strings.HasSuffix(p.subject(), value)
}

// StateInWords returns what a text stands for in an undeclared value, such as open for false, or else the text.
func StateInWords(filter, field, text string) string {
	value := reading.Reading{Quantity: reading.Quantity{Filter: filter, Field: field}, Text: text}
	if strings.HasPrefix(filter, "zigbee2mqtt") {
		text = cmp.Or(reading.ZigbeeMeaning(field, text), text)
	}
	return cmp.Or(value.Meaning(), text)
}
