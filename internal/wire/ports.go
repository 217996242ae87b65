package wire

import (
	"cmp"
	"slices"
)

// otherPort summarizes the captured connections to one server port.
type otherPort struct {
	unexamined int  // connections
	mqtt       bool // another connection spoke MQTT
}

func (d *Decoder) countPort(port uint16, examined bool) {
	p := d.ports[port]
	p.mqtt = p.mqtt || examined
	if !examined {
		p.unexamined++
	}
	d.ports[port] = p
}

// Unexamined returns the number of ended connections that were skipped because their port is not a known MQTT port. It
// also returns these ports, sorted so that the most likely MQTT port comes first.
func (d *Decoder) Unexamined() (connections int, ports []uint16) {
	for port, p := range d.ports {
		if p.unexamined > 0 {
			connections += p.unexamined
			ports = append(ports, port)
		}
	}
	rank := func(port uint16) int {
		switch tens := port % 10_000 / 10; {
		case d.ports[port].mqtt:
			return 0
		case tens == 188 || tens == 888 || tens == 808 || port == 9001: // as brokers choose them
			return 1
		}
		return 2
	}
	slices.SortFunc(ports, func(a, b uint16) int {
		return cmp.Or(rank(a)-rank(b), d.ports[b].unexamined-d.ports[a].unexamined, cmp.Compare(a, b))
	})
	return connections, ports
}
