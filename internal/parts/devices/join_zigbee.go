package devices

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

// The topics of zigbee2mqtt.
const (
	zigbeeBase   = "zigbee2mqtt/" // the default
	gatewayState = "bridge/state"
	gatewayList  = "bridge/devices"
	availability = "/availability"
)

// These constants limit how much Zigbee data is accepted. Without limits, any client that is allowed to publish a
// device list could invent any number of gateways and devices.
const (
	maxGateways = 20
	maxZigbee   = 5000 // devices per gateway
)

// zigbeeCache caches a gateway's parsed device list and the times of its devices' last messages between rosters.
type zigbeeCache struct {
	list, info edition
	devices    []zigbeeDevice
	isList     bool // the message with the devices is a valid JSON array
	signs      signsOfLife
}

// edition identifies a version of a retained message by its time and size.
type edition struct {
	since int64
	size  int
}

// editionOf returns the version of the retained message m, which may be nil. The result young is true if m is too
// recent for the version to be reliable. Times have a resolution of one second, so a message that replaces m right away
// could get the same version.
func editionOf(m *broker.RetainedInfo, now time.Time) (e edition, young bool) {
	if m == nil {
		return e, false
	}
	return edition{m.Since.Unix(), m.Size}, now.Sub(m.Since) < 2*time.Second
}

func retained(b *broker.Broker, name string) *broker.RetainedInfo {
	return b.RetainedLevel(name).Message
}

// baseOf extracts the base topic of zigbee2mqtt from the topic of its will. It returns "" for any other will.
func baseOf(will string) string {
	if !strings.HasSuffix(will, "/"+gatewayState) || len(will) > maxText {
		return ""
	}
	return strings.Clone(strings.TrimSuffix(will, gatewayState))
}

// saysOnline is reading.SaysOnline for callers that take an unknown state for offline.
func saysOnline(payload []byte) bool {
	online, _ := reading.SaysOnline(payload)
	return online
}

// addZigbee adds the devices of each zigbee2mqtt gateway. gateways holds each gateway's last connection, by base topic.
func (a *API) addZigbee(ctx context.Context, r *roster, b *broker.Broker, gateways map[string]*visit) {
	for _, base := range a.updateZigbee(ctx, b, slices.Sorted(maps.Keys(gateways)), r.at) {
		n := r.networkOf(b, base, gateways[base])
		first := len(r.all)
		r.addNetwork(b, n, a.joined.zigbee[base])
		detectors := &r.detectors
		if n.sender >= 0 {
			g := r.ensureGateway(n.sender)
			g.base = base
			detectors = &g.detectors
		}
		for i := first; i < len(r.all); i++ {
			if r.all[i].isDetector() {
				*detectors = append(*detectors, int32(i))
			}
		}
	}
}

// network is what is known about the gateway of a Zigbee network.
type network struct {
	base      string
	sender    int32 // the index of the gateway, or -1
	isParent  bool  // its devices are listed below it, because it does not share its user
	isRemoved bool  // its user was removed
	reachable bool
	lostAt    int64
}

// networkOf finds the gateway of a base topic. last is its most recent connection, or nil.
func (r *roster) networkOf(b *broker.Broker, base string, last *visit) network {
	n := network{base: base, sender: r.gateway(base, last), reachable: true}
	if n.sender >= 0 {
		n.isParent = true
		n.reachable = r.all[n.sender].Connected
		n.lostAt = r.all[n.sender].reported.lastSeen
		return n
	}
	state := retained(b, base+gatewayState)
	if state != nil {
		n.reachable = saysOnline(state.Message().Payload)
		n.lostAt = state.Since.Unix()
	}
	if last == nil {
		return n
	}
	n.sender = r.lookUp("client", last.Client)
	hasReturned := state != nil && n.reachable && state.Since.UnixMilli() > last.Ended // through a bridge
	switch {
	case n.sender >= 0 && r.all[n.sender].Connected: // its state may be a late will
		n.reachable = true
	case n.sender >= 0 && last.Ended != 0 && n.reachable && !hasReturned: // a disabled user leaves no will
		n.reachable = false
		n.lostAt = last.Ended / 1000
	case n.sender < 0 && last.Ended != 0 && last.UserID != 0 && !hasReturned:
		n.isRemoved = true
		n.reachable = false
		n.lostAt = last.Ended / 1000
	}
	return n
}

// updateZigbee reads the lists and the signs of life of the default base topic and the given ones. It returns the base
// topics that have a list. The caller holds a.joined.mu.
func (a *API) updateZigbee(ctx context.Context, b *broker.Broker, bases []string, now time.Time) (listed []string) {
	others := slices.DeleteFunc(bases, func(base string) bool { return base == zigbeeBase })
	before := a.joined.zigbee
	a.joined.zigbee = map[string]*zigbeeCache{}
	for _, base := range append(others, zigbeeBase) { // the last one takes a user that no other has taken
		list := retained(b, base+gatewayList)
		info := retained(b, base+"bridge/info")
		if list == nil || (len(a.joined.zigbee) >= maxGateways && base != zigbeeBase) {
			continue
		}
		z := before[base]
		ofList, youngList := editionOf(list, now)
		ofInfo, youngInfo := editionOf(info, now)
		if z == nil {
			z = new(zigbeeCache)
		}
		if z.list != ofList || z.info != ofInfo || youngList || youngInfo {
			z.list = ofList
			z.info = ofInfo
			z.devices = readList(list, info)
			z.isList = len(z.devices) > 0 || (list.Size < 1<<16 && json.Unmarshal(list.Message().Payload, new([]struct{})) == nil)
			z.signs.follow(base, z.devices, list.Since)
		}
		a.joined.zigbee[base] = z
		a.hearZigbee(ctx, b, base, &z.signs)
		listed = append(listed, base)
	}
	return listed
}

// addNetwork adds the devices of one zigbee2mqtt gateway.
func (r *roster) addNetwork(b *broker.Broker, of network, z *zigbeeCache) {
	if of.isParent {
		r.all[of.sender].more().gateway = of.base
	}
	for n, d := range z.devices {
		e := entry{name: d.Name, source: fromZigbee, rare: &rare{topic: of.base + d.Name}}
		if of.base != zigbeeBase { // two networks may have the same names
			e.name = e.rare.topic
		}
		if _, twice := r.others[e.id()]; twice {
			continue
		}
		e.rare.definition = &z.devices[n].Definition
		e.rare.address = d.Address
		m := retained(b, e.rare.topic+availability)
		e.rare.hasAvailability = m != nil && !d.untracked
		e.rare.isUntracked = d.Disabled || (m != nil && snapshot.IsImported(m))
		e.rare.isGatewayRemoved = of.isRemoved
		evidence := childEvidence{isGatewayDisconnected: !of.reachable, gatewayLeft: of.lostAt, lastValue: z.signs.heard(e.rare.topic)}
		if e.rare.hasAvailability && !e.rare.isUntracked {
			evidence.hasAvailability = true
			evidence.isAvailable = saysOnline(m.Message().Payload)
			evidence.since = cmp.Or(z.signs.devices[e.rare.topic].offline, m.Since).Unix()
		}
		e.setStatus(childStatus(evidence))
		i := r.add(e)
		r.others[e.id()] = i
		if of.isParent {
			r.adopt(of.sender, i)
		} else {
			e.rare.gatewayClient = of.sender + 1
		}
	}
}

// gateway returns the index of the zigbee2mqtt gateway with the given base topic, or -1. The parameter last is the
// gateway's most recent connection, or nil; its client identifier is used to find the device. If that fails and base is
// the default base topic, a stored user of the kind zigbee2mqtt is chosen instead.
func (r *roster) gateway(base string, last *visit) int32 {
	found := int32(-1)
	for i := range r.all {
		e := &r.all[i]
		taken := e.rare != nil && e.rare.gateway != ""
		if e.source == dropped || e.group || e.parent != 0 || taken {
			continue
		}
		if last != nil && e.ID == last.Client {
			return int32(i)
		}
		isFallback := base == zigbeeBase && e.user != nil && e.user.Kind == "zigbee2mqtt"
		if isFallback && (found < 0 || e.Connected) {
			found = int32(i)
		}
	}
	return found
}
