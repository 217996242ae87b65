package homes

import (
	"net/url"
	"os/exec"
	"slices"
)

// disable disables the user of a device or a gateway, which disconnects it.
func (h *home) disable(d *device) {
	d.disabled = true
	d.died = h.now()
	h.call("POST", "access/users/"+d.id+"/disable", object{}, nil)
}

func (h *home) enable(d *device) {
	if d.disabled {
		d.disabled = false
		d.enabled = h.now()
		h.call("POST", "access/users/"+d.id+"/enable", object{}, nil)
	}
}

// removeInGateway removes a device in its gateway. A watch fails until it is removed too, so the owner does that first.
func (h *home) removeInGateway(d *device) {
	probes := h.probes[d]
	for _, r := range h.rows()[d] {
		if d.implied && r.Probe != "" {
			probes = append(probes, r.Probe)
		}
	}
	d.removed = true
	for _, name := range probes {
		h.call("DELETE", "monitor/stored-probes/"+url.PathEscape(name), nil, nil)
	}
	h.clearTopics(d)
	h.declare(d)
}

// followSteps does what "How to remove this device" says.
func (h *home) followSteps(d *device) {
	commands := h.removalCommands(d)
	d.removed = true
	switch {
	case d.gateway == nil:
		h.clients[d].drop()
	case d.link == zigbee && !d.cutOff():
		h.clearTopics(d)
		h.declare(d)
	}
	h.runCommands(d, commands)
}

// followGatewaySteps switches a gateway off, and removes its devices and then the gateway.
func (h *home) followGatewaySteps(g *device) {
	if g.alive() {
		g.died = h.now()
	}
	h.clients[g].drop()
	h.jump(0)
	for _, d := range h.behind(g) {
		h.followSteps(d)
	}
	h.followSteps(g)
}

func (h *home) removalCommands(d *device) (commands []string) {
	for _, r := range h.rows()[d] {
		var detail struct{ Removal []struct{ Commands []string } }
		h.call("GET", "devices/"+url.PathEscape(r.ID), nil, &detail)
		for _, s := range detail.Removal {
			commands = slices.Concat(commands, s.Commands)
		}
	}
	return commands
}

// runCommands runs commands of myelin ctl in a shell.
func (h *home) runCommands(d *device, commands []string) {
	h.jump(0) // the broker reads what the device has sent last
	for _, command := range commands {
		h.note("  %s", command)
		cmd := exec.Command("sh", "-c", `myelin() { "$0" "$@" --config myelin.yaml; }; `+command, h.program)
		cmd.Dir = h.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			h.differ(d, "removal", "%s: %v: %s", command, err, out)
		}
	}
}
