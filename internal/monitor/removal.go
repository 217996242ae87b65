package monitor

import "github.com/myelin-mqtt/myelin/internal/monitor/probe"

// RemoveDevice makes the selected probes forget a removed device. A change that cannot be saved now is saved after a
// later run.
func (m *Monitor) RemoveDevice(x probe.Removal, selects func(probe string) bool) {
	for _, j := range m.allJobs() {
		if !j.ready.WatchesDevices() || !selects(j.Name) {
			continue
		}
		j.ready.RemoveDevice(x)
		m.saveDeviceChanges(j)
	}
}
