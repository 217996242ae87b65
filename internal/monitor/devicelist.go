package monitor

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// Device is the state of a device as seen by a probe at a location.
type Device struct {
	series.Series
	track.DeviceState
}

// Devices returns one page of the devices that pass the filter function wanted. The page has at most limit devices,
// ordered by probe, location and name. The parameter behind is the last device of the previous page, or the zero Device
// for the first page. For an agent's location, only silent and offline devices are known. Rules are left out,
// because they say nothing about a device's presence.
func (m *Monitor) Devices(behind Device, limit int, wanted func(series.Series, *track.DeviceState) bool) []Device {
	return m.devices(behind, limit, wanted, false)
}

// DevicesAndMatches is like Devices, but includes the devices that match a rule at this location.
func (m *Monitor) DevicesAndMatches(behind Device, limit int, wanted func(series.Series, *track.DeviceState) bool) []Device {
	return m.devices(behind, limit, wanted, true)
}

func (m *Monitor) devices(behind Device, limit int, wanted func(series.Series, *track.DeviceState) bool, rules bool) (first []Device) {
	type source struct {
		of   series.Series
		job  *job
		last *probe.Result // result from an agent; nil to ask the tracker
	}
	var sources []source
	m.mu.Lock()
	for _, j := range m.jobs {
		if j.tracker == nil || (j.IsRule() && !rules) {
			continue
		}
		sources = append(sources, source{series.Series{Probe: j.Name, Location: m.c.Location}, j, nil})
		for of, p := range m.places {
			if of.Probe == j.Name && p.Last != nil {
				sources = append(sources, source{of, j, p.Last})
			}
		}
	}
	m.mu.Unlock()
	slices.SortFunc(sources, func(a, b source) int { return a.of.Compare(b.of) })
	for _, s := range sources {
		from := ""
		switch c := s.of.Compare(behind.Series); {
		case c < 0:
			continue
		case c == 0:
			from = behind.Device
		}
		good := func(d *track.DeviceState) bool { return wanted(s.of, d) }
		var some []track.DeviceState
		if s.last == nil {
			some = s.job.tracker.ListDevices(from, limit-len(first), good)
		} else {
			some = missing(s.last, s.job.Silent, from, limit-len(first), good)
		}
		for _, d := range some {
			first = append(first, Device{s.of, d})
		}
		if len(first) == limit {
			break
		}
	}
	return first
}

// missing returns one page of the devices that r reports as silent or offline, filtered by the function wanted. The
// parameter behind is the last name of the previous page, and bound is the page size. The parameter limit is only
// copied to each device's Limit field.
func missing(
	r *probe.Result, limit time.Duration, behind string, bound int, wanted func(*track.DeviceState) bool,
) (all []track.DeviceState) {
	state := track.DeviceSilent
	if r.Kind == "online" {
		state = track.DeviceOffline
	}
	for _, name := range r.Silent { // sorted
		d := track.DeviceState{Device: name, State: state, Limit: limit}
		if len(all) < bound && name > behind && wanted(&d) {
			all = append(all, d)
		}
	}
	return all
}
