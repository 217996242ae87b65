package devices

import (
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
)

// A device behind a gateway may be a stored user only for the sake of its roles and attributes. It never connects, but
// the topics of a rule name it.

// maxHeardTopics limits the topics of one such user.
const maxHeardTopics = 32

// addHeardUsers gives the users that have never connected the topics that name them under a rule on this broker.
func (a *API) addHeardUsers(r *roster, b *broker.Broker) {
	m := a.runningMonitor()
	isUnconnected := func(e entry) bool { return e.source == fromUser && e.reported.state == judge.Never }
	if m == nil || b == nil || !slices.ContainsFunc(r.all, isUnconnected) {
		return
	}
	isLocal := monitorpart.PointsTo(b, a.reach)
	var filters []string
	for _, x := range m.RulesUpTo(0) {
		if isLocal(x.Target) && x.DeviceID == "" && x.Subscribe != rule.WholeHome && !slices.Contains(filters, x.Subscribe) {
			filters = append(filters, x.Subscribe)
		}
	}
	if filters == nil {
		return
	}
	lastHeard := map[int32]int64{}
	for topic, at := range a.values.LastHeard() {
		for _, filter := range filters {
			if !track.IsDevice(filter, topic) {
				continue
			}
			i := r.namedUser(track.DeviceName(filter, topic), topic)
			if i < 0 || !isUnconnected(r.all[i]) || at.UnixMilli() <= r.removedAt(&r.all[i]) {
				continue
			}
			lastHeard[i] = max(lastHeard[i], at.Unix())
			if x := r.all[i].ensureDetails(); len(x.heardTopics) < maxHeardTopics {
				x.heardTopics = append(x.heardTopics, topic)
			}
			break
		}
	}
	for i, at := range lastHeard {
		r.all[i].setStatus(probeStatus(probeEvidence{state: track.DeviceHeard, lastHeard: at}))
	}
}

// heardTopics returns the topics of a user that is only heard, or nil.
func (e *entry) heardTopics() []string {
	if e.details == nil {
		return nil
	}
	return e.details.heardTopics
}
