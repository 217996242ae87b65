package devices

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// A plan lists what belongs to a device, and to no other. Making one changes nothing; removal.go carries it out.

// tasmotaDiscovery begins the topics from which Home Assistant learns of a Tasmota.
const tasmotaDiscovery = "tasmota/discovery/"

// senderSearch limits the search for the senders of retained messages.
const senderSearch = 10 * time.Second

type set = map[string]bool

func sorted(s set) []string { return slices.Sorted(maps.Keys(s)) }

// removalPlan is what the removal of a device deletes.
type removalPlan struct {
	*roster
	device *entry // see findExactly
	id     string
	rows   map[*entry]bool // the device, its clients, and the devices behind it

	clients, probes set
	values          int
	track.Removal       // its Topics also have those without a retained message
	discovery       set // cleared with an empty message
	sharedTopics    set // they stay, because other devices use them too
	ownDiscovery    set // on shared topics; see feed.OwnTopic

	lasting  bool   // see removed.Record
	replaces string // the key of the record of an earlier attempt, or ""
}

// planRemoval finds the clients, probes and values of a device.
func (a *API) planRemoval(b *broker.Broker, r *roster, e *entry) *removalPlan {
	p := &removalPlan{
		roster: r, device: e, rows: map[*entry]bool{e: true}, clients: set{}, probes: set{}, discovery: set{},
		sharedTopics: set{}, ownDiscovery: set{}, Removal: track.Removal{Names: set{}, Topics: set{}, Fields: set{}},
		lasting: e.source == fromZigbee,
	}
	if e.source == dropped {
		return p
	}
	for i := range r.all {
		if x := &r.all[i]; e.source == fromUser && !x.isBehindGateway() && x.user != nil && x.user.Name == e.name {
			p.rows[x] = true
		}
	}
	for i := range r.all {
		if x := &r.all[i]; p.rows[r.gatewayOf(x)] {
			p.rows[x] = true
		}
	}
	for x := range p.rows {
		p.Names[x.name] = true
		p.addClients(b, x)
	}
	a.addOwnProbes(p)
	if p.isAt(b) {
		a.addOwnValues(p)
	}
	return p
}

// isAt reports whether the device uses the broker b, which is nil in a monitor without one.
func (p *removalPlan) isAt(b *broker.Broker) bool { return b != nil && !p.device.isAtOtherBroker() }

// addClients adds the client IDs of a row, unless another user has taken them.
func (p *removalPlan) addClients(b *broker.Broker, e *entry) {
	for _, id := range []string{e.ID, e.lastClient()} {
		if id == "" {
			continue
		}
		if user := privileged.Of(b).UserOf(id); e.source == fromClient || user == "" || user == e.User {
			p.clients[id] = true
			p.Names[id] = true
			p.Topics[store.PresenceTopic(id)] = true
		}
	}
}

func (p *removalPlan) has(row int32) bool { return row >= 0 && p.rows[&p.all[row]] }

// addOwnProbes adds the watches, and the rules that were made for one of the devices.
func (a *API) addOwnProbes(p *removalPlan) {
	watch := a.watchOf(p.roster, p.device).Name
	for name, x := range a.storedProbes() {
		id := x.Watches()
		if x.Kind == probe.KindValue && x.Target == "" && x.Device != "" {
			id = p.deviceOfRule(x)
		}
		if name == watch || (id != "" && p.has(p.watchedAs(id))) {
			p.probes[name] = true
		}
	}
}

// addOwnValues adds the topics on which the devices report.
func (a *API) addOwnValues(p *removalPlan) {
	a.values.ReadRetained()
	var wanted []current.Selection
	for e := range p.rows {
		x := p.subject(e)
		if e.source == fromProbe {
			x.topic = a.topicOf(p.roster, e)
		}
		wanted = append(wanted, x.selection())
		p.addTopic(x.topic)
		if e.source == fromZigbee {
			p.addTopic(x.topic + zigbee.AvailabilitySuffix)
		}
		for _, f := range e.verdictFindings() { // a gateway may have sent a value on a topic that names the user
			isValue := f.Trouble == judge.MatchesRule || f.Trouble == judge.HasAlarm
			if isValue && e.source == fromUser && slices.Contains(strings.Split(f.Topic, "/"), e.name) {
				p.addTopic(f.Topic)
			}
		}
		for _, entity := range cmp.Or(e.declared(), new(declaredPart)).entities {
			p.Fields[entity.Field] = true
			p.addTopic(entity.Topic)
			for _, source := range entity.Availability {
				p.addTopic(source.Topic)
			}
		}
	}
	values := map[reading.Quantity]bool{}
	for _, found := range a.values.FindValues(wanted...) {
		for _, v := range found.Values {
			if p.addTopic(v.Topic) && !reading.IsDeclared(v.Field) {
				values[v.Quantity] = true
			}
		}
	}
	for _, v := range a.values.Declared(func(field string) bool { return p.Fields[field] }) {
		p.addTopic(v.Topic) // the entity may have a wildcard
		values[reading.Quantity{Filter: v.Filter, Field: a.values.Index().PayloadField(v.Field, v.Topic)}] = true
	}
	p.values = len(values)
}

// addTopic adds a topic, unless a device that stays needs it. It reports whether the topic is added.
func (p *removalPlan) addTopic(name string) bool {
	switch {
	case name == "" || strings.ContainsAny(name, "+#") || p.sharedTopics[name]:
	case p.Topics[name] || !p.isShared(name):
		p.Topics[name] = true
	default:
		p.sharedTopics[name] = true
	}
	return p.Topics[name]
}

func (p *removalPlan) isShared(topic string) bool {
	if i := p.zigbeeAt(topic); i >= 0 {
		return !p.has(i)
	}
	return slices.ContainsFunc(p.declarations.On(topic), func(e *declared.Entity) bool {
		if e.IsAvailability() {
			return p.isNeededByOthers(e)
		}
		i := p.declaredAt(e.Field)
		return i >= 0 && !p.has(i)
	})
}

// isNeededByOthers reports whether a device that stays depends on a source of availability, or sends it.
func (p *removalPlan) isNeededByOthers(source *declared.Entity) bool {
	if !p.declarations.IsShared(source) { // for an only child, it may be the will of the gateway
		g := p.gatewayOf(p.device)
		return g != nil && len(g.children()) == 1
	}
	uses := func(e *declared.Entity) bool { return slices.Contains(e.Availability, source) }
	for d, row := range p.rowOf {
		if !p.has(row) && slices.ContainsFunc(d.Entities, uses) {
			return true
		}
	}
	return p.device.isBehindGateway()
}

// addMessages adds the retained messages and the discovery messages.
func (a *API) addMessages(ctx context.Context, b *broker.Broker, p *removalPlan) {
	p.addDiscovery()
	p.addZigbeeMessages(b)
	a.addRetainedBy(ctx, b, p)
	filters := set{}
	for name := range p.Topics {
		filters[reading.FilterOf(name)] = true
	}
	for filter := range filters { // a Tasmota or Shelly reports the same values on several topics
		if !p.Topics[filter] {
			eachRetained(b, filter, func(m *broker.RetainedInfo) {
				if reading.FilterOf(m.Topic) == filter {
					p.addTopic(m.Topic)
				}
			})
		}
	}
	a.keepOthersMessages(ctx, b, p)
	if x := a.removed.Unfinished(p.id); x != nil {
		p.addUnfinished(x.Remaining(b, removalTime))
	}
	for name := range p.Topics {
		if strings.HasPrefix(name, tasmotaDiscovery) {
			p.discovery[name] = true
		}
	}
}

// addUnfinished adds the plan of an earlier attempt, which may have deleted the messages that its plan was made from.
func (p *removalPlan) addUnfinished(x removed.Unfinished) {
	p.replaces = x.Key
	p.lasting = p.lasting || x.Lasting
	for _, name := range x.Topics {
		p.addTopic(name)
	}
	for _, name := range x.Discovery {
		if !p.sharedTopics[name] {
			p.discovery[name] = true
		}
	}
	for _, name := range x.OwnDiscovery {
		p.ownDiscovery[name] = true
	}
	for _, id := range x.Clients {
		p.clients[id] = true
		p.Names[id] = true
	}
}

// retainedTopics returns the topics whose retained messages are deleted silently.
func (p *removalPlan) retainedTopics(b *broker.Broker) []string {
	return slices.DeleteFunc(sorted(p.Topics), func(name string) bool { return p.discovery[name] || b.RetainedLevel(name).Message == nil })
}

func eachRetained(b *broker.Broker, filter string, f func(*broker.RetainedInfo)) {
	_ = b.Retained(filter, "", func(m broker.RetainedInfo) bool { // an invalid filter matches nothing
		f(&m)
		return true
	})
}

// addDiscovery adds the discovery messages of the devices, and those of their clients for devices that are not listed.
func (p *removalPlan) addDiscovery() {
	var own []*declared.Declaration
	others := set{}
	for _, d := range p.declarations.Devices {
		row, isListed := p.rowOf[d]
		isSent := p.clients[d.From.Client] || (p.device.source == fromUser && d.From.User == p.device.name)
		if (isListed && p.has(row)) || (!isListed && isSent) {
			own = append(own, d.Declarations()...)
			continue
		}
		for _, x := range d.Declarations() {
			others[x.Topic] = true
			if isSent {
				p.sharedTopics[x.Topic] = true
			}
		}
	}
	for _, d := range own {
		if others[d.Topic] {
			p.sharedTopics[d.Topic] = true
			p.ownDiscovery[feed.OwnTopic(d)] = true
		} else {
			p.discovery[d.Topic] = true
		}
	}
}

// addZigbeeMessages adds what zigbee2mqtt has retained about the devices. Myelin does not read its discovery messages,
// which have the address of their device in the topic, and name the gateway's state as an availability.
func (p *removalPlan) addZigbeeMessages(b *broker.Broker) {
	addresses := set{}
	var states []string
	for e := range p.rows {
		if g := e.asGateway(); g.isZigbee() {
			states = append(states, `"`+g.zigbeeBase+zigbee.StateTopic+`"`)
			eachRetained(b, g.zigbeeBase+"#", func(m *broker.RetainedInfo) {
				isInner := func(n zigbee.Network) bool {
					return len(n.Base) > len(g.zigbeeBase) && strings.HasPrefix(m.Topic, n.Base)
				}
				if !slices.ContainsFunc(p.networks, isInner) {
					p.addTopic(m.Topic)
				}
			})
		} else if e.source == fromZigbee {
			addresses[e.details.address] = e.details.address != ""
			eachRetained(b, e.details.topic+"/+", func(m *broker.RetainedInfo) {
				if !bytes.HasPrefix(m.Message().Payload, []byte("{")) { // an object is no single value, but may be the state of a group
					p.addTopic(m.Topic)
				}
			})
		}
	}
	if len(addresses)+len(states) == 0 {
		return
	}
	eachRetained(b, declared.Prefix+"#", func(m *broker.RetainedInfo) {
		namesState := func(state string) bool { return strings.Contains(string(m.Message().Payload), state) }
		if declared.IsTopic(m.Topic) && (addresses[strings.Split(m.Topic, "/")[2]] || slices.ContainsFunc(states, namesState)) {
			p.discovery[m.Topic] = true
		}
	})
}

// addRetainedBy adds the other messages that the clients have retained. Only the history knows who has sent them.
func (a *API) addRetainedBy(ctx context.Context, b *broker.Broker, p *removalPlan) {
	h := a.recorded()
	if h == nil || len(p.clients) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortRead)
	defer cancel()
	sent := map[string]time.Time{}
	_ = h.ReadBack(ctx, recorder.Period{}, &recorder.Senders{Clients: p.clients}, func(m *recorder.Record) bool { // it uses what it gets
		if _, isKnown := sent[m.Topic]; m.Retain && !isKnown && !declared.IsTopic(m.Topic) {
			sent[m.Topic] = m.Time()
		}
		return ctx.Err() == nil
	})
	const rounding = 2 * time.Second
	for name, at := range sent {
		last := a.values.SenderAt(name).Client
		if m := b.RetainedLevel(name).Message; m != nil && m.Since.Sub(at) < rounding && (last == "" || p.clients[last]) {
			p.addTopic(name)
		}
	}
}

// keepOthersMessages takes the topics off the plan whose retained messages come from devices that stay. A will has no
// sender, so it belongs to the sender of the retained message before it.
func (a *API) keepOthersMessages(ctx context.Context, b *broker.Broker, p *removalPlan) {
	open := set{}
	for _, name := range p.retainedTopics(b) {
		if !strings.HasPrefix(name, store.PresencePrefix) && !p.has(p.zigbeeAt(name)) {
			open[name] = true
		}
	}
	h := a.recorded()
	if h == nil || len(open) == 0 || p.device.source == fromProbe { // a probe knows a device by its topic, whoever sends it
		return
	}
	ctx, cancel := context.WithTimeout(ctx, senderSearch)
	defer cancel()
	topicsOf := map[string][]string{}
	_ = h.ReadBack(ctx, recorder.Period{}, &recorder.Senders{Topics: open}, func(m *recorder.Record) bool { // it uses what it gets
		if m.Retain && m.Client != "" {
			delete(open, m.Topic)
			topicsOf[m.Client] = append(topicsOf[m.Client], m.Topic)
		}
		return len(open) > 0
	})
	for client, topics := range topicsOf {
		if p.isOtherDevice(b, client) {
			for _, name := range topics {
				delete(p.Topics, name)
				p.sharedTopics[name] = true
			}
		}
	}
}

// isOtherDevice reports whether a client is a device that stays, and not the gateway of the one that is removed.
func (p *removalPlan) isOtherDevice(b *broker.Broker, client string) bool {
	if p.clients[client] {
		return false
	}
	from := current.Sender{Client: client, User: privileged.Of(b).UserOf(client)}
	i := p.listedSender("", from, p.findClient)
	return i >= 0 && !p.has(i) && &p.all[i] != p.gatewayOf(p.device)
}

// record returns what must be remembered of the removal.
func (p *removalPlan) record() removed.Record {
	r := removed.Record{
		Clients: sorted(p.clients), Topics: slices.Concat(sorted(p.Topics), sorted(p.discovery), sorted(p.ownDiscovery)),
		Lasting: p.lasting,
	}
	if p.device.source == fromUser {
		r.Users = []string{p.device.name}
	}
	return r
}
