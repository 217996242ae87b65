package devices

import (
	"slices"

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
	valid := slices.IndexFunc(offline, func(v *current.Value) bool { return !e.willEvidence(v, lastValue).mayBeOldWill() })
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

// overruleLateWills sets the availability of a gateway's devices back to online where a late will has changed it.
func (j *declaredJoin) overruleLateWills(gateway *entry, devices []entry) {
	if !gateway.Connected || gateway.Will == nil {
		return
	}
	lastValue := j.lastValueBehind(gateway, j.values)
	isLateWill := func(_ *declared.Entity, v *current.Value) bool {
		return gateway.willEvidence(v, lastValue).isLateWill()
	}
	for i := range devices {
		for _, v := range devices[i].availability(j.values, isLateWill) {
			v.Text = declared.On // j.values holds copies
			v.Changed = timeOf(gateway.connectedAt())
		}
	}
}

// willEvidence describes v, which is the value of an availability topic of the connected client e.
func (e *entry) willEvidence(v *current.Value, lastValue int64) willEvidence {
	return willEvidence{
		connectedAt:   e.connectedAt(),
		at:            v.At.Unix(),
		lastValue:     lastValue,
		isOffline:     isOff(v),
		changedState:  v.Changed.Equal(v.At),
		isRetained:    v.Source.IsRetained(),
		isWill:        v.IsWill,
		hasSender:     v.Sender.Client != "",
		isFromClient:  v.Sender.Client == e.ID,
		hasWill:       e.Will != nil,
		isOnWillTopic: e.Will != nil && v.Topic == string(e.Will.Topic()),
	}
}
