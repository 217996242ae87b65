package homes

import "time"

// gatewayOf returns the gateway of a link, and adds it to the home if necessary.
func (h *home) gatewayOf(l link) *device {
	for _, g := range h.gateways {
		if g.link == l {
			return g
		}
	}
	g := &device{traits: traits{id: gatewayNames[l], link: l, class: gateway, availability: true}}
	h.gateways = append(h.gateways, g)
	will := g.availabilityTopic()
	if l == polled {
		will = ""
	}
	h.clients[g] = h.newClient(g.id, kinds[l], will)
	return g
}

// connectGateway connects those clients of a gateway's user that are running.
func (h *home) connectGateway(g *device) {
	if g.link == polled || g.disabled || g.removed {
		return
	}
	if lodger := h.lodgers[g]; lodger != nil {
		lodger.connect()
	}
	if g.alive() || g.stalled {
		h.clients[g].connect()
		h.announceDriver(g)
	}
}

func (h *home) announceDriver(g *device) {
	if g.link == zwave {
		h.clients[g].publish(driverTopic, g.availabilityPayload(), true)
	}
}

func (h *home) happenToGateway(g *device, e event) {
	switch e.action {
	case die:
		g.died = h.now()
		h.clients[g].ping() // without input since its CONNECT, it would look like a device that has gone to sleep
		h.clients[g].drop()
		h.outlastLimit()
	case loseDriver:
		g.died = h.now()
		g.stalled = true
		h.announceDriver(g)
		h.outlastLimit()
	case disable:
		h.disable(g)
		h.outlastLimit()
	case comeBack:
		h.revive(g)
	case reboot, lateWill:
		h.rebootGateway(g, e.action == lateWill)
	case shareUser:
		c := h.clients[g]
		h.lodgers[g] = &client{server: h.server, id: g.id + "-dashboard", user: c.user, password: c.password}
		h.t.Cleanup(h.lodgers[g].drop)
		h.lodgers[g].connect()
	case followSteps:
		h.followGatewaySteps(g)
	}
}

// outlastLimit checks the finding, and waits until the check after the event can require the notification.
func (h *home) outlastLimit() {
	h.passMinutes()
	h.check()
	h.passMinutes()
}

func (h *home) rebootGateway(g *device, willIsLate bool) {
	if !willIsLate {
		g.died = h.now()
	}
	h.reboot(g, willIsLate)
	g.died = time.Time{}
	h.introduce(g)
	for _, d := range h.behind(g) {
		if willIsLate && d.periodic && d.alive() { // nothing else contradicts the will
			h.report(d)
		}
	}
}

// revive ends a gateway's outage. Unless it has stayed connected, it takes a new client ID.
func (h *home) revive(g *device) {
	wasDisabled := g.disabled
	h.enable(g)
	g.outages = append(g.outages, outage{g.died, h.now()})
	g.died = time.Time{}
	if !g.stalled {
		h.clients[g].changeID()
		h.clients[g].connect()
	}
	if lodger := h.lodgers[g]; lodger != nil && wasDisabled {
		lodger.connect()
	}
	g.stalled = false
	h.introduce(g)
}

// introduce sends what a gateway sends when it starts.
func (h *home) introduce(g *device) {
	h.announceDriver(g)
	for _, d := range h.behind(g) {
		h.declare(d)
		if d.pinged && !d.alive() {
			h.pingInVain(d)
		}
		h.announce(d)
	}
	h.repeatCache(g)
}

// pingInVain calls a dead node available for as long as its gateway waits for an answer.
func (h *home) pingInVain(d *device) {
	h.clients[d].publish(d.availabilityTopic(), "online", true)
	h.passSeconds(27)
	d.pingFailed = h.now()
}
