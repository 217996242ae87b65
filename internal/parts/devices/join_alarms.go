package devices

import (
	"path"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// addAlarms gives each standing alarm to its device, and ends the alarms of devices that were removed.
func (a *API) addAlarms(r *roster, values declared.Values) {
	r.alarms = a.values.Revision()
	for _, v := range a.values.Alarms() {
		if a.isForgotten(r, &v) {
			a.values.Forget(&v)
			continue
		}
		i := r.declaredAt(v.Field)
		if !reading.IsDeclared(v.Field) && !r.replacesAlarm(&v, values) {
			i = r.deviceOfValue(v.Topic, v.Sender)
		}
		if i < 0 {
			continue
		}
		if v.Detected() == reading.Water {
			v.Text = v.Meaning()
		}
		r.all[i].addFinding(judge.Finding{
			Trouble: judge.HasAlarm, Hazard: v.Hazard(), Detected: v.Detected(), Value: v.Label() + " is " + v.Text, Topic: v.Topic,
			Count: 1, Since: v.AlarmSince, Last: v.At,
		})
	}
}

func (r *roster) replacesAlarm(v *current.Value, values declared.Values) bool {
	return r.zigbeeAt(v.Topic) < 0 && series.IsReplaced(r.declarations, v, values)
}

// forgetAlarm ends an alarm because a rule on this broker has forgotten its device.
func (a *API) forgetAlarm(target, topic, field string) {
	isLocal := monitorpart.PointsTo(a.values.Broker(), a.reach)
	for _, v := range a.values.Alarms() {
		if v.Topic == topic && v.Field == field && isLocal(target) {
			a.values.Mute(&v)
		}
	}
}

// isForgotten reports whether the stored user of a value was removed, or whether zigbee2mqtt has since published a
// list without its device.
func (a *API) isForgotten(r *roster, v *current.Value) bool {
	if r.zigbeeAt(v.Topic) >= 0 {
		return false
	}
	isListedSince := func(n zigbee.Network) bool {
		return strings.HasPrefix(v.Topic, n.Base) && n.ListedAt.Unix() >= v.At.Unix() && n.IsComplete
	}
	return slices.ContainsFunc(r.networks, isListedSince) || a.values.IsRemoved(v.Sender)
}

// zigbeeAt returns the index of the Zigbee device that has a topic, or -1. zigbee2mqtt can also send each value on a
// topic of its own, one level below.
func (r *roster) zigbeeAt(topic string) int32 {
	for _, name := range []string{topic, path.Dir(topic)} {
		if i, ok := r.others["zigbee:"+strings.TrimPrefix(name, zigbee.DefaultBase)]; ok && r.all[i].details.topic == name {
			return i
		}
	}
	return -1
}

// listedSender returns the index of the device to which the values on a topic belong, or -1. client looks up a client
// identifier.
func (r *roster) listedSender(topic string, from current.Sender, client func(id string) int32) int32 {
	if i := r.zigbeeAt(topic); i >= 0 {
		return i
	}
	if i, ok := r.users[from.User]; ok && !r.all[i].group {
		return i
	}
	return client(from.Client)
}

// deviceOfValue is like listedSender, but prefers a user that the topic names. If the sender is not listed, it adds a
// device with the name of the topic.
func (r *roster) deviceOfValue(topic string, from current.Sender) int32 {
	if i := r.namedUser(topic, topic); i >= 0 && r.zigbeeAt(topic) < 0 {
		return i
	}
	if i := r.listedSender(topic, from, r.client); i >= 0 {
		return i
	}
	e := entry{name: topic, source: fromProbe, details: &details{topic: topic}}
	e.setStatus(probeStatus(probeEvidence{state: track.DeviceHeard}))
	return r.ensureOther(e)
}
