package devices

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// tier moves rows that would crowd the list behind the others, in the order "problems".
type tier uint8

const (
	ordinary tier = iota
	leftover      // one of a user's many offline clients, or their group; some apps take a new identifier at each start
	dormant       // it was only heard, and not for a long time, like the radio sensor of a passing car
)

// setTiers finds the rows that come last. A device is dormant after the time keep, unless that is 0.
func (r *roster) setTiers(keep time.Duration, rules []monitor.StoredProbe) {
	hasRule := map[string]bool{}
	for _, p := range rules {
		hasRule[r.deviceOfRule(p)] = true
	}
	mayComeLast := func(e *entry) bool {
		isWatched := e.probe != nil || (len(rules) > 0 && hasRule[e.id()])
		return e.attention == judge.Fine && !e.isKnownDetector() && !isWatched
	}
	offline := map[string][]int32{} // by user
	for i := range r.all {
		switch e := &r.all[i]; {
		case keep > 0 && e.wasOnlyHeardBefore(r.at.Add(-keep)) && mayComeLast(e):
			e.tier = dormant
		case e.source == fromClient && !e.Connected && e.User != "" && e.children() == nil && mayComeLast(e):
			offline[e.User] = append(offline[e.User], int32(i))
		}
	}
	for _, some := range offline {
		if len(some) < manySessions {
			continue
		}
		for _, i := range some {
			r.all[i].tier = leftover
		}
		if group := r.all[some[0]].parent; group != 0 && mayComeLast(&r.all[group-1]) {
			r.all[group-1].tier = leftover
		}
	}
}

// wasOnlyHeardBefore reports whether only its messages tell the state of a device, and the last one came before t.
func (e *entry) wasOnlyHeardBefore(t time.Time) bool {
	return e.isBehindGateway() && !e.details.hasAvailability && e.reported.lastSeen != 0 && e.reported.lastSeen < t.Unix()
}

// deviceOfRule returns the id of the device that a stored rule was made for, or "".
func (r *roster) deviceOfRule(p monitor.StoredProbe) string {
	if i := r.declaredAt(cmp.Or(p.Field...)); i >= 0 { // it may have been renamed
		return r.all[i].id()
	}
	return p.Device
}
