package homes

import (
	"strings"
	"time"
)

func (h *home) report(d *device) {
	d.reports++
	d.heard = h.now()
	h.whileConnected(d, func() { h.sendState(d) })
}

// whileConnected connects for send, unless the device or its gateway stays connected.
func (h *home) whileConnected(d *device, send func()) {
	if d.link == sleeper || d.link == polled {
		h.clients[d].connect()
		defer h.clients[d].disconnect()
	}
	send()
}

// lapse checks a hazard, and lets the device's off_delay end it.
func (h *home) lapse(d *device) {
	h.passMinutes()
	h.check()
	d.hazard = false
	h.passMinutes()
}

// change replaces a device's sensor, or moves it to another topic.
func (h *home) change(d *device) {
	d.changed = h.now()
	h.declare(d)
	h.report(d)
}

// reboot connects a device or a gateway under a new client ID.
func (h *home) reboot(d *device, willIsLate bool) {
	c := h.clients[d]
	old := *c
	defer h.jump(time.Second) // the broker sees the old connection end
	defer old.drop()
	c.conn = nil
	if !willIsLate {
		old.drop()
		h.passSeconds(45)
	}
	c.changeID()
	c.connect()
	if willIsLate {
		h.passSeconds(45)
	}
}

func (h *home) sendState(d *device) {
	d.sent = h.now()
	h.clients[d].publish(d.stateTopic(), d.statePayload(), d.retained)
	if d.onMains {
		h.clients[d].publish(d.gateway.id+"/"+d.id+"/lastActive", object{"value": d.heard.UnixMilli()}.String(), true)
	}
}

// announce lets a gateway say whether the device is available.
func (h *home) announce(d *device) {
	if d.behindGateway() && (d.availability || d.hasNodeStatus()) {
		h.clients[d].publish(d.availabilityTopic(), d.availabilityPayload(), true)
	}
}

func (h *home) declare(d *device) {
	switch {
	case d.usesDiscovery():
		topic, payload := d.declaration()
		h.clients[d].publish(topic, payload, d.retainedDeclaration)
	case d.link == zigbee:
		var entries []string
		for _, x := range h.devices {
			if x.link == zigbee && !x.removed {
				entries = append(entries, x.zigbeeEntry())
			}
		}
		h.clients[d].publish("zigbee2mqtt/bridge/devices", "["+strings.Join(entries, ",")+"]", true)
	}
}

func (h *home) clearTopics(d *device) {
	h.clients[d].publish(d.stateTopic(), "", true)
	if d.availability || d.hasNodeStatus() {
		h.clients[d].publish(d.availabilityTopic(), "", true)
	}
}

func (h *home) rename(d *device) {
	if d.link == zigbee {
		h.clearTopics(d)
	}
	d.name += "-new"
	h.declare(d)
	if d.link == zigbee {
		h.announce(d)
		h.sendState(d)
	}
}

// repeatCaches sends the last values again, also those of dead devices. It leaves out a declared device if
// nothing tells its repeats from reports.
func (h *home) repeatCaches() {
	for _, g := range h.gateways {
		if g.alive() && g.link != polled {
			h.clients[g].publish(g.availabilityTopic(), "online", true)
			h.repeatCache(g)
		}
	}
}

func (h *home) repeatCache(g *device) {
	for _, d := range h.behind(g) {
		if d.link == zigbee || d.onMains || (d.availability && !d.offDelay) {
			h.sendState(d)
		}
	}
}
