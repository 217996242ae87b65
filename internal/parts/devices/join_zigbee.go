package devices

import (
	"context"
	"encoding/json"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/topic"
)

// The topics of zigbee2mqtt.
const (
	zigbeeBase   = "zigbee2mqtt/"
	gatewayState = zigbeeBase + "bridge/state"
	gatewayList  = zigbeeBase + "bridge/devices"
	availability = "/availability"
)

const (
	maxZigbee = 5000 // devices; any client that may publish the list can make them up
	// zigbeePast is how far back the history is asked when a device was last heard.
	zigbeePast = 31 * 24 * time.Hour
)

// zigbeeMemory spares each roster the parsing of a long list, and the reading of old messages.
type zigbeeMemory struct {
	published time.Time // of the list
	size      int
	names     []string
	heard     map[string]int64 // Unix seconds, by topic
	after     uint64           // heard has the history up to this number
}

func retained(b *broker.Broker, name string) *broker.RetainedInfo {
	return b.RetainedLevel(name).Message
}

// readList returns the names in the list of zigbee2mqtt.
func readList(payload []byte) (names []string) {
	var all []struct {
		Name string `json:"friendly_name"`
		Type string `json:"type"`
	}
	_ = json.Unmarshal(payload, &all) // what is no such list has no devices
	for _, d := range all {
		if d.Type != "Coordinator" && len(d.Name) <= maxText && topic.CheckName(d.Name) == nil && len(names) < maxZigbee {
			names = append(names, d.Name)
		}
	}
	return names
}

// saysOnline reads a state of zigbee2mqtt, which is a word or an object.
func saysOnline(payload []byte) bool {
	var x struct{ State string }
	return string(payload) == "online" || json.Unmarshal(payload, &x) == nil && x.State == "online"
}

// addZigbee adds the devices behind zigbee2mqtt. client is the identifier of that, if it is known.
func (a *API) addZigbee(ctx context.Context, r *roster, b *broker.Broker, client string) {
	list, z := retained(b, gatewayList), &a.joined.zigbee
	if list == nil {
		return
	}
	if !list.Since.Equal(z.published) || list.Size != z.size || r.at.Sub(list.Since) < 2*time.Second { // Since has whole seconds
		*z = zigbeeMemory{published: list.Since, size: list.Size, names: readList(list.Message().Payload), heard: map[string]int64{}}
	}
	gateway, reachable := r.gateway(client), true
	if gateway >= 0 {
		r.all[gateway].more().gateway, reachable = true, r.all[gateway].Connected
	} else if m := retained(b, gatewayState); m != nil {
		reachable = saysOnline(m.Message().Payload)
	}
	a.hearZigbee(ctx, b, z)
	for _, name := range z.names {
		e := entry{name: name, source: fromZigbee, state: unknown, rare: &rare{topic: zigbeeBase + name, cutOff: !reachable}}
		if _, twice := r.others[e.id()]; twice {
			continue
		}
		e.lastSeen = z.heard[e.rare.topic]
		switch m := retained(b, e.rare.topic+availability); {
		case !reachable:
		case m != nil && saysOnline(m.Message().Payload):
			e.state, e.Since = online, m.Since.Unix()
		case m != nil:
			e.state, e.Since = offline, m.Since.Unix()
		case e.lastSeen != 0:
			e.state, e.Since = heard, e.lastSeen
		}
		i := r.add(e)
		r.others[e.id()] = i
		if gateway >= 0 {
			r.adopt(gateway, i)
		}
	}
}

// gateway returns the index of zigbee2mqtt, or -1. It is the client with its last will, or else a user of its kind.
func (r *roster) gateway(client string) int32 {
	found := int32(-1)
	for i := range r.all {
		switch e := &r.all[i]; {
		case e.source == dropped || e.group || e.parent != 0:
		case client != "" && e.ID == client:
			return int32(i)
		case e.user != nil && e.user.Kind == "zigbee2mqtt" && (found < 0 || e.Connected):
			found = int32(i)
		}
	}
	return found
}

// hearZigbee finds the last message of each device.
func (a *API) hearZigbee(ctx context.Context, b *broker.Broker, z *zigbeeMemory) {
	hear := func(name string, at time.Time) { z.heard[name] = max(z.heard[name], at.Unix()) }
	of := recorder.Senders{Topics: map[string]bool{}}
	for _, name := range z.names {
		of.Topics[zigbeeBase+name] = true
		if m := retained(b, zigbeeBase+name); m != nil {
			hear(m.Topic, m.Since)
		}
	}
	h := a.recorded()
	if h == nil || !a.history.Keeps(zigbeeBase+"device") {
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
