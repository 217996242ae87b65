package rule

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// This file checks the settings of a rule, judges one value, and puts the condition into words.

// settings is the Check of a rule.
type settings probe.Check

const (
	// AnyField, as the only Field, selects the fields by their meaning. Is must then be IsAlarm or IsLowBattery.
	AnyField     = "*"
	IsAlarm      = "alarm"
	IsLowBattery = "low battery"
)

// maxFields limits the fields of a rule.
const maxFields = 100

// chargedBattery is the level, in percent, that a low battery must exceed to recover. The level of a weak battery rises
// and falls with the temperature.
const chargedBattery = reading.LowBattery + 10

func (c *settings) hasLimit() bool { return c.Above != nil || c.Below != nil || c.hasOwnLimits() }

func (c *settings) hasAnyField() bool { return slices.Contains(c.Field, AnyField) }

// builder prepares a rule, and continues after errors.
type builder struct {
	*Rule
	faults fault.Faults
}

func (b *builder) fault(key, hint, what string, args ...any) {
	b.faults = append(b.faults, fault.Fault{Where: key, What: fmt.Sprintf(what, args...), Hint: hint})
}

// checkSettings validates the settings, and sets their defaults.
func (b *builder) checkSettings() {
	if b.Subscribe == "" {
		b.fault("subscribe", "for example tele/+/SENSOR", "the kind value requires the topic of the values")
	}
	b.Severity = cmp.Or(b.Severity, "critical")
	if b.Severity != "critical" && b.Severity != "warning" {
		b.fault("severity", "use warning or critical", "unknown severity %.100q", b.Severity)
	}
	b.compilePayload()
	b.scope = fmt.Sprintf("%q %q", b.Subscribe, b.Field)
	if b.hasAnyField() {
		b.scope += " " + b.Is
	}
	if b.selects() || b.Each != "" {
		b.scope += fmt.Sprintf(" %q %q %q", b.Role, b.Attribute, b.listKey())
	}
	b.checkUsers()
	b.checkFields()
	b.checkCondition()
}

func (b *builder) checkFields() {
	hasMeaning := b.Is == IsAlarm || b.Is == IsLowBattery
	switch {
	case len(b.Field) > maxFields:
		b.fault("field", "", "a rule has at most %d fields", maxFields)
	case slices.ContainsFunc(b.Field, func(f string) bool { return f == "" || len(f) > reading.MaxName }):
		b.fault("field", "leave it out if the value is the whole payload", "must be 1 to %d bytes long", reading.MaxName)
	case b.hasAnyField() && (len(b.Field) > 1 || !hasMeaning):
		b.fault("field", "or name the field, such as ENERGY.Power",
			"%s must be the only field and requires `is: %s` or `is: %s`", AnyField, IsAlarm, IsLowBattery)
	case !b.hasAnyField() && !b.isDeclared() && strings.Contains(strings.Join(b.Field, ""), AnyField):
		b.fault("field", "list each field, such as DS18B20-1.Temperature", "does not support wildcards")
	}
}

func (b *builder) checkCondition() {
	const hint = "add a rule for each condition"
	isFinite := func(x *float64) bool { return x == nil || (!math.IsNaN(*x) && !math.IsInf(*x, 0)) }
	switch {
	case !b.hasLimit() && b.Is == "" && b.Silent == 0:
		b.fault("kind", "for example `above: -15`, `is: true` or `silent: 15m`", "the kind value requires above, below, is or silent")
	case b.Is != "" && b.hasLimit():
		b.fault("is", hint, "cannot be combined with above or below")
	case b.Silent != 0 && (b.hasLimit() || b.Is != ""):
		b.fault("silent", hint, "cannot be combined with above, below or is")
	case b.Silent != 0 && b.For != 0:
		b.fault("for", "", "cannot be combined with silent, which is the time without a value")
	case !isFinite(b.Above):
		b.fault("above", "", "must be a finite number")
	case !isFinite(b.Below):
		b.fault("below", "", "must be a finite number")
	case b.Above != nil && b.Below != nil && *b.Below > *b.Above:
		b.fault("below", "together they detect a value outside a range, such as `below: 2` and `above: 8`",
			"every value is above %s or below %s", number(*b.Above), number(*b.Below))
	case len(b.Is) > reading.MaxName || b.Is != strings.TrimSpace(b.Is):
		b.fault("is", "", "must be at most %d bytes, with no leading or trailing spaces", reading.MaxName)
	case b.For < 0:
		b.fault("for", "for example 10m", "%v is not a valid duration", b.For)
	case b.Silent == 0 && b.ForgetAfter != 0:
		b.fault("forget_after", "", "requires silent")
	}
}

// verdict is what one value means for a rule.
type verdict int

const (
	noValue    verdict = iota // it neither matches nor recovers, and is no update
	unreadable                // as noValue, but the rule says so
	good
	barelyGood // it does not match, but is too close to the limit to end a match
	bad
)

// covers reports whether the rule is about a value.
func (c *settings) covers(v reading.Quantity, path string) bool {
	switch {
	case reading.IsDeclared(v.Field) && !c.hasAnyField():
		return slices.Contains(c.Field, v.Field)
	case len(c.Field) == 0:
		return path == ""
	case c.Field[0] != AnyField:
		return NamesField(c.Field, v.Field, path)
	case c.Is == IsAlarm:
		return v.IsDetector()
	}
	return v.IsBattery()
}

// NamesField reports whether the fields of a rule name a value. Power[1] is another way to write Power.1.
func NamesField(fields []string, field, path string) bool {
	return slices.ContainsFunc(fields, func(name string) bool {
		if name != field && name != path && strings.Contains(name, "[") {
			name = strings.TrimPrefix(strings.ReplaceAll(strings.ReplaceAll(name, "[", "."), "]", ""), ".")
		}
		return name == field || name == path
	})
}

// judge classifies a value that the rule covers.
func (c *settings) judge(v *reading.Reading) verdict {
	switch {
	case v.Raw && c.Silent == 0:
		return unreadable
	case !c.hasAnyField():
		return c.judgeText(v.Text)
	case isPlaceholder(v.Text) || v.Text == "test": // a Shelly Gas tests itself
		return noValue
	case c.Is == IsAlarm:
		return [...]verdict{reading.NoDetector: noValue, reading.Unclear: unreadable, reading.Calm: good, reading.Alarm: bad}[v.Detection()]
	case v.IsLowBattery(true):
		return bad
	case !v.Numeric && almostNumber.MatchString(v.Text):
		return unreadable
	case v.IsAtMost(chargedBattery) && !v.OnMains:
		return barelyGood
	}
	return good
}

// almostNumber matches a number with a decimal comma or a unit.
var almostNumber = regexp.MustCompile(`^[-+−]?\d+([.,]\d+)?\D*$`)

// judgeText classifies the value of a field that the rule names.
func (c *settings) judgeText(text string) verdict {
	switch {
	case c.Is != "" && isSame(c.Is, text):
		return bad
	case isPlaceholder(text):
		return noValue
	case !c.hasLimit():
		return good
	}
	x, skipped := reading.Number(text)
	switch {
	case skipped != "" && almostNumber.MatchString(text):
		return unreadable
	case skipped != "":
		return noValue
	case c.crossed(x) != "":
		return bad
	}
	return good
}

// isSame reports whether two texts are the same value, such as 1.0 and 1, or true and ON.
func isSame(a, b string) bool {
	x, xSkipped := reading.Number(a)
	y, ySkipped := reading.Number(b)
	if xSkipped == "" && ySkipped == "" {
		return x == y
	}
	return strings.EqualFold(a, b)
}

// placeholderValues are what devices and gateways send if they have no value.
var placeholderValues = []string{"unavailable", "unknown", "nan", "null"}

func isPlaceholder(text string) bool {
	return slices.ContainsFunc(placeholderValues, func(word string) bool { return strings.EqualFold(word, text) })
}

// crossed returns the words for the limit that x has crossed, or "".
func (c *settings) crossed(x float64) string {
	switch {
	case c.Above != nil && x > *c.Above:
		return c.aboveWords()
	case c.Below != nil && x < *c.Below:
		return c.belowWords()
	}
	return ""
}

// Condition returns the words that follow "alert me when", or "" if the probe is no rule.
func Condition(check probe.Check) string {
	c := settings(check)
	var words string
	switch {
	case !check.IsRule():
		return ""
	case c.Silent > 0:
		return fmt.Sprintf("no %s is received for %s", c.subject(), exactly(c.Silent))
	case c.hasAnyField() && c.Is == IsAlarm:
		words = "a detector reports smoke, gas, carbon monoxide or a leak"
	case c.hasAnyField():
		words = "a battery is low"
	default:
		words = c.subject() + " is " + c.badValues()
	}
	if c.For > 0 {
		words += " for " + exactly(c.For)
	}
	return words
}

// subject names the values that the rule covers.
func (c *settings) subject() string {
	if c.ValueTitle != "" {
		return c.ValueTitle
	}
	if len(c.Field) == 0 && strings.ContainsAny(c.Subscribe, "+#") {
		return "value"
	}
	if len(c.Field) == 0 {
		return reading.Quantity{Filter: c.Subscribe}.Label()
	}
	filter := c.Subscribe
	if strings.ContainsAny(filter, "+#") {
		filter = "value"
	}
	var labels []string
	for _, field := range c.Field {
		labels = append(labels, reading.Quantity{Filter: filter, Field: field}.Label())
	}
	return strings.Join(slices.Compact(labels), " or ")
}

// badValues describes the values that match, as in "above 8 or below 2".
func (c *settings) badValues() string {
	limits := slices.DeleteFunc([]string{c.aboveWords(), c.belowWords()}, func(words string) bool { return words == "" })
	return cmp.Or(strings.Join(limits, " or "), c.Is)
}

func (c *settings) aboveWords() string { return limitWords("above", c.Above, c.AboveAttribute) }
func (c *settings) belowWords() string { return limitWords("below", c.Below, c.BelowAttribute) }

// limitWords describes a limit, or returns "" if there is none. It never reveals the value of an attribute.
func limitWords(side string, limit *float64, attribute string) string {
	switch {
	case attribute != "":
		return side + " its " + attribute
	case limit != nil:
		return side + " " + number(*limit)
	}
	return ""
}

func number(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

// exactly returns a duration in the largest unit that divides it, such as "90 min".
func exactly(d time.Duration) string {
	switch {
	case d%time.Second != 0:
		return d.String()
	case d%time.Minute != 0 || d == 0:
		return fmt.Sprintf("%d s", d/time.Second)
	case d%time.Hour != 0:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d%(24*time.Hour) != 0:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return phrase.Count(int(d.Hours()/24), "day")
}
