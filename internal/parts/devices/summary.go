package devices

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/uptime"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
)

// summary describes the whole fleet, regardless of a list's filters.
type summary struct {
	Roles  []DeviceRole  `json:"roles,omitempty" doc:"The 20 most frequent first roles, excluding dormant devices. Only for administrators."`
	Causes []DeviceCause `json:"causes,omitempty" doc:"Why devices need attention, most severe first; at most 20, but hazards are always included."`
	Common *DevicesAlike `json:"common,omitempty" doc:"What the devices that need attention have in common, if there are at least 3."`
	Outage *DevicesAlike `json:"outage,omitempty" doc:"The largest group of devices that went offline together in the last 24 hours and are still offline. Dropped connections take precedence."`

	Dormant DeviceCounts `json:"dormant,omitzero" doc:"The dormant devices of the whole list."`

	Findings  int        `json:"findings,omitempty" doc:"Number of findings listed by the trouble operation, including findings that need no attention but excluding health checks."`
	Strangers []Stranger `json:"strangers,omitempty" doc:"Clients that were refused in the last hour and are not listed as devices; at most 100."`
}

// DeviceRole counts the devices of a role.
type DeviceRole struct {
	Role string `json:"role" doc:"Empty: devices without a role."`
	DeviceCounts
}

// DevicesAlike says what some devices have in common.
type DevicesAlike struct {
	Count  int           `json:"count"`
	From   time.Time     `json:"from,omitzero" doc:"When the first of them went offline. Absent if they did not go offline together."`
	To     time.Time     `json:"to,omitzero" doc:"When the last of them went offline."`
	Cause  string        `json:"cause,omitempty" doc:"Why most of them went offline."`
	Role   string        `json:"role,omitempty" doc:"The role of most of them. Only for administrators."`
	Traits []DeviceTrait `json:"traits,omitempty" doc:"Traits shared by most of these devices and few others."`
	cutOff bool          // an outage of devices that were cut off
}

// DeviceTrait is a property that distinguishes a group of devices from the rest.
type DeviceTrait struct {
	Kind    string  `json:"kind" doc:"attribute, role, network, user, or location (of the probe)."`
	Value   string  `json:"value"`
	Percent float64 `json:"percent" doc:"Percentage of these devices."`
	Others  float64 `json:"others_percent" doc:"Percentage of the other devices."`
}

// leavesOut reports whether a device that went offline during the outage x does not belong to it.
func (x *DevicesAlike) leavesOut(e *entry) bool { return e.sleeps || (x.cutOff && e.leftCleanly()) }

func (x *DevicesAlike) sentence() string {
	traits := each(x.Traits, func(t DeviceTrait) string { return t.Kind + " " + t.Value })
	text := phrase.Count(x.Count, "device") + " went offline together"
	if traits != nil {
		text += ", most of them with " + strings.Join(traits, " and ")
	}
	return fmt.Sprintf("%s; --from %s --to %s lists them", text, x.From.Format(time.RFC3339), x.To.Format(time.RFC3339))
}

const (
	maxCounted   = 20   // roles, and causes
	fewestAlike  = 3    // fewer devices are not compared
	smallOutage  = 10   // fewer devices are an outage only if they are half of all
	maxCompared  = 1000 // the approximate sample size for each side of a comparison
	most         = 0.75
	outageWithin = 24 * time.Hour
)

func (r *roster) summary(admin bool) summary {
	if admin {
		return r.summaries[1]()
	}
	return r.summaries[0]()
}

func (r *roster) summarize(admin bool) (s summary) {
	var devices, troubled, left []int32
	role := new(DeviceRole)
	roles := map[string]*DeviceRole{"": role}
	for i := range r.all {
		e := &r.all[i]
		if e.group || !e.visibleTo(admin) {
			continue
		}
		if e.tier == dormant {
			s.Dormant.add(e)
			continue
		}
		devices = append(devices, int32(i))
		if e.attention != 0 {
			troubled = append(troubled, int32(i))
		}
		if e.hasLeft() && !e.sleeps && e.stateSince > r.at.Add(-outageWithin).Unix() {
			left = append(left, int32(i))
		}
		if name := e.role(); admin && name != role.Role {
			if roles[name] == nil {
				roles[name] = &DeviceRole{Role: name}
			}
			role = roles[name]
		}
		role.add(e)
	}
	for _, x := range roles {
		if admin && x.All > 0 {
			s.Roles = append(s.Roles, *x)
		}
	}
	slices.SortFunc(s.Roles, func(a, b DeviceRole) int { return cmp.Or(b.All-a.All, cmp.Compare(a.Role, b.Role)) })
	s.Roles = s.Roles[:min(len(s.Roles), maxCounted)]
	if len(troubled) >= fewestAlike {
		s.Common = r.compare(troubled, devices, admin)
	}
	outage := r.outage(left, len(devices))
	if outage != nil {
		s.Outage = r.compare(outage, devices, admin)
		s.Outage.cutOff = !slices.ContainsFunc(outage, func(i int32) bool { return r.all[i].leftCleanly() })
	}
	s.Causes = r.causes(troubled, outage, devices, admin)
	s.Strangers = strangersOf(r.strangers, r.at, admin)
	for i := range r.findings {
		if f := &r.findings[i]; !f.IsOfOwnClient() && f.Gravity(r.at) >= 0 {
			s.Findings++
		}
	}
	return s
}

// leftCleanly reports whether the device's last connection ended in an orderly way, rather than through a fault.
func (e *entry) leftCleanly() bool { return e.cause != "" && !uptime.IsBroken(e.cause) }

// outage detects a common outage. Given the offline devices and the size of the fleet, it returns the devices that went
// offline together, or nil if they are too few.
//
// It first considers only broken connections. Otherwise a larger wave of orderly disconnects, such as at a broker's
// shutdown, could hide the outage.
func (r *roster) outage(left []int32, all int) []int32 {
	cutOff := slices.DeleteFunc(slices.Clone(left), func(i int32) bool { return r.all[i].leftCleanly() })
	for _, candidates := range [][]int32{cutOff, left} {
		if some := r.together(candidates); len(some) >= smallOutage || (len(some) >= fewestAlike && 2*len(some) >= all) {
			return some
		}
	}
	return nil
}

// together returns the subset of the given devices that went offline at about the same time, or nil.
func (r *roster) together(some []int32) []int32 {
	left := slices.DeleteFunc(slices.Clone(some), func(i int32) bool { return !r.all[i].hasLeft() })
	times := each(left, func(i int32) int64 { return r.all[i].stateSince })
	from, to, ok := judge.Together(times, 0)
	if !ok {
		return nil
	}
	return slices.DeleteFunc(left, func(i int32) bool { return r.all[i].stateSince < from || r.all[i].stateSince > to })
}

// compare returns the traits that distinguish a subset of the devices from the rest. Both slices hold indexes into
// r.all, in ascending order.
func (r *roster) compare(some, all []int32, admin bool) *DevicesAlike {
	x := &DevicesAlike{Count: len(some)}
	if together := r.together(some); float64(len(together)) >= most*float64(len(some)) {
		from := r.all[together[0]].stateSince
		to := int64(0)
		for _, i := range together {
			from = min(from, r.all[i].stateSince)
			to = max(to, r.all[i].stateSince)
		}
		x.From = timeOf(from)
		x.To = timeOf(to)
	}
	x.Cause = r.ofMost(some, func(e *entry) string { return e.cause })
	if admin {
		x.Role = r.ofMost(some, (*entry).role)
	}
	others := make([]int32, 0, len(all)-len(some))
	rest := some
	for _, i := range all {
		if len(rest) > 0 && rest[0] == i {
			rest = rest[1:]
		} else {
			others = append(others, i)
		}
	}
	common := monitor.Common(r.sample(some, admin), r.sample(others, admin))
	x.Traits = each(common, func(t monitor.CommonTrait) DeviceTrait { return DeviceTrait{t.Kind, t.Value, t.Silent, t.Others} })
	return x
}

// ofMost returns the value that at least three quarters of the given devices share, or "".
func (r *roster) ofMost(some []int32, value func(*entry) string) string {
	have := map[string]int{}
	for _, i := range some {
		have[value(&r.all[i])]++
	}
	maps.DeleteFunc(have, func(_ string, n int) bool { return float64(n) < most*float64(len(some)) })
	for x := range have {
		return x
	}
	return ""
}

// sample returns the traits of a sample of the given devices. It samples by a hash of each device's searchable text, so
// that all nodes choose the same devices.
func (r *roster) sample(some []int32, admin bool) (all []map[string][]string) {
	step := uint32(len(some)/maxCompared + 1)
	for _, i := range some {
		e := &r.all[i]
		if step > 1 && hashOf(r.texts[e.text.from:e.text.stored])%step != 0 {
			continue
		}
		of := map[string][]string{}
		if network := monitor.NetworkOf(e.Address); network != "" {
			of["network"] = []string{network}
		}
		if e.source == fromClient && e.User != "" {
			of["user"] = []string{e.User}
		}
		if e.probe != nil {
			of["location"] = []string{e.probe.Location}
		}
		if e.user != nil && admin {
			of["role"] = e.user.Roles
			of["attribute"] = []string{}
			for _, x := range e.user.Attributes {
				of["attribute"] = append(of["attribute"], x.Name+"="+x.Value)
			}
		}
		all = append(all, of)
	}
	return all
}

// hashOf returns the FNV-1a hash of name without its lowest 8 bits, which depend too directly on the last character.
func hashOf(name []byte) uint32 {
	h := fnv.New32a()
	h.Write(name)
	return h.Sum32() >> 8
}
