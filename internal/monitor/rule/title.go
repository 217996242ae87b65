package rule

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
func (r *Rule) Title() string {
	owner := r.Name
	value := r.subject()
	parts := generatedName.FindStringSubmatch(r.Name)
	if parts != nil && len(r.Field) <= 1 && r.mayBeCalled(parts[2]) {
		owner = parts[1]
		value = cmp.Or(parts[2], value) // only the name tells the value from its namesakes
	}
	c := r.probe.Check
	c.ValueTitle = reading.ReadableName("", value, "") // see probe.Match.Readable
	if r.Declarations != nil && r.isDeclared() {
		c.ValueTitle = reading.ReadableName(owner, value, r.Declarations.Class(r.Field[0]))
		c.Is = cmp.Or(r.Declarations.Meaning(r.Field[0], r.Is), r.Is)
	} else if len(r.Field) <= 1 && !r.hasAnyField() {
		c.Is = StateInWords(r.Subscribe, cmp.Or(r.Field...), r.Is)
	}
	return owner + ": alert when " + Condition(c)
}

// mayBeCalled reports whether a value in the name of a rule fits what the rule checks. A user may have chosen a name
// that only looks generated. The sensor may precede the value in either text.
func (r *Rule) mayBeCalled(value string) bool {
	if value == "" {
		return r.hasAnyField()
	}
	return strings.HasSuffix(value, r.subject()) || strings.HasSuffix(r.subject(), value)
}

// StateInWords returns what a text stands for in an undeclared value, such as open for false, or else the text.
func StateInWords(filter, field, text string) string {
	value := reading.Reading{Quantity: reading.Quantity{Filter: filter, Field: field}, Text: text}
	if strings.HasPrefix(filter, "zigbee2mqtt") {
		text = cmp.Or(reading.ZigbeeMeaning(field, text), text)
	}
	return cmp.Or(value.Meaning(), text)
}
