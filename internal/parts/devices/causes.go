package devices

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceCause is a group of devices that need attention for the same reason. Devices with an alert are grouped by their
// gateway, by a common outage, or by their probe.
type DeviceCause struct {
	Attention string        `json:"attention"`
	Reason    string        `json:"reason,omitempty" doc:"The reason for the devices' problem, or the condition of their rule. Absent if attention is alert."`
	Title     string        `json:"title,omitempty" doc:"The phrase that follows the device names, such as: cannot connect."`
	Hazard    string        `json:"hazard,omitempty" doc:"What their detectors report: smoke, gas, carbon monoxide or a leak."`
	Detected  string        `json:"detected,omitempty" doc:"The word for the hazard in texts. It is water for a discovered moisture sensor, which may measure rain."`
	Count     int           `json:"count"`
	Since     time.Time     `json:"since,omitzero" doc:"When the problem started for the first device."`
	Newest    time.Time     `json:"newest,omitzero" doc:"When the problem started for the last device."`
	First     DeviceRow     `json:"first" doc:"That device, or their gateway."`
	Names     []string      `json:"names" doc:"Names of the first three devices."`
	Probes    []string      `json:"probes,omitempty" doc:"The probes that report the devices missing, or the rules that they match."`
	Common    *DevicesAlike `json:"common,omitempty" doc:"What the devices have in common, if there are at least 3."`
	Denial    *HiddenDenial `json:"denial,omitempty" doc:"For an alert or a rule: one of the devices whose messages the ACL denies. That may be the cause."`
}

// HiddenDenial is a denial that a graver finding of its device would hide.
type HiddenDenial struct {
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	Problem DeviceProblem `json:"problem"`
}

// hiddenDenial returns the first denial of messages among some devices, or nil.
func (r *roster) hiddenDenial(some []int32, admin bool) *HiddenDenial {
	for _, i := range some {
		e := &r.all[i]
		for _, f := range e.verdictFindings() {
			if f.Trouble == judge.IsRejected && f.IsDenial() && !f.AllowedNow {
				return &HiddenDenial{e.id(), api.Shorten(e.name), problemOf(f.ShownTo(admin))}
			}
		}
	}
	return nil
}

// sharedCause is the key by which devices are grouped into a DeviceCause.
type sharedCause struct {
	attention judge.Attention
	reason    string // of the problem, or the name of the probe
	gateway   int32  // as entry.parent
	outage    bool
	rule      string // the probe that they match
	kind      cause.Kind
	title     string
	hazard    string // as in judge.Finding.Detected, so that rain does not hide a leak
}

// findingOf returns the finding for which a device is in the group.
func (c sharedCause) findingOf(e *entry) *judge.Finding {
	all := e.verdictFindings()
	return &all[slices.IndexFunc(all, func(f judge.Finding) bool { return f.Detected == c.hazard })]
}

func (r *roster) causeOfFinding(f *judge.Finding) sharedCause {
	c := sharedCause{attention: f.Attention(r.at), reason: f.Reason(), rule: f.Probe, kind: f.Cause.Kind, hazard: f.Detected}
	if f.Probe == "" { // a rule has one row
		c.title = f.Title(1)
	}
	return c
}

// causeOf returns why device i needs attention. outage lists the devices of a common outage, in ascending order.
func (r *roster) causeOf(i int32, outage []int32) sharedCause {
	e := &r.all[i]
	_, inOutage := slices.BinarySearch(outage, i)
	switch {
	case e.attention != judge.Alerted:
		return r.causeOfFinding(&e.verdictFindings()[0])
	case e.asGateway() != nil:
		return sharedCause{attention: judge.Alerted, gateway: i + 1}
	case e.isCutOff() && e.parent != 0:
		return sharedCause{attention: judge.Alerted, gateway: e.parent}
	case inOutage:
		return sharedCause{attention: judge.Alerted, outage: true}
	}
	return sharedCause{attention: judge.Alerted, reason: e.probe.Probe}
}

// causes groups the devices that need attention by cause, and returns the worst groups first. The three slices list the
// devices that need attention, the devices in a common outage, and the devices to compare each group with. Each slice
// holds indexes into r.all, in ascending order.
func (r *roster) causes(troubled, outage, all []int32, admin bool) (found []DeviceCause) {
	groups := map[sharedCause][]int32{}
	for _, i := range troubled {
		c := r.causeOf(i, outage)
		groups[c] = append(groups[c], i)
		hazards := []string{c.hazard}
		for _, f := range r.all[i].verdictFindings() { // one hazard must not hide another
			if f.Hazard != "" && !slices.Contains(hazards, f.Detected) {
				hazards = append(hazards, f.Detected)
				further := r.causeOfFinding(&f)
				groups[further] = append(groups[further], i)
			}
		}
	}
	gravity := func(c sharedCause) int { return c.findingOf(&r.all[groups[c][0]]).Gravity(r.at) }
	worst := slices.SortedFunc(maps.Keys(groups), func(a, b sharedCause) int {
		return cmp.Or(gravity(b)-gravity(a), len(groups[b])-len(groups[a]), cmp.Compare(a.reason, b.reason),
			cmp.Compare(b.gateway, a.gateway), cmp.Compare(groups[a][0], groups[b][0]), cmp.Compare(a.hazard, b.hazard))
	})
	for _, c := range worst {
		if len(found) >= maxCounted && c.hazard == "" {
			break
		}
		x := r.describeCause(c, groups[c], admin)
		if x.Count >= fewestAlike {
			x.Common = r.compare(groups[c], all, admin)
		}
		found = append(found, x)
	}
	return found
}

func (r *roster) describeCause(c sharedCause, some []int32, admin bool) DeviceCause {
	began := func(e *entry) int64 {
		if e.attention != judge.Alerted {
			return c.findingOf(e).Since.Unix()
		}
		return e.stateSince
	}
	first := r.first(some, 3, func(e *entry) int64 { return -cmp.Or(began(e), r.at.Unix()) })
	x := DeviceCause{
		Attention: c.attention.String(), Detected: c.hazard, Count: len(some), Since: timeOf(began(first[0])),
		First: r.row(first[0], admin), Names: each(first, func(e *entry) string { return api.Shorten(e.name) }),
	}
	x.Title = c.findingOf(first[0]).Title(len(some))
	if c.hazard != "" {
		x.Hazard = c.findingOf(first[0]).Hazard
		x.First.Problem = new(problemOf(*c.findingOf(first[0])))
	}
	if c.hazard == "" && (c.rule != "" || c.attention == judge.Alerted) {
		x.Denial = r.hiddenDenial(some, admin)
	}
	x.Newest = timeOf(began(r.first(some, 1, began)[0]))
	if c.gateway != 0 && r.all[c.gateway-1].visibleTo(admin) {
		x.First = r.row(&r.all[c.gateway-1], admin)
		x.Since = cmp.Or(x.First.Since, x.Since)
	}
	if c.attention != judge.Alerted {
		x.Reason = c.reason
		x.Probes = r.matchingRules(some)
		return x
	}
	probes := map[string]bool{}
	for _, i := range some {
		if e := &r.all[i]; e.details.overdue || e.details.missed { // a gateway needs no probe to be a finding
			probes[e.probe.Probe] = true
		}
	}
	x.Probes = slices.Sorted(maps.Keys(probes))
	return x
}
