package devices

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// The topics of zigbee2mqtt.
const (
	zigbeeBase   = "zigbee2mqtt/" // the default
	gatewayState = "bridge/state"
	availability = "/availability"
)

// Any client that may publish a list can make up gateways and devices.
const (
	maxGateways = 20
	maxZigbee   = 5000 // devices of one
)

// zigbeePast is how far back the history is asked when a device was last heard.
const zigbeePast = 31 * 24 * time.Hour

// zigbeeMemory spares each roster the parsing of a long list, and the reading of old messages.
type zigbeeMemory struct {
	list, info edition
	devices    []zigbeeDevice
	heard      map[string]int64 // Unix seconds, by topic
	after      uint64           // heard has the history up to this number
}

// edition tells the retained messages of a topic apart.
type edition struct {
	since int64
	size  int
}

// editionOf returns the edition of a message, which may be nil. Its time has whole seconds, so a young one may change.
func editionOf(m *broker.RetainedInfo, now time.Time) (e edition, young bool) {
	if m == nil {
		return e, false
	}
	return edition{m.Since.Unix(), m.Size}, now.Sub(m.Since) < 2*time.Second
}

func retained(b *broker.Broker, name string) *broker.RetainedInfo {
	return b.RetainedLevel(name).Message
}

// baseOf returns the base topic of the zigbee2mqtt that has a will with this topic, or "".
func baseOf(will string) string {
	if !strings.HasSuffix(will, "/"+gatewayState) || len(will) > maxText {
		return ""
	}
	return strings.Clone(strings.TrimSuffix(will, gatewayState))
}

// saysOnline reads a state of zigbee2mqtt, which is a word or an object.
func saysOnline(payload []byte) bool {
	var x struct{ State string }
	return string(payload) == "online" || (json.Unmarshal(payload, &x) == nil && x.State == "online")
}

// addZigbee adds the devices behind each zigbee2mqtt. gateways has their last visits, by base topic.
func (a *API) addZigbee(ctx context.Context, r *roster, b *broker.Broker, gateways map[string]*visit) {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(gateways)), func(base string) bool { return base == zigbeeBase })
	before := a.joined.zigbee
	a.joined.zigbee = map[string]*zigbeeMemory{}
	for _, base := range append(others, zigbeeBase) { // the last one takes a user that no other has taken
		list := retained(b, base+"bridge/devices")
		info := retained(b, base+"bridge/info")
		if list == nil || (len(a.joined.zigbee) >= maxGateways && base != zigbeeBase) {
			continue
		}
		z := before[base]
		ofList, youngList := editionOf(list, r.at)
		ofInfo, youngInfo := editionOf(info, r.at)
		if z == nil || z.list != ofList || z.info != ofInfo || youngList || youngInfo {
			z = &zigbeeMemory{list: ofList, info: ofInfo, devices: readList(list, info), heard: map[string]int64{}}
		}
		a.joined.zigbee[base] = z
		a.hearZigbee(ctx, b, base, z)
		r.addNetwork(b, base, z, r.gateway(base, gateways[base]))
	}
}

// addNetwork adds the devices behind one zigbee2mqtt. gateway is the index of that, or -1.
func (r *roster) addNetwork(b *broker.Broker, base string, z *zigbeeMemory, gateway int32) {
	reachable := true
	var lostAt int64
	if gateway >= 0 {
		r.all[gateway].more().gateway, reachable = base, r.all[gateway].Connected
		lostAt = r.all[gateway].lastSeen
	} else if m := retained(b, base+gatewayState); m != nil {
		reachable = saysOnline(m.Message().Payload)
		lostAt = m.Since.Unix()
	}
	for n, d := range z.devices {
		e := entry{name: d.Name, source: fromZigbee, told: judge.Unknown, rare: &rare{topic: base + d.Name, cutOff: !reachable}}
		if base != zigbeeBase { // two networks may have the same names
			e.name = e.rare.topic
		}
		if _, twice := r.others[e.id()]; twice {
			continue
		}
		e.rare.definition = &z.devices[n].Definition
		e.lastSeen = z.heard[e.rare.topic]
		switch m := retained(b, e.rare.topic+availability); {
		case !reachable:
			e.Since = lostAt
		case d.Disabled:
		case m != nil && !d.untracked && saysOnline(m.Message().Payload):
			e.told = judge.Online
			e.Since = m.Since.Unix()
		case m != nil && !d.untracked:
			e.told = judge.Offline
			e.Since = m.Since.Unix()
		}
		i := r.add(e)
		r.others[e.id()] = i
		if gateway >= 0 {
			r.adopt(gateway, i)
		}
	}
}

// gateway returns the index of the zigbee2mqtt with a base topic, or -1. It is the client of its last visit, which may
// be nil, or else a user of its kind.
func (r *roster) gateway(base string, last *visit) int32 {
	found := int32(-1)
	for i := range r.all {
		switch e := &r.all[i]; {
		case e.source == dropped || e.group || e.parent != 0 || (e.rare != nil && e.rare.gateway != ""):
		case last != nil && e.ID == last.Client:
			return int32(i)
		case base == zigbeeBase && e.user != nil && e.user.Kind == "zigbee2mqtt" && (found < 0 || e.Connected):
			found = int32(i)
		}
	}
	return found
}

// hearZigbee finds the last message of each device.
func (a *API) hearZigbee(ctx context.Context, b *broker.Broker, base string, z *zigbeeMemory) {
	hear := func(name string, at time.Time) { z.heard[name] = max(z.heard[name], at.Unix()) }
	of := recorder.Senders{Topics: map[string]bool{}}
	for _, d := range z.devices {
		of.Topics[base+d.Name] = true
		if m := retained(b, base+d.Name); m != nil {
			hear(m.Topic, m.Since)
		}
	}
	h := a.recorded()
	if h == nil || !a.history.Keeps(base+"device") {
		for _, x := range b.RecentActivity().Activities {
			if x.Kind == broker.MessagePublished && of.Topics[x.Topic] {
				hear(x.Topic, x.At)
			}
		}
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortRead)
	defer cancel()
	now := time.Now()
	period := recorder.Period{From: now.Add(-zigbeePast), To: now, After: z.after}
	_ = h.ReadBack(ctx, period, &of, func(m *recorder.Record) bool { // what it could not read stays unknown
		hear(m.Topic, m.Time())
		z.after = max(z.after, m.Number)
		delete(of.Topics, m.Topic)
		return len(of.Topics) > 0
	})
}
