package devices

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A rule on values knows topics, and the roster knows devices. A match goes to the listed device that shows the value.
// It never adds a device.

// DeviceMatch is a value of a device that matches a rule.
type DeviceMatch struct {
	Probe    string    `json:"probe" doc:"The rule."`
	Text     string    `json:"text" doc:"The value and the limit, such as: Temperature is -9.5 °C, above -15."`
	Severity string    `json:"severity" doc:"critical or warning."`
	Since    time.Time `json:"since,omitzero"`
	Device   string    `json:"device" doc:"The rule's name for the device, which forget-device takes."`

	condition string // of the rule
}

func (x DeviceMatch) isWarning() bool { return x.Severity == "warning" }

// addMatches gives each match of a rule on this broker to its device.
func (a *API) addMatches(ctx context.Context, r *roster, b *broker.Broker) {
	m := a.runningMonitor()
	if m == nil || b == nil {
		return
	}
	isLocal := monitorpart.PointsTo(b, a.reach)
	rules := slices.DeleteFunc(m.Rules(), func(x monitor.RuleState) bool { return len(x.Matches) == 0 || !isLocal(x.Target) })
	topics := map[heardName]string{}
	for _, rule := range rules {
		for _, x := range rule.Matches {
			if rule.DeviceID == "" && r.deviceWithTopic(x.Device, x.Topic) < 0 {
				topics[heardName{device: x.Topic}] = x.Topic
			}
		}
	}
	senders := a.joined.matchSenders.find(ctx, b, a.recorded(), topics)
	for _, rule := range rules {
		for _, x := range rule.Matches {
			var i int32
			if kind, name, _ := strings.Cut(rule.DeviceID, ":"); rule.DeviceID != "" {
				i = r.lookUp(kind, name)
			} else {
				i = r.deviceAt(x.Device, x.Topic, senders[x.Topic], r.client)
			}
			if i >= 0 {
				its := r.all[i].more()
				its.matches = append(its.matches, DeviceMatch{rule.Probe, x.Words, rule.Severity, x.Since.UTC(), x.Device, rule.Condition})
			}
		}
	}
}

// deviceWithTopic returns the index of the device that is known by a topic and not by a connection, or -1. name is a
// probe's name for the topic.
func (r *roster) deviceWithTopic(name, topic string) int32 {
	if i, ok := r.others["zigbee:"+strings.TrimPrefix(topic, zigbeeBase)]; ok && r.all[i].rare.topic == topic {
		return i
	}
	if i, ok := r.others["heard:"+name]; ok && !r.all[i].isAtOtherBroker() {
		return i
	}
	return -1
}

// deviceAt returns the index of the device to which the values on a topic belong, or -1. The name that a rule has for
// the topic decides only if the sender is unknown. client looks up a client identifier. from may be nil if
// deviceWithTopic finds the device.
func (r *roster) deviceAt(name, topic string, from *sender, client func(id string) int32) int32 {
	if i := r.deviceWithTopic(name, topic); i >= 0 {
		return i
	}
	if i := client(from.client); i >= 0 {
		return i
	}
	if i, ok := r.users[name]; ok {
		return i
	}
	return client(name)
}

// idAt returns the id of the device to which the values on a topic belong, or "". The monitor puts it into an alert.
func (a *API) idAt(ctx context.Context, s *api.Server, name, topic string) string {
	r, err := a.roster(ctx, s, time.Second/2)
	if err != nil { // the monitor is stopping
		return ""
	}
	var from *sender
	if r.deviceWithTopic(name, topic) < 0 {
		from = new(senderCache).find(ctx, s.Broker(), a.recorded(), map[heardName]string{{}: topic})[topic]
	}
	i := r.deviceAt(name, topic, from, func(id string) int32 { return r.lookUp("client", id) })
	if i < 0 {
		return ""
	}
	return r.all[i].id()
}

func (e *entry) matches() []DeviceMatch {
	if e.rare == nil {
		return nil
	}
	return e.rare.matches
}

// gravestMatch returns the first critical match of a device, or else its first warning. The device must have a match.
func (e *entry) gravestMatch() DeviceMatch {
	i := slices.IndexFunc(e.matches(), func(x DeviceMatch) bool { return !x.isWarning() })
	return e.matches()[max(i, 0)]
}

// applyMatches gives attention to a device whose values match a rule, and leaves its state alone. The reason stays if
// the device is missing or cannot connect, because its values are then old. A warning replaces no other reason.
func (e *entry) applyMatches() {
	if len(e.matches()) == 0 || e.attention >= judge.CannotConnect {
		return
	}
	gravest := e.gravestMatch()
	if gravest.isWarning() && e.attention != judge.Fine {
		return
	}
	const named = 3
	texts := each(e.matches(), func(x DeviceMatch) string { return x.Text })
	texts = slices.Insert(slices.DeleteFunc(texts, func(text string) bool { return text == gravest.Text }), 0, gravest.Text)
	e.attention = judge.Matched
	e.rare.problem = &DeviceProblem{Text: strings.Join(texts[:min(len(texts), named)], "; "), Since: gravest.Since}
}

// matchingRules returns the sorted names of the rules that some devices match.
func (r *roster) matchingRules(some []int32) []string {
	names := map[string]bool{}
	for _, i := range some {
		for _, x := range r.all[i].matches() {
			names[x.Probe] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
