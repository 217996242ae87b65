package devices

import (
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// A stored watch has no field for its purpose, so this file infers the purpose from its other fields.

// isWatch reports whether a probe watches a single listed device. w may be nil.
func (w *watcher) isWatch() bool { return w != nil && w.device != "" }

// expectsRuns reports whether a watch lets its gateway stay away for a day, as watchGateways does for a gateway that
// connects for each run. w may be nil.
func (w *watcher) expectsRuns() bool { return w.isWatch() && w.limit >= runLimit }

// isGatewayLimit reports whether watchGateways would store a watch with this limit.
func isGatewayLimit(limit time.Duration) bool { return limit == restartLimit || limit == runLimit }

// watchesUserAsGateway reports whether the watch of a user was stored for a gateway. Only then does
// API.lastingAddress give it an address.
func watchesUserAsGateway(p monitor.StoredProbe) bool { return p.Address != "" }

// isAutomaticGatewayWatch reports whether the watch of a user is as watchGateways would store it.
func isAutomaticGatewayWatch(p monitor.StoredProbe) bool {
	return watchesUserAsGateway(p) && isGatewayLimit(p.Silent)
}

// isDetectorWatch reports whether a watch came with a rule for all detectors. Other watches behind a gateway have the
// kind silence, and also fail if the gateway is offline.
func isDetectorWatch(p monitor.StoredProbe) bool {
	return p.Kind == "online" && (p.WatchesDeclared() || strings.HasPrefix(p.Watches(), "zigbee:"))
}

// isUnchangedDetectorWatch reports whether such a watch still has the limit and the interval that it came with.
func isUnchangedDetectorWatch(p monitor.StoredProbe) bool {
	return isDetectorWatch(p) && p.Silent == detectorLimit && p.Interval == watchInterval
}
