package devices

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
)

// watcher is a probe that listens to devices.
type watcher struct {
	series.Series
	limit  time.Duration // how long a device may be silent
	local  bool          // it listens to this broker
	device string        // the id of its device if it is a watch, or ""

	isDetectorWatch bool
}

// runningMonitor returns the monitor, or nil.
func (a *API) runningMonitor() *monitor.Monitor {
	if a.monitor != nil && a.monitor.Running != nil {
		if m := a.monitor.Running(); m != nil {
			return m.Monitor
		}
	}
	return nil
}

// storedProbes returns the stored probes by their names, or nil if none can be stored.
func (a *API) storedProbes() map[string]monitor.StoredProbe {
	if a.monitor == nil || a.monitor.Watchlist == nil {
		return nil
	}
	return a.monitor.Watchlist.Probes.ByName()
}

// addProbes adds to r the device states that the monitor's probes have observed. b is nil in a monitor without a
// broker.
func (a *API) addProbes(ctx context.Context, r *roster, b *broker.Broker) {
	m := a.runningMonitor()
	if m == nil {
		return
	}
	local := map[string]bool{}
	elsewhere := map[string]bool{}
	isLocal := monitorpart.PointsTo(b, a.reach)
	for _, x := range m.States() {
		local[x.Probe] = isLocal(x.Target)
		elsewhere[x.Probe] = x.Elsewhere
	}
	stored := a.storedProbes()
	r.followRenames(stored)
	type hearing struct {
		by            *watcher
		device, state string
		heard, since  int64
	}
	var all []hearing // processed afterwards, because the probe is blocked while its devices are listed
	w := new(watcher)
	here := m.Location()
	m.Devices(monitor.Device{}, 1, func(of series.Series, d *track.DeviceState) bool {
		if d.State == track.DeviceLeft || (of.Location != here && !elsewhere[of.Probe]) {
			return false
		}
		if of != w.Series {
			w = &watcher{Series: of, limit: d.Limit, local: local[of.Probe], device: stored[of.Probe].Watches()}
			w.isDetectorWatch = isDetectorWatch(stored[of.Probe])
		}
		all = append(all, hearing{w, d.Device, d.State, unixOf(d.Heard), unixOf(d.Since)})
		return false
	})
	unnamed := map[heardName]bool{}
	for _, x := range all {
		if x.by.local && !x.by.isWatch() && len(unnamed) <= maxSenders && r.named(x.by, x.device) < 0 {
			unnamed[heardName{x.by.Probe, x.device}] = true
		}
	}
	topics := heardTopics(m, unnamed)
	r.joinSenders(topics, a.joined.senders.find(ctx, b, a.recorded(), topics))
	for _, x := range all {
		if e := r.watched(x.by, x.device); e != nil {
			e.hear(x.by, x.state, x.heard, x.since, r.at)
		}
	}
	r.keepHeardNames()
}

func unixOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

// watched returns the entry for a device that a probe reports under the given name. It adds an entry if there is none.
// For a watch whose device was removed, it returns nil.
func (r *roster) watched(by *watcher, name string) *entry {
	if i, ok := r.sentBy[heardName{by.Probe, name}]; ok {
		return &r.all[i]
	}
	if by.local || by.isWatch() {
		if i := r.named(by, name); i >= 0 {
			return &r.all[i]
		}
	}
	if by.isWatch() {
		return nil
	}
	e := entry{name: name, source: fromProbe}
	e.setStatus(probeStatus(probeEvidence{}))
	i := r.ensureOther(e)
	return &r.all[i]
}

// named returns the index of the user, Zigbee device or client that a probe reports under the given name, or -1.
func (r *roster) named(by *watcher, name string) int32 {
	if i, ok := r.renamed[by.device]; ok {
		return i
	}
	if strings.HasPrefix(by.device, "declared:") {
		return r.watchedAs(by.device)
	}
	kind, _, _ := strings.Cut(by.device, ":")
	if i, ok := r.users[name]; ok && (kind == "" || kind == "user") {
		return i
	}
	if kind != "client" && len(r.others) > 0 { // a filter without wildcards names the topic
		short := strings.TrimSuffix(strings.TrimPrefix(name, zigbee.DefaultBase), zigbee.AvailabilitySuffix)
		if i, ok := r.others["zigbee:"+short]; ok {
			return i
		}
	}
	return r.client(name)
}

// hear adds a probe's observation of a device to the device's entry e. The observation sets the state only if the probe
// is the sole source of information about the device. The broker's connections and a gateway's reports are more
// reliable.
func (e *entry) hear(by *watcher, state string, last, since int64, now time.Time) {
	isLate := by.isWatch() || now.Sub(time.Unix(since, 0)) >= by.limit
	missing := state == track.DeviceSilent || (state == track.DeviceOffline && isLate)
	if e.details != nil && (e.details.overdue || e.details.missed) {
		return
	}
	if e.probe == nil || missing || by.isWatch() {
		e.probe = by
	}
	if by.isWatch() {
		e.ensureDetails().overdue = missing
		return
	}
	if missing {
		e.ensureDetails().missed = true
		e.details.missedFrom = max(last, since)
	}
	switch {
	case e.source == fromProbe:
		e.setStatus(probeStatus(probeEvidence{state: state, since: since, lastHeard: max(e.reported.lastSeen, last)}))
	case e.source == fromZigbee || e.Connected:
		e.setStatus(e.reported.heardAt(last))
	}
}

// describeWatched fills in the topic and the usual message interval of each row from its probe. This is too expensive
// to do for a whole roster.
func (a *API) describeWatched(rows []*DeviceRow) {
	wanted := map[[2]string]*DeviceRow{}
	for _, x := range rows {
		if x.Probe != "" {
			wanted[[2]string{x.Probe, x.Name}] = x
		}
	}
	m := a.runningMonitor()
	if len(wanted) == 0 || m == nil {
		return
	}
	for _, d := range m.Devices(monitor.Device{}, 4*len(wanted), func(of series.Series, d *track.DeviceState) bool {
		return wanted[[2]string{of.Probe, d.Device}] != nil
	}) {
		x := wanted[[2]string{d.Probe, d.Device}]
		x.Usual = max(x.Usual, int64(d.Usual.Round(time.Second).Seconds()))
		x.Topic = cmp.Or(x.Topic, d.Topic)
	}
}
