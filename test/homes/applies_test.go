package homes

import "slices"

// applies reports whether an event can happen now. d is its device or gateway, if it has one.
func (h *home) applies(e event, d *device) bool {
	switch {
	case d == nil && e.action == watchDetectors: // it is open whether the detectors of a disabled gateway get watches
		return !slices.ContainsFunc(h.gateways, func(g *device) bool { return g.disabled && !g.removed })
	case d == nil:
		return e.device == "" && (e.action != watchBatteries || !h.batteries)
	case d.removed:
		return false
	case d.class == gateway:
		return h.appliesToGateway(e.action, d)
	case e.action == watch:
		return d.link != polled && (d.watched.IsZero() || d.implied)
	case e.action == watchHeat: // after a change, two values may have the name
		return !d.heatRule && (d.changed.IsZero() || d.usesDiscovery())
	case d.link == polled:
		return e.action == report || e.action == hazard || e.action == allClear
	}
	return !d.cutOff() && h.appliesToDevice(e.action, d)
}

func (h *home) appliesToDevice(a action, d *device) bool {
	// A gateway that declares a single device shares its row with it.
	mayGo := d.gateway == nil || d.link == zigbee || len(h.behind(d.gateway)) > 2
	// A rule on one value need not follow that to another field or topic.
	mayChange := d.alive() && d.changed.IsZero() && !d.heatRule
	switch a {
	case report, hazard, allClear, die:
		return d.alive()
	case comeBack:
		return !d.alive()
	case redeclare:
		return d.behindGateway()
	case remove:
		return d.behindGateway() && mayGo
	case followSteps:
		return mayGo
	case rename: // a rule for one Zigbee device does not follow a rename
		return d.behindGateway() && (d.link != zigbee || !d.heatRule)
	case disable:
		return d.alive() && d.gateway == nil
	case replace:
		return mayChange && d.link == plug
	case move:
		return mayChange && (d.link == sleeper || d.usesDiscovery())
	case reboot, lateWill:
		return d.alive() && d.staysConnected()
	}
	return false
}

func (h *home) appliesToGateway(a action, g *device) bool {
	switch a {
	case die, reboot, lateWill, disable:
		return g.alive()
	case loseDriver:
		return g.alive() && g.link == zwave
	case shareUser:
		return g.alive() && h.lodgers[g] == nil
	case comeBack:
		return !g.alive()
	case followSteps: // a shared user would stay
		return h.lodgers[g] == nil
	}
	return false
}
