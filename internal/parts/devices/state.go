package devices

import (
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// This file decides the reported state of a device, with one function for each source. In each function, the first
// matching case wins. judge.Device then adds refusals and overdue messages to get the final state.

// status is what a device's connection, its gateway or a probe reports. Times are in Unix seconds, and 0 if unknown.
type status struct {
	since    int64 // when the state began
	lastSeen int64 // the end of its last connection, or its last message
	state    judge.State
	reason   statusReason
}

// statusReason explains a state that does not follow from the device's own connection or availability.
type statusReason uint8

const (
	noReason          statusReason = iota
	clientUnavailable              // its client is connected, but says that it is unavailable
	gatewayOffline                 // its gateway is offline or unavailable
)

// setStatus is the only code that stores a status.
func (e *entry) setStatus(s status) { e.reported = s }

// isCutOff reports whether the device cannot be heard, because its gateway is offline.
func (e *entry) isCutOff() bool { return e.reported.reason == gatewayOffline }

// clientEvidence is what is known about a client, or about a group of clients.
type clientEvidence struct {
	isConnected    bool // for a group: any of its members
	isUnavailable  bool // it says that its own device, or all devices behind it, are unavailable
	neverConnected bool
	since          int64 // when it connected, became unavailable or left; 0 for a group
	lastSeen       int64 // what was known before, if anything
}

func clientStatus(x clientEvidence) status {
	switch {
	case x.isConnected && x.isUnavailable:
		return status{state: judge.Offline, since: x.since, lastSeen: x.since, reason: clientUnavailable}
	case x.isConnected:
		return status{state: judge.Online, since: x.since, lastSeen: x.lastSeen}
	case x.neverConnected:
		return status{state: judge.Never}
	}
	return status{state: judge.Offline, since: x.since, lastSeen: max(x.since, x.lastSeen)}
}

// childEvidence is what is known about a device behind a gateway.
type childEvidence struct {
	isGatewayDisconnected bool
	gatewayLeft           int64
	isGatewayUnavailable  bool // an availability that its devices share says offline

	hasAvailability bool
	isAvailable     bool
	since           int64 // when the availability last changed

	lastValue   int64
	mayBeRepeat bool // the gateway may have repeated that value from its cache
}

func childStatus(x childEvidence) status {
	switch {
	case x.isGatewayDisconnected:
		return status{state: judge.Unknown, since: x.gatewayLeft, lastSeen: x.lastValue, reason: gatewayOffline}
	case !x.hasAvailability:
		return status{state: judge.Unknown, since: x.since, lastSeen: x.lastValue}
	case x.isAvailable:
		return status{state: judge.Online, since: x.since, lastSeen: x.lastValue}
	case x.isGatewayUnavailable:
		return status{state: judge.Offline, since: x.since, lastSeen: x.lastValue, reason: gatewayOffline}
	case x.mayBeRepeat:
		return status{state: judge.Offline, since: x.since, lastSeen: min(x.lastValue, x.since)}
	}
	return status{state: judge.Offline, since: x.since, lastSeen: x.lastValue}
}

// probeEvidence is what is known about a device that has neither a connection nor a gateway, but only a topic.
type probeEvidence struct {
	state     string // as in track.DeviceState, or "" before the first observation
	since     int64
	lastHeard int64
}

func probeStatus(x probeEvidence) status {
	switch x.state {
	case track.DeviceOffline:
		return status{state: judge.Offline, since: x.since, lastSeen: x.lastHeard}
	case track.DeviceOnline:
		return status{state: judge.Online, since: x.since, lastSeen: x.lastHeard}
	case track.DeviceHeard:
		return status{state: judge.Heard, since: x.lastHeard, lastSeen: x.lastHeard}
	}
	return status{state: judge.Unknown, since: x.since, lastSeen: x.lastHeard}
}

// heardAt returns the status with a message that a probe has received at the given time.
func (s status) heardAt(at int64) status {
	s.lastSeen = max(s.lastSeen, at)
	return s
}
