package main

import (
	"math/rand/v2"
	"slices"
)

// The load of one device.
const (
	messagesPerSecond = 1.0 / 60
	connectsPerSecond = 1.0 / 3600
	toOtherDevice     = 0.05 // of its messages; the others go to its customer's application
)

// Measured costs, in bytes and seconds. They come from docs/reference/benchmarks.md.
const (
	sessionBytes    = 1940 // the growth of a node up to its peak, divided by its sessions
	connectionBytes = 4221
	messageBytes    = 303
	serveMessage    = 67e-6 // all that the busiest node does for it
	applyMessage    = 6.9e-6
	applyConnect    = 17.3e-6
	handshakeTime   = 1110e-6
)

// A cell. Node 0 leads.
const (
	nodes        = 3
	coresPerNode = 8
)

// samples is the number of messages that are routed.
const samples = 500_000

// outcome describes a placement. Each figure is that of the worst cell, unless it is a share.
type outcome struct {
	devices       float64
	memory        float64 // bytes of a node, after another has failed
	logRate       float64 // messages per second
	logBusy       float64 // the part of its time that the goroutine needs which applies the log
	leaderSends   float64 // bytes per second
	cores         float64 // that the messages need on the busiest node
	reconnect     float64 // seconds until the clients of a failed node are back
	crossingShare float64 // of all messages, those that go to another cell
	movingShare   float64 // of all devices, those that move when a cell is added
	traffic       float64 // bytes per second between all nodes
}

// simulate places the fleet, and routes a sample of its messages.
func simulate(f *fleet, cells int) (o outcome) {
	cellOf := f.place(cells)
	afterGrowth := f.place(cells + 1)
	devices := make([]float64, cells)
	logged := make([]float64, cells)
	for i, g := range f.groups {
		devices[cellOf[i]] += float64(g.devices)
		if afterGrowth[i] != cellOf[i] {
			o.movingShare += float64(g.devices) / float64(f.devices())
		}
	}

	const copiesFromLeader = 2 * (nodes - 1) // once to be stored, and once to be applied
	r := rand.New(rand.NewPCG(1, 1))
	rate := float64(f.devices()) * messagesPerSecond / samples
	publish := func(cell int) {
		copies := copiesFromLeader
		if r.IntN(nodes) != 0 { // the publisher's node sends it to the leader
			copies++
		}
		logged[cell] += rate
		o.traffic += float64(copies) * rate * messageBytes
	}
	for range samples {
		from := f.groupOf(r.IntN(f.devices()))
		publish(cellOf[from])
		if r.Float64() >= toOtherDevice {
			continue
		}
		if to := f.groupOf(f.anyDeviceOf(f.groups[from].customer, r)); cellOf[to] != cellOf[from] {
			o.crossingShare += 1.0 / samples
			publish(cellOf[to])
		}
	}

	o.devices = slices.Max(devices)
	o.logRate = slices.Max(logged)
	o.memory = o.devices*sessionBytes + o.devices/(nodes-1)*connectionBytes
	o.logBusy = o.logRate*applyMessage + o.devices*connectsPerSecond*applyConnect
	o.leaderSends = o.logRate * messageBytes * copiesFromLeader
	o.cores = o.logRate * serveMessage
	o.reconnect = o.devices / nodes * max(handshakeTime/((nodes-1)*coresPerNode/2), applyConnect/max(0, 1-o.logBusy))
	return o
}
