package devices

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A rule on values knows topics, and the roster knows devices. A match goes to the listed device that shows the value.

// DeviceMatch is a value of a device that matches a rule.
type DeviceMatch struct {
	Probe    string    `json:"probe" doc:"The rule."`
	Text     string    `json:"text" doc:"The value and the limit, such as: Temperature is -9.5 °C, above -15."`
	Severity string    `json:"severity" doc:"critical or warning."`
	Since    time.Time `json:"since,omitzero"`
	Device   string    `json:"device" doc:"The rule's name for the device, as used by forget-device."`
	Battery  bool      `json:"battery,omitempty" doc:"The value is the state of a battery."`
}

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
			if rule.DeviceID == "" && a.lacksSender(r, &x) {
				topics[heardName{device: x.Topic}] = x.Topic
			}
		}
	}
	senders := a.joined.matchSenders.find(ctx, b, a.recorded(), topics)
	stored := a.storedProbes()
	for _, rule := range rules {
		r.matches += len(rule.Matches)
		for _, x := range rule.Matches {
			i := r.declaredAt(x.Quantity().Field)
			switch {
			case i >= 0:
			case rule.DeviceID != "":
				i = r.withID(rule.DeviceID)
			default:
				i = a.deviceAt(r, x.Device, x.Topic, senders[x.Topic], r.client)
			}
			if i < 0 {
				i = r.deviceOfValue(x.Topic, current.Sender{})
			}
			r.all[i].ensureDetails().addMatch(&rule, &x, a.isUnheardAlarm(stored[rule.Probe], &x))
		}
	}
}

// isUnheardAlarm reports whether a match is an alarm on a topic that only the rule hears, because no history keeps it.
func (a *API) isUnheardAlarm(p monitor.StoredProbe, m *probe.Match) bool {
	value := reading.Reading{Quantity: m.Quantity(), Text: m.Value}
	isAlarm := value.Detection() == reading.Alarm || isForAll(p, rule.IsAlarm)
	return isAlarm && !a.values.Keeps(m.Topic)
}

// addMatch adds a match and its finding. A critical match takes the place of the alarm that the same value gives.
func (x *details) addMatch(rule *monitor.RuleState, m *probe.Match, isAlarm bool) {
	x.matches = append(x.matches, DeviceMatch{rule.Probe, m.Readable(), rule.Severity, m.Since.UTC(), m.Device, m.Quantity().IsBattery()})
	f := judge.Finding{
		Trouble: judge.MatchesRule, Topic: m.Topic, Count: 1, Since: m.Since.UTC(), Last: m.Since.UTC(), Probe: rule.Probe,
		Condition: rule.Condition, Warning: rule.Severity == "warning", Found: cause.Words{Seen: m.Readable()},
	}
	hazard := m.Quantity().Hazard()
	if hazard == "" { // this spares a search for each of the thousands of matches that a gateway may have
		x.findings = append(x.findings, f)
		return
	}
	i := slices.IndexFunc(x.findings, func(a judge.Finding) bool {
		return a.Trouble == judge.HasAlarm && a.Topic == m.Topic && a.Hazard == hazard
	})
	if i < 0 && isAlarm {
		f.Hazard = hazard
		f.Detected = m.Quantity().Detected()
	}
	if i < 0 || f.Warning {
		x.findings = append(x.findings, f)
		return
	}
	f.Hazard = hazard
	f.Detected = x.findings[i].Detected
	f.Since = x.findings[i].Since
	x.findings[i] = f
}

// deviceWithTopic returns the index of the device that is known by a topic and not by a connection, or -1. name is a
// probe's name for the topic.
func (r *roster) deviceWithTopic(name, topic string) int32 {
	if i := r.zigbeeAt(topic); i >= 0 {
		return i
	}
	if i := r.namedUser(name, topic); i >= 0 {
		return i
	}
	if i, ok := r.others["heard:"+name]; ok && !r.all[i].isAtOtherBroker() {
		return i
	}
	return -1
}

// namedUser returns the index of the stored user that a rule's name for a topic names, or -1. A user with several
// devices does not say which one is meant. If the name is the whole topic, a level such as home or garage may equal a
// user by chance, so a user that has a client of its own does not count.
func (r *roster) namedUser(name, topic string) int32 {
	user := rule.NamedUser(name, "", func(user string) bool {
		i, ok := r.users[user]
		return ok && !r.all[i].group && (name != topic || r.all[i].reported.state == judge.Never || r.all[i].heardTopics() != nil)
	})
	if user == "" {
		return -1
	}
	return r.users[user]
}

// lacksSender reports whether only a search of the broker's activity and history can find the device of a match.
func (a *API) lacksSender(r *roster, m *probe.Match) bool {
	return r.deviceWithTopic(m.Device, m.Topic) < 0 && a.values.SenderAt(m.Topic) == current.Sender{}
}

// deviceAt returns the index of the device to which the values on a topic belong, or -1. As in a rule, a user that the
// topic names comes before the sender. client looks up a client identifier. from may be nil unless lacksSender is true.
func (a *API) deviceAt(r *roster, name, topic string, from *sender, client func(id string) int32) int32 {
	if i := r.deviceWithTopic(name, topic); i >= 0 {
		return i
	}
	last := a.values.SenderAt(topic)
	if last == (current.Sender{}) && from != nil {
		last.Client = from.client
	}
	if i := r.listedSender(topic, last, client); i >= 0 {
		return i
	}
	if i, ok := r.users[name]; ok {
		return i
	}
	return client(name)
}

// identify implements rule.Options.Identify. The monitor puts the results into an alert.
func (a *API) identify(ctx context.Context, s *api.Server, m *probe.Match) (id, label string) {
	r, err := a.roster(ctx, s, time.Second/2)
	if err != nil { // the monitor is stopping
		return "", ""
	}
	i := r.namedBy(m)
	if i < 0 && m.DeviceID == "" {
		var from *sender
		if a.lacksSender(r, m) {
			from = new(senderCache).find(ctx, s.Broker(), a.recorded(), map[heardName]string{{}: m.Topic})[m.Topic]
		}
		i = a.deviceAt(r, m.Device, m.Topic, from, r.findClient)
	}
	if i < 0 {
		return "", ""
	}
	return r.all[i].id(), a.labelOf(r, i, m)
}

// namedBy returns the index of the device that a match names by its declared value or its ID, or -1.
func (r *roster) namedBy(m *probe.Match) int32 {
	if i := r.declaredAt(m.Quantity().Field); i >= 0 || m.DeviceID == "" {
		return i
	}
	return r.withID(m.DeviceID)
}

func (e *entry) matches() []DeviceMatch {
	if e.details == nil {
		return nil
	}
	return e.details.matches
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
