package monitor

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// LateDevices shows the devices of all probes together, for a chart and a short list.
type LateDevices struct {
	Devices int           `json:"devices" doc:"Number of devices, excluding those that are gone."`
	Silent  int           `json:"silent" doc:"Number of silent or offline devices."`
	Spread  []int         `json:"spread,omitempty" doc:"Histogram of devices by the ratio of time silent to time allowed. Each bucket covers a quarter of a doubling: the first ends at 1/256 and the 33rd starts at 1. Online devices count in the first bucket. Absent if latest lists all devices."`
	Latest  []DeviceInfo  `json:"latest" doc:"The most overdue devices first."`
	Shared  []CommonTrait `json:"shared,omitempty" doc:"Traits shared by most silent devices but by few of the others."`
}

type lateDevicesIn struct {
	Probe string `query:"probe" doc:"Only devices of this probe; * is a wildcard. Empty: all."`
	Match string `query:"match" doc:"Only devices whose name contains this text, ignoring case."`
	Limit int    `query:"limit" def:"50" doc:"Maximum number of devices to list, 1 to 1000."`
}

// The logarithmic scale of LateDevices.Spread. The bounds are exponents of two.
const (
	spreadFrom  = -8
	spreadTo    = 5
	spreadSteps = 4 // in a doubling
)

// spreadIndex returns the index in LateDevices.Spread for a device that has been silent for the given fraction of its
// limit.
func spreadIndex(share float64) int {
	i := math.Floor((math.Log2(share) - spreadFrom) * spreadSteps)
	return int(min(max(i, 0), (spreadTo-spreadFrom)*spreadSteps-1))
}

// deviceKey identifies a device.
type deviceKey struct {
	series.Series
	device string
}

type rankedDevice struct {
	deviceKey
	rank float64
}

// topDevices keeps the n devices with the highest ranks.
func topDevices(n int) api.TopN[rankedDevice] {
	return api.TopN[rankedDevice]{N: n, Compare: func(a, b rankedDevice) int {
		return cmp.Or(
			cmp.Compare(b.rank, a.rank), cmp.Compare(a.device, b.device),
			cmp.Compare(a.Probe, b.Probe), cmp.Compare(a.Location, b.Location),
		)
	}}
}

func (a *API) lateDevices(ctx context.Context, s *api.Server, in *lateDevicesIn) (LateDevices, error) {
	out := LateDevices{Latest: []DeviceInfo{}}
	m, err := a.awaitMonitoring(ctx)
	if err != nil {
		return out, err
	}
	if err := (api.Paging{Limit: in.Limit}).Check(); err != nil {
		return out, err
	}
	now := time.Now()
	match := strings.ToLower(in.Match)
	spread := make([]int, (spreadTo-spreadFrom)*spreadSteps)
	here := m.Monitor.Location()
	known := map[string]bool{} // probes whose devices this monitor knows itself
	states := m.Monitor.States()
	for _, x := range states {
		known[x.Probe] = !x.Elsewhere
	}
	latest := topDevices(in.Limit)
	silent := topDevices(maxCompared)
	others := topDevices(maxCompared)
	m.Monitor.Devices(monitor.Device{}, 1, func(of series.Series, d *track.DeviceState) bool {
		switch {
		case d.State == track.DeviceLeft,
			of.Location != here && known[of.Probe],
			in.Probe != "" && !alert.Like(in.Probe, of.Probe),
			match != "" && !strings.Contains(strings.ToLower(d.Device), match):
			return false
		}
		key := deviceKey{of, d.Device}
		share := d.Share(now)
		out.Devices++
		if d.Missing() {
			out.Silent++
			silent.Add(rankedDevice{key, sampleRank(d.Device)})
		} else {
			others.Add(rankedDevice{key, sampleRank(d.Device)})
		}
		spread[spreadIndex(share)]++
		latest.Add(rankedDevice{key, share})
		return false // it only counts
	})
	if out.Devices > in.Limit {
		out.Spread = spread
	}
	for _, d := range findDevices(m.Monitor, latest.Sorted()) {
		out.Latest = append(out.Latest, deviceInfo(d))
	}
	if out.Silent >= fewestSilent {
		heard := traitsOf(m.Monitor, states, s.Broker(), others.Sorted())
		if match == "" {
			heard = append(heard, heardByAgents(states, in.Probe)...)
		}
		out.Shared = commonTraits(traitsOf(m.Monitor, states, s.Broker(), silent.Sorted()), heard)
	}
	return out, nil
}

// findDevices looks up the current state of the wanted devices, keeping their order. It omits devices that the monitor
// no longer knows.
func findDevices(m *monitor.Monitor, wanted []rankedDevice) []*monitor.Device {
	places := map[deviceKey]int{}
	for i, d := range wanted {
		places[d.deviceKey] = i
	}
	found := make([]*monitor.Device, len(wanted))
	for _, d := range m.Devices(monitor.Device{}, len(wanted)+1, func(of series.Series, d *track.DeviceState) bool {
		_, ok := places[deviceKey{of, d.Device}]
		return ok
	}) {
		found[places[deviceKey{d.Series, d.Device}]] = &d
	}
	return slices.DeleteFunc(found, func(d *monitor.Device) bool { return d == nil })
}
