package rule

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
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

// usesUsers reports whether the rule needs the roles or attributes of stored users.
func (c *settings) usesUsers() bool { return c.selects() || c.hasOwnLimits() }

func (c *settings) selects() bool { return len(c.Role)+len(c.Attribute) > 0 }

// hasOwnLimits reports whether each device has its own limits.
func (c *settings) hasOwnLimits() bool { return c.AboveAttribute != "" || c.BelowAttribute != "" }

// Selects reports whether a rule is for a device. u is nil if the device has no stored user.
func Selects(c *probe.Check, u User) bool {
	if u == nil {
		return !(*settings)(c).selects()
	}
	for name, value := range c.Attribute {
		if u.Attribute(name) != value {
			return false
		}
	}
	return len(c.Role) == 0 || slices.ContainsFunc(c.Role, u.HasRole)
}

// checkUsers checks the settings that refer to stored users.
func (b *builder) checkUsers() {
	isEmpty := func(name string) bool { return name == "" || b.Attribute[name] == "" }
	switch {
	case b.AboveAttribute != "" && b.Above != nil:
		b.fault("above_attribute", "remove one of them", "cannot be combined with above")
	case b.BelowAttribute != "" && b.Below != nil:
		b.fault("below_attribute", "remove one of them", "cannot be combined with below")
	case len(b.Role) > maxSelectors || slices.Contains(b.Role, ""):
		b.fault("role", "", "must list at most %d names, none of them empty", maxSelectors)
	case len(b.Attribute) > maxSelectors || slices.ContainsFunc(slices.Collect(maps.Keys(b.Attribute)), isEmpty):
		b.fault("attribute", "", "must list at most %d names, each with a value", maxSelectors)
	case b.Users == nil:
		for _, key := range b.probe.UserKeys() {
			b.fault(key, "omit the target, and enable stored users", "requires the stored users of the broker in which the monitor runs")
		}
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
func (r *Rule) termsOf(topic, item string) terms {
	if !r.usesUsers() {
		return terms{isSelected: true}
	}
	name, isKnown := r.userOf(topic, item)
	u := r.Users.User(name)
	x := terms{isUnknown: !isKnown, isSelected: isKnown && Selects(&r.probe.Check, u)}
	if u != nil {
		x.user = name
	}
	if !x.isSelected || !r.hasOwnLimits() {
		return x
	}
	if u == nil {
		x.problem = "no stored user has the limit"
		return x
	}
	var aboveProblem, belowProblem string
	x.above, aboveProblem = limitOf(u, r.AboveAttribute)
	x.below, belowProblem = limitOf(u, r.BelowAttribute)
	x.problem = cmp.Or(aboveProblem, belowProblem)
	return x
}

// userOf returns the stored user that a list element or a topic names, and otherwise the publisher. A name comes first,
// because a gateway publishes for many devices.
func (r *Rule) userOf(topic, item string) (name string, isKnown bool) {
	if name = NamedUser(r.deviceOf(topic), item, func(name string) bool { return r.Users.User(name) != nil }); name != "" {
		return name, true
	}
	return r.Users.SenderAt(topic)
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
func (c *settings) with(x terms) *settings {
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
func (c *settings) crossedOwn(text string) string {
	if !c.hasOwnLimits() {
		return ""
	}
	x, _ := reading.Number(text)
	return c.crossed(x)
}

// judgeOwn classifies a value by the limits of its device.
func (r *Rule) judgeOwn(v *reading.Reading, item string) verdict {
	if !r.hasOwnLimits() {
		return r.judge(v)
	}
	return r.with(r.termsOf(v.Topic, item)).judge(v)
}

// followUsers applies changes of the users to the matches and to the latest values. It also collects the devices that
// the rule cannot judge. The table is locked.
func (r *Rule) followUsers(now time.Time) {
	r.unjudged = nil
	if !r.usesUsers() {
		return
	}
	for key, d := range r.All {
		if key == awaitedKey || d.Over {
			continue
		}
		x := r.termsOf(d.Topic, d.Item)
		if !x.isSelected && !x.isUnknown {
			r.endMatch(d, probe.NotSelected, "", now)
			d.Over = true
		} else if x.isJudged() && r.hasOwnLimits() {
			r.endIfAccepted(d, r.with(x), now)
		}
		r.noteUnjudged(d.Device, x)
	}
	for key, last := range r.latest {
		x := r.termsOf(last.Topic, last.item)
		switch {
		case x.isUnknown && last.terms.isUnknown && !last.retained:
			r.noteUnjudged(last.Device, terms{problem: unknownSender})
		case x.isUnknown:
		case last.terms.user != "" && x.user == "": // the device was removed
			delete(r.latest, key)
		case x != last.terms:
			again := last.valueSample
			again.at = now
			again.retained = true // it is no update
			r.judgeSample(&again, x)
			fallthrough
		default:
			r.noteUnjudged(last.Device, x)
		}
	}
}

// unknownSender is the problem of a device whose user cannot be found.
const unknownSender = "the publisher is unknown"

// noteUnjudged records why the rule cannot judge a device, if its terms have a problem.
func (r *Rule) noteUnjudged(device string, x terms) {
	if x.problem == "" {
		return
	}
	if x.user != "" && x.user != device {
		device += " (user " + x.user + ")"
	}
	if r.unjudged == nil {
		r.unjudged = map[string][]string{}
	}
	r.unjudged[x.problem] = append(r.unjudged[x.problem], device)
}

// unjudgedFailure names the devices that the rule cannot judge.
func (r *Rule) unjudgedFailure() error {
	var parts []string
	for _, problem := range slices.Sorted(maps.Keys(r.unjudged)) {
		names := slices.Compact(slices.Sorted(slices.Values(r.unjudged[problem])))
		parts = append(parts, fmt.Sprintf("%s: %s", probe.List(names, probe.MaxListed, func(name string) string { return name }), problem))
	}
	hint := "set a number without a unit, as in `myelin ctl user set USER --attribute NAME=-15`"
	if r.unjudged[unknownSender] != nil {
		hint = "add the topic to history.topics, or put the user's name into the topic"
	}
	return probe.Unjudged(strings.Join(parts, "; "), hint)
}
