package devices

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
)

// A removal deletes the sessions and discovery messages from which its plan was made. So it first records the plan, and
// a second attempt adds that to whatever it still finds.

// findForRemoval returns the device to remove and its id. A device that only an unfinished removal still knows has the
// source dropped.
func (r *roster) findForRemoval(list *removed.List, text string) (e *entry, id string, err error) {
	e, err = r.findExactly(text)
	switch {
	case err != nil:
		return nil, "", err
	case e != nil:
		return e, e.id(), nil
	}
	if x := list.Unfinished(text); x != nil {
		return &entry{name: text, source: dropped}, x.Device, nil
	}
	return nil, "", errNoDevice(text)
}

// toResume returns what a second attempt needs to know.
func (p *removalPlan) toResume() *removed.Plan {
	return &removed.Plan{
		Device: p.id, Names: []string{p.device.name, p.device.fullName()}, Lasting: p.lasting,
		Topics: sorted(p.Topics), Discovery: sorted(p.discovery), OwnDiscovery: sorted(p.ownDiscovery),
	}
}

// addUnfinished adds the plan of an earlier attempt. It leaves out the topics that got a retained message after that
// attempt, and the clients that have connected since, because they may belong to another device by now.
func (p *removalPlan) addUnfinished(b *broker.Broker, x *removed.Unfinished) {
	p.replaces = x.Key
	p.lasting = p.lasting || x.Lasting
	isUnchanged := func(name string) bool {
		m := b.RetainedLevel(name).Message
		return m == nil || m.Since.Before(time.UnixMilli(x.At).Add(removalTime))
	}
	for _, name := range x.Topics {
		if isUnchanged(name) {
			p.addTopic(name)
		}
	}
	for _, name := range x.Discovery {
		if isUnchanged(name) && !p.sharedTopics[name] {
			p.discovery[name] = true
		}
	}
	for _, name := range x.OwnDiscovery {
		p.ownDiscovery[name] = true
	}
	for _, id := range x.Clients {
		if _, exists := b.Session(id); !exists && isUnchanged(store.PresenceTopic(id)) {
			p.clients[id] = true
			p.Names[id] = true
		}
	}
}
