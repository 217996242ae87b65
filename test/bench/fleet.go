//go:build linux

package bench

import (
	"context"
	"net"
	"slices"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// ackLatencies are further figures of a fleet with a pace.
var ackLatencies = []Figure{{"ack-p50", "median PUBACK, µs"}, {"ack-p99", "99th percentile of PUBACKs, µs"}}

// fleetLoads lists the loads of a fleet: many devices send to a few backends, and each waits for its PUBACK.
func fleetLoads() []Load {
	full := fan(load.FanIn, 10_000, 4, 1, 256, 1)
	paced := pacedFleet()
	unmoderated := withoutHistory("fleet-unmoderated", "the same with `moderation_delay: 0`", paced)
	unmoderated.Unmoderated = true
	unmoderated.Alone = true
	all := []Load{
		{Name: "fleet-paced", Title: "10,000 devices, 10,000/s", Goal: 0.5, Plan: paced},
		{Name: "fleet", Title: "10,000 devices, full speed", Goal: 0.71, Plan: full},
		withoutHistory("fleet-lean-paced", "10,000 devices, 10,000/s, generated configuration without the history", paced),
		unmoderated,
		withoutHistory("fleet-lean", "10,000 devices, full speed, generated configuration without the history", full),
		generated("fleet-init-paced", "10,000 devices, 10,000/s, generated configuration", paced),
		generated("fleet-init", "10,000 devices, full speed, generated configuration", full),
	}
	for i := range all {
		all[i].Fleet = true
		if all[i].Init {
			all[i].Trial = trySettled
		}
		if all[i].Plan.Rate > 0 {
			all[i].Figures = slices.Concat(latencies, ackLatencies)
		}
	}
	return all
}

// pacedFleet returns the plan of 10,000 devices that each send once a second, at times of their own.
func pacedFleet() load.Plan {
	plan := fan(load.FanIn, 10_000, 4, 1, 256, 1)
	plan.Rate = 10_000
	plan.Scattered = true
	return plan
}

// withoutHistory returns a load on the generated configuration, in which Myelin stores as little as the other brokers.
func withoutHistory(name, title string, plan load.Plan) Load {
	l := generated(name, title, plan)
	l.NoHistory = true
	return l
}

// trySettled is tryRules with more time. Myelin begins by parsing the values of each device, and catches up with the
// load only after some seconds. With so many TLS connections, its garbage collector runs rarely.
func trySettled(x *trial) error {
	x.t.Measure *= 2
	if x.p.name == myelin {
		x.t.Warm = 2 * x.t.Measure
	}
	return tryRules(x)
}

// dialAsDevices returns a dial function that gives each connection the address of the next device.
func dialAsDevices() func(ctx context.Context, network, address string) (net.Conn, error) {
	var devices atomic.Int64
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return deviceDialer(int(devices.Add(1))).DialContext(ctx, network, address)
	}
}
