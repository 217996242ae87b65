package monitor

import (
	"cmp"
	"hash/crc32"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// CommonTrait is a property that most silent devices share and few working devices have.
type CommonTrait struct {
	Kind   string  `json:"kind" doc:"location (where the probe runs), broker (URL), topic (topic prefix), network, user or since (when the devices went silent together)."`
	Value  string  `json:"value"`
	Silent float64 `json:"silent_percent" doc:"Percentage of silent devices with this trait."`
	Others float64 `json:"others_percent" doc:"Percentage of other devices with this trait."`
}

const (
	fewestSilent = 3    // fewer silent devices are not compared
	maxCompared  = 1000 // sample size, for silent and for working devices
	mostOfSilent = 0.75
	fewOfOthers  = 0.25
)

// traits holds the known properties of one device, or of several devices with the same properties.
type traits struct {
	devices int
	of      map[string][]string // values by CommonTrait.Kind; "topic" has one value for each topic prefix
	heard   time.Time           // when it fell silent
	usual   time.Duration
}

// commonTraits returns the properties that most silent devices share and few other devices have, at most one of each
// kind.
func commonTraits(silent, others []traits) (all []CommonTrait) {
	for _, kind := range []string{"location", "broker", "topic", "attribute", "role", "network", "user"} {
		have, known := countTraits(silent, kind)
		otherHave, otherKnown := countTraits(others, kind)
		if otherKnown == 0 {
			continue // nothing to compare with
		}
		best := ""
		for value, n := range have {
			commonInSilent := float64(n) >= mostOfSilent*float64(known)
			rareInOthers := float64(otherHave[value]) <= fewOfOthers*float64(otherKnown)
			if !commonInSilent || !rareInOthers {
				continue
			}
			// Prefer the more frequent value, then the longer value, then the value that sorts first.
			if cmp.Or(cmp.Compare(n, have[best]), cmp.Compare(len(value), len(best)), cmp.Compare(best, value)) > 0 {
				best = value
			}
		}
		if best != "" && known >= fewestSilent && 2*known >= len(silent) {
			all = append(all, CommonTrait{kind, best, share(have[best], known), share(otherHave[best], otherKnown)})
		}
	}
	return append(all, commonMoment(silent)...)
}

// Common returns the properties that most devices in the first list share and few devices in the second list have. Each
// device is a map from a CommonTrait.Kind to the device's values of that kind.
func Common(some, others []map[string][]string) []CommonTrait {
	var both [2][]traits
	for i, devices := range [][]map[string][]string{some, others} {
		for _, of := range devices {
			both[i] = append(both[i], traits{devices: 1, of: of})
		}
	}
	return commonTraits(both[0], both[1])
}

// NetworkOf returns the /24 (IPv4) or /64 (IPv6) network of an "ip:port" address, or "" if the address is invalid.
func NetworkOf(address string) string {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return ""
	}
	ip := a.Addr().Unmap().WithZone("")
	bits := 24
	if ip.Is6() {
		bits = 64
	}
	return netip.PrefixFrom(ip, bits).Masked().String()
}

// countTraits examines one kind of property. It returns the number of devices with each value, and the number of
// devices for which the property is known.
func countTraits(some []traits, kind string) (have map[string]int, known int) {
	have = map[string]int{}
	for _, x := range some {
		for _, value := range x.of[kind] {
			have[value] += x.devices
		}
		if x.of[kind] != nil {
			known += x.devices
		}
	}
	return have, known
}

func share(n, of int) float64 { return math.Round(float64(n) / float64(of) * 100) }

// commonMoment returns a "since" trait if most of the devices fell silent at about the same time, and otherwise nil.
func commonMoment(silent []traits) []CommonTrait {
	var heard []int64
	var usual []time.Duration
	for _, x := range silent {
		if !x.heard.IsZero() {
			heard = append(heard, x.heard.Unix())
			usual = append(usual, x.usual)
		}
	}
	most := int(math.Ceil(mostOfSilent * float64(len(silent))))
	if len(heard) < max(most, fewestSilent) {
		return nil
	}
	slices.Sort(usual)
	// Devices that lose their network together were heard at different times before.
	from, to, ok := judge.Together(heard, usual[len(usual)/2])
	together := slices.DeleteFunc(heard, func(at int64) bool { return at < from || at > to })
	if !ok || len(together) < most {
		return nil
	}
	return []CommonTrait{{"since", time.Unix(to, 0).UTC().Format(time.RFC3339), share(len(together), len(silent)), 0}}
}

// sampleRank returns a pseudo-random rank for sampling devices. The rank depends only on the name, so the sample stays
// the same as long as the devices do.
func sampleRank(device string) float64 { return -float64(crc32.ChecksumIEEE([]byte(device))) }

// traitsOf returns the known properties of the given devices. b may be nil.
func traitsOf(m *monitor.Monitor, states []monitor.State, b *broker.Broker, some []rankedDevice) (all []traits) {
	targets := map[string]string{}
	for _, x := range states {
		targets[x.Probe] = x.Target
	}
	ends := map[string]string{} // address of the last connection that broke, by client identifier
	if b != nil {
		for _, e := range slices.Backward(b.RecentFailures("")) {
			ends[e.ClientID] = e.Address
		}
	}
	for _, d := range findDevices(m, some) {
		x := traits{1, map[string][]string{"location": {d.Location}}, d.Heard, d.Usual}
		if d.State == track.DeviceOffline {
			x.heard = d.Since
		}
		if d.Longer {
			x.heard = time.Time{}
		}
		if target := targets[d.Probe]; target != "" {
			x.of["broker"] = []string{target}
		}
		if d.Topic != "" {
			x.of["topic"] = []string{}
		}
		for i, c := range d.Topic {
			if c == '/' && i > 0 {
				x.of["topic"] = append(x.of["topic"], d.Topic[:i+1])
			}
		}
		if b != nil {
			x.addClient(b, d.Device, ends)
		}
		all = append(all, x)
	}
	return all
}

// addClient looks for an MQTT client with the same name as the device. If the broker knows such a client, addClient
// adds the client's user name and network to x. The parameter ends maps each client ID to the address of its last
// broken connection.
func (x *traits) addClient(b *broker.Broker, device string, ends map[string]string) {
	for _, id := range []string{device, device[strings.LastIndexByte(device, '/')+1:]} {
		i, _ := b.Session(id)
		if i.Username != "" {
			x.of["user"] = []string{i.Username}
		}
		if network := NetworkOf(cmp.Or(i.Address, ends[id])); network != "" {
			x.of["network"] = []string{network}
			return
		}
	}
}

// heardByAgents returns traits for the working devices that only agents monitor. Agents report how many such devices
// each probe has, but no details. The parameter probes is a pattern for probe names; "" matches every probe.
func heardByAgents(states []monitor.State, probes string) (all []traits) {
	for _, x := range states {
		for _, p := range x.Places {
			if !x.Elsewhere || p.Last == nil || (probes != "" && !alert.Like(probes, x.Probe)) {
				continue
			}
			if n := int(p.Last.Values["devices"]) - len(p.Last.Silent); n > 0 {
				all = append(all, traits{devices: n, of: map[string][]string{"location": {p.Location}, "broker": {x.Target}}})
			}
		}
	}
	return all
}
