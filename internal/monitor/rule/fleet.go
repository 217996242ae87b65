package probe

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// A rule can select devices by the roles and attributes of their stored users, and take its limits from attributes.
// Only administrators may read those, but every reader sees results and alerts. So no text of a rule contains the
// selection or the value of an attribute.

// Users gives a rule the stored users of its own broker.
type Users interface {
	// User returns the stored user with this name, or nil.
	User(name string) User
	// SenderAt returns the name of the user that has last published on a topic. That is "" for an anonymous client and
	// for the broker. isKnown is false if the broker has no record of a message on the topic.
	SenderAt(topic string) (name string, isKnown bool)
	// CatchUp waits until SenderAt knows of the messages that the broker has accepted so far.
	CatchUp()
	// IsLeftOver reports whether the retained message on a topic is that of a removed user.
	IsLeftOver(topic string) bool
}

// User is a stored user.
type User interface {
	HasRole(name string) bool
	// Attribute returns "" if the user lacks the attribute.
	Attribute(name string) string
}

// maxSelectors limits the roles and the attributes by which a rule selects devices.
const maxSelectors = 100

// UsesUsers reports whether the rule needs the roles or attributes of stored users.
func (c *Check) UsesUsers() bool { return c.selects() || c.hasOwnLimits() }

func (c *Check) selects() bool { return len(c.Role)+len(c.Attribute) > 0 }

// hasOwnLimits reports whether each device has its own limits.
func (c *Check) hasOwnLimits() bool { return c.AboveAttribute != "" || c.BelowAttribute != "" }

// Selects reports whether the rule is for a device. u is nil if the device has no stored user.
func (c *Check) Selects(u User) bool {
	if u == nil {
		return !c.selects()
	}
	for name, value := range c.Attribute {
		if u.Attribute(name) != value {
			return false
		}
	}
	return len(c.Role) == 0 || slices.ContainsFunc(c.Role, u.HasRole)
}

// ruleUsers checks the settings that refer to stored users.
func (b *builder) ruleUsers() {
	p := b.p
	isEmpty := func(name string) bool { return name == "" || p.Attribute[name] == "" }
	switch {
	case p.AboveAttribute != "" && p.Above != nil:
		b.fault("above_attribute", "remove one of them", "cannot be combined with above")
	case p.BelowAttribute != "" && p.Below != nil:
		b.fault("below_attribute", "remove one of them", "cannot be combined with below")
	case len(p.Role) > maxSelectors || slices.Contains(p.Role, ""):
		b.fault("role", "", "must list at most %d names, none of them empty", maxSelectors)
	case len(p.Attribute) > maxSelectors || slices.ContainsFunc(slices.Collect(maps.Keys(p.Attribute)), isEmpty):
		b.fault("attribute", "", "must list at most %d names, each with a value", maxSelectors)
	case p.users == nil:
		const hint = "omit the target, and enable stored users"
		b.refuse("requires the stored users of the broker in which the monitor runs", hint, p.userSettings())
	}
}

func (c *Check) userSettings() []setting {
	return []setting{
		{"role", len(c.Role) > 0}, {"attribute", len(c.Attribute) > 0},
		{"above_attribute", c.AboveAttribute != ""}, {"below_attribute", c.BelowAttribute != ""},
	}
}

// terms is what a device's user means for a rule. It is comparable, so that a run can see that the user has changed.
type terms struct {
	isUnknown    bool   // the sender is not known
	user         string // the name of the stored user, or ""
	isSelected   bool
	above, below float64 // from the attributes
	problem      string  // why the device has no limit, such as "the attribute max is missing"
}

// isJudged reports whether the rule can judge the device's values.
func (x terms) isJudged() bool { return x.isSelected && x.problem == "" }

// termsOf returns the terms for the values on a topic. item is the name of a list element, or "".
func (p *Probe) termsOf(topic, item string) terms {
	if !p.UsesUsers() {
		return terms{isSelected: true}
	}
	name, isKnown := p.userOf(topic, item)
	u := p.users.User(name)
	x := terms{isUnknown: !isKnown, isSelected: isKnown && p.Selects(u)}
	if u != nil {
		x.user = name
	}
	if !x.isSelected || !p.hasOwnLimits() {
		return x
	}
	if u == nil {
		x.problem = "no stored user has the limit"
		return x
	}
	var aboveProblem, belowProblem string
	x.above, aboveProblem = limitOf(u, p.AboveAttribute)
	x.below, belowProblem = limitOf(u, p.BelowAttribute)
	x.problem = cmp.Or(aboveProblem, belowProblem)
	return x
}

// userOf returns the stored user that a list element or a topic names, and otherwise the publisher. A name comes first,
// because a gateway publishes for many devices.
func (p *Probe) userOf(topic, item string) (name string, isKnown bool) {
	if name = NamedUser(p.deviceOf(topic), item, func(name string) bool { return p.users.User(name) != nil }); name != "" {
		return name, true
	}
	return p.users.SenderAt(topic)
}

// NamedUser returns the user that a list element or a rule's name for a device names, or "". It tries the element, the
// whole name, and then its levels from the last to the first.
func NamedUser(device, item string, isUser func(name string) bool) string {
	for _, name := range slices.Backward(append(strings.Split(device, "/"), device, item)) {
		if isUser(name) {
			return name
		}
	}
	return ""
}

// limitOf reads a limit from an attribute, unless the attribute's name is empty.
func limitOf(u User, attribute string) (limit float64, problem string) {
	if attribute == "" {
		return 0, ""
	}
	text := u.Attribute(attribute)
	if text == "" {
		return 0, "the attribute " + attribute + " is missing"
	}
	limit, err := ParseLimit(text)
	if err != nil {
		return 0, "the attribute " + attribute + " " + err.Error()
	}
	return limit, ""
}

// with returns the rule with the limits of one device.
func (c *Check) with(x terms) *Check {
	if !c.hasOwnLimits() || !x.isJudged() {
		return c
	}
	own := *c
	if c.AboveAttribute != "" {
		own.Above = new(x.above)
	}
	if c.BelowAttribute != "" {
		own.Below = new(x.below)
	}
	return &own
}

// crossedOwn returns the words for the limit that a value has crossed, or "" if all devices have the same limits.
func (c *Check) crossedOwn(text string) string {
	if !c.hasOwnLimits() {
		return ""
	}
	x, _ := reading.Number(text)
	return c.crossed(x)
}

// judgeOwn classifies a value by the limits of its device.
func (p *Probe) judgeOwn(v *reading.Reading, item string) verdict {
	if !p.hasOwnLimits() {
		return p.judge(v)
	}
	return p.with(p.termsOf(v.Topic, item)).judge(v)
}

// followUsers applies changes of the users to the matches and to the latest values. It also collects the devices that
// the rule cannot judge. The table is locked.
func (p *Probe) followUsers(t *deviceTable, now time.Time) {
	t.rule.unjudged = nil
	if !p.UsesUsers() {
		return
	}
	for key, d := range t.all {
		o := d.Value
		if key == awaitedKey || o.Over {
			continue
		}
		x := p.termsOf(o.Topic, o.Item)
		if !x.isSelected && !x.isUnknown {
			p.endMatch(t, d, NotSelected, "", now)
			o.Over = true
		} else if x.isJudged() && p.hasOwnLimits() {
			p.endIfAccepted(t, d, p.with(x), now)
		}
		t.rule.noteUnjudged(o.Device, x)
	}
	for key, last := range t.rule.latest {
		x := p.termsOf(last.Topic, last.item)
		switch {
		case x.isUnknown && last.terms.isUnknown && !last.retained:
			t.rule.noteUnjudged(last.Device, terms{problem: unknownSender})
		case x.isUnknown:
		case last.terms.user != "" && x.user == "": // the device was removed
			delete(t.rule.latest, key)
		case x != last.terms:
			again := last.valueSample
			again.at = now
			again.retained = true // it is no update
			p.judgeSample(t, &again, x)
			fallthrough
		default:
			t.rule.noteUnjudged(last.Device, x)
		}
	}
}

// unknownSender is the problem of a device whose user cannot be found.
const unknownSender = "the publisher is unknown"

// noteUnjudged records why the rule cannot judge a device, if its terms have a problem.
func (t *ruleTable) noteUnjudged(device string, x terms) {
	if x.problem == "" {
		return
	}
	if x.user != "" && x.user != device {
		device += " (user " + x.user + ")"
	}
	if t.unjudged == nil {
		t.unjudged = map[string][]string{}
	}
	t.unjudged[x.problem] = append(t.unjudged[x.problem], device)
}

// cannotCheck begins the message of unjudgedFailure.
const cannotCheck = "the rule cannot check "

// NamesUnjudged reports whether the message lists the devices that a rule cannot judge.
func (r *Result) NamesUnjudged() bool {
	return r.Kind == KindValue && strings.HasPrefix(r.Message, cannotCheck)
}

// unjudgedFailure names the devices that the rule cannot judge.
func (t *ruleTable) unjudgedFailure() error {
	var parts []string
	for _, problem := range slices.Sorted(maps.Keys(t.unjudged)) {
		names := slices.Compact(slices.Sorted(slices.Values(t.unjudged[problem])))
		parts = append(parts, fmt.Sprintf("%s: %s", List(names, MaxListed, func(name string) string { return name }), problem))
	}
	hint := "set a number without a unit, as in `myelin ctl user set USER --attribute NAME=-15`"
	if t.unjudged[unknownSender] != nil {
		hint = "add the topic to history.topics, or put the user's name into the topic"
	}
	return &failure{FailResponse, cannotCheck + strings.Join(parts, "; "), hint}
}
