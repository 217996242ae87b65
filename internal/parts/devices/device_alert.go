package devices

import "github.com/myelin-mqtt/myelin/internal/server/api"

// DeviceAlert describes the stored probe that raises alerts for a device.
type DeviceAlert struct {
	Probe  string `json:"probe"`
	Kind   string `json:"kind" doc:"online or silence."`
	Silent int64  `json:"silent,omitempty" doc:"How long the device may be offline or silent, in seconds."`
}

// DeviceWatch holds the parameters with which the operation add-probe creates a probe for a device.
type DeviceWatch struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Subscribe string `json:"subscribe"`
	Device    string `json:"device"`
}

// addAlert adds to d the stored probe that watches the device, if any, and the parameters for creating such a probe.
func (a *API) addAlert(d *DeviceDetail, e *entry) {
	if a.monitor == nil || a.monitor.Watchlist == nil || a.runningMonitor() == nil || e.source == fromProbe {
		return
	}
	for _, p := range a.monitor.Watchlist.Probes.All() {
		if p.Name == probeName(e) {
			d.Alert = &DeviceAlert{p.Name, p.Kind, api.Seconds(p.Silent)}
		}
	}
	d.CanWatch = true
	switch e.source {
	case fromClient:
		d.Watch = &DeviceWatch{Name: probeName(e), Kind: "silence", Device: e.name}
	case fromZigbee:
		d.Watch = &DeviceWatch{Name: probeName(e), Kind: "silence", Device: e.name, Subscribe: e.rare.topic}
	}
}
