package devices

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// A gateway may stay connected when its radio fails, and only set an availability that its devices share to offline, as
// Z-Wave JS UI does. That is one fault of the gateway, and not one of each device.

// applySharedAvailability makes the gateways offline whose shared availability says so, and cuts their devices off.
func (r *roster) applySharedAvailability(values declared.Values) {
	for _, i := range r.gateways {
		if e := &r.all[i]; e.Connected && !e.connectsForEachRun() {
			r.applyToGateway(e, values)
		}
	}
	for _, i := range r.detectors { // their gateway is not listed
		e := &r.all[i]
		if e.source == fromDeclaration && e.reported.state == judge.Offline && slices.ContainsFunc(r.sharedAvailability(e, values), isOff) {
			e.blameGateway()
		}
	}
}

func (r *roster) applyToGateway(e *entry, values declared.Values) {
	g := e.asGateway()
	var offline []*current.Value
	for _, i := range g.detectors {
		for _, v := range r.sharedAvailability(&r.all[i], values) {
			if !isOff(v) {
				g.availableSince = max(g.availableSince, v.Changed.Unix())
			} else if r.all[i].reported.state == judge.Offline {
				offline = append(offline, v)
			}
		}
	}
	if offline == nil || slices.ContainsFunc(e.children(), func(i int32) bool { return r.all[i].reported.state == judge.Online }) {
		return
	}
	g.isUnavailable = true
	lastValue := r.lastValueBehind(e, values)
	valid := slices.IndexFunc(offline, func(v *current.Value) bool { return !e.mayBeOldWill(v, lastValue) })
	if valid < 0 {
		return
	}
	since := max(offline[valid].Changed.Unix(), e.connectedAt())
	e.setStatus(clientStatus(clientEvidence{isConnected: true, isUnavailable: true, since: since}))
	for _, i := range e.children() {
		if child := &r.all[i]; child.reported.state == judge.Offline {
			child.blameGateway()
		}
	}
}

// blameGateway notes that a device is offline only because its gateway is unavailable.
func (e *entry) blameGateway() {
	evidence := childEvidence{isGatewayUnavailable: true, hasAvailability: true, since: e.reported.since, lastValue: e.reported.lastSeen}
	e.setStatus(childStatus(evidence))
}

func isOff(v *current.Value) bool { return v.Text == declared.Off }

// sharedAvailability returns the values of the availability topics that a device shares with others.
func (r *roster) sharedAvailability(e *entry, values declared.Values) []*current.Value {
	return e.availability(values, func(source *declared.Entity, _ *current.Value) bool { return r.declarations.IsShared(source) })
}

// availability returns those values of a device's availability topics that pass a test.
func (e *entry) availability(values declared.Values, test func(*declared.Entity, *current.Value) bool) (all []*current.Value) {
	if e.declared() == nil {
		return nil
	}
	for _, entity := range e.declared().entities {
		for _, source := range entity.Availability {
			if v := values[source.Field]; v != nil && test(source, v) && !slices.Contains(all, v) {
				all = append(all, v)
			}
		}
	}
	return all
}

// lastValueBehind returns when a gateway last sent a value of one of its devices, in Unix seconds.
func (r *roster) lastValueBehind(gateway *entry, values declared.Values) (last int64) {
	for _, i := range gateway.children() {
		x := r.all[i].declared()
		if x == nil {
			continue
		}
		for _, entity := range x.entities {
			if v := values[entity.Field]; v != nil {
				last = max(last, v.At.Unix())
			}
		}
	}
	return last
}

// lateWillLimit is how long after a restart the broker may publish the will of the old connection, whose keep alive
// must expire first.
const lateWillLimit = 20 * time.Minute

// overruleLateWills takes back the will of a gateway's old connection, if values of its devices have followed. Such a
// will arrives soon after the new connection has begun, has the topic of that connection's will, and replaces its
// "online". Any other "offline" counts.
func (j *declaredJoin) overruleLateWills(gateway *entry, devices []entry) {
	if !gateway.Connected || gateway.Will == nil {
		return
	}
	lastValue := j.lastValueBehind(gateway, j.values)
	connected := timeOf(gateway.connectedAt())
	isGatewayWill := func(_ *declared.Entity, v *current.Value) bool {
		replacesOnline := isOff(v) && v.Sender.Client == gateway.ID && v.Changed.Equal(v.At)
		return v.IsWill && v.Topic == string(gateway.Will.Topic()) && replacesOnline
	}
	for i := range devices {
		for _, v := range devices[i].availability(j.values, isGatewayWill) {
			isSoonAfter := !v.At.Before(connected) && v.At.Sub(connected) < lateWillLimit
			if isSoonAfter && lastValue > v.At.Unix() {
				v.Text = declared.On // j.values holds copies
				v.Changed = connected
			}
		}
	}
}

// mayBeOldWill reports whether an "offline" of a connected gateway may be the will of an earlier connection. If it is
// only known as a retained message, an unretained one may have taken it back.
func (e *entry) mayBeOldWill(v *current.Value, lastValue int64) bool {
	at := v.At.Unix()
	if at > e.connectedAt() && v.Sender.Client != "" {
		return v.Sender.Client != e.ID
	}
	return lastValue > at || (v.Source.IsRetained() && at < e.connectedAt())
}
