package devices

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// watcher is a probe that listens to devices.
type watcher struct {
	series.Series
	limit time.Duration // how long a device may be silent
	local bool          // it listens to this broker
	only  string        // the id of the one device that it was stored for, or ""
}

// probePrefix begins the name of a probe for one device. The name of a stored user follows, or the id of another
// device.
const probePrefix = "device "

// probeName returns the name of the probe that "Alert me" stores for a device.
func probeName(e *entry) string {
	if e.source == fromUser {
		return probePrefix + e.name
	}
	return probePrefix + e.id()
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

// addProbes adds what the probes hear. b is nil in a monitor without a broker.
func (a *API) addProbes(r *roster, b *broker.Broker) {
	m := a.runningMonitor()
	if m == nil {
		return
	}
	local, elsewhere, isLocal := map[string]bool{}, map[string]bool{}, a.addressesOf(b)
	for _, x := range m.States() {
		local[x.Probe], elsewhere[x.Probe] = isLocal(x.Target), x.Elsewhere
	}
	type hearing struct {
		by            *watcher
		device, state string
		heard, since  int64
	}
	var all []hearing // the probe waits while they are listed, so they are joined afterwards
	w, here := new(watcher), m.Location()
	m.Devices(monitor.Device{}, 1, func(of series.Series, d *probe.DeviceState) bool {
		if d.State == probe.DeviceLeft || of.Location != here && !elsewhere[of.Probe] {
			return false
		}
		if of != w.Series {
			w = &watcher{Series: of, limit: d.Limit, local: local[of.Probe]}
			if id, ok := strings.CutPrefix(of.Probe, probePrefix); ok && strings.HasSuffix(id, ":"+d.Device) {
				w.only = id
			}
		}
		all = append(all, hearing{w, d.Device, d.State, unixOf(d.Heard), unixOf(d.Since)})
		return false
	})
	for _, x := range all {
		r.watched(x.by, x.device).hear(x.by, x.state, x.heard, x.since)
	}
}

func unixOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

// addressesOf returns a function that reports whether a URL leads to the broker, which may be nil.
func (a *API) addressesOf(b *broker.Broker) func(target string) bool {
	var ports, hosts []string
	if b != nil {
		for _, listener := range b.Addresses() {
			if u, err := url.Parse(listener); err == nil {
				ports, hosts = append(ports, u.Port()), append(hosts, u.Hostname())
			}
		}
	}
	asked := a.reach == nil
	return func(target string) bool {
		u, err := url.Parse(target)
		if err != nil || !slices.Contains(ports, u.Port()) {
			return false
		}
		if ip, _ := netip.ParseAddr(u.Hostname()); ip.IsLoopback() || u.Hostname() == "localhost" {
			return true
		}
		if !asked { // it lists the interfaces of the machine
			hosts, asked = append(hosts, a.reach().Hosts...), true
		}
		return slices.Contains(hosts, u.Hostname())
	}
}

// watched returns the device that a probe knows by a name. It adds one if there is none.
func (r *roster) watched(by *watcher, name string) *entry {
	if by.local {
		if i := r.named(by, name); i >= 0 {
			return &r.all[i]
		}
	}
	e := entry{name: name, source: fromProbe, state: unknown}
	i, has := r.others[e.id()]
	if !has {
		i = r.add(e)
		r.others[e.id()] = i
	}
	return &r.all[i]
}

// named returns the index of the device of this broker that a probe means, or -1.
func (r *roster) named(by *watcher, name string) int32 {
	kind, _, _ := strings.Cut(by.only, ":")
	if i, ok := r.users[name]; ok && kind == "" {
		return i
	}
	if kind != "client" && len(r.others) > 0 {
		short := strings.TrimSuffix(strings.TrimPrefix(name, zigbeeBase), availability) // a filter without wildcards names the topic
		if i, ok := r.others["zigbee:"+short]; ok {
			return i
		}
	}
	return r.client(name)
}

// hear adds what a probe knows of the device. The connection decides whether it is online; a probe can only add that it
// is silent, and that this needs attention.
func (e *entry) hear(by *watcher, state string, last, since int64) {
	missing := state == probe.DeviceSilent || state == probe.DeviceOffline
	if e.attention == alerted {
		return
	}
	if e.probe == nil || missing {
		e.probe = by
	}
	if e.source == fromProbe || e.source == fromZigbee || e.Connected {
		e.lastSeen = max(e.lastSeen, last)
	}
	switch {
	case e.rare != nil && e.rare.cutOff: // nothing is known of it
	case state == probe.DeviceOffline && e.source == fromProbe:
		e.state, e.Since = offline, since
	case missing && (e.isOnline() || e.state == unknown):
		e.state, e.Since = silent, max(last, since)
	case e.source == fromProbe && state == probe.DeviceOnline:
		e.state, e.Since = online, 0
	case e.source == fromProbe:
		e.state, e.Since = heard, e.lastSeen
	}
	if missing {
		e.attention = alerted
	}
}

// describeWatched adds what costs too much for all devices: the topics and the usual periods that the probes know.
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
	for _, d := range m.Devices(monitor.Device{}, 4*len(wanted), func(of series.Series, d *probe.DeviceState) bool {
		return wanted[[2]string{of.Probe, d.Device}] != nil
	}) {
		x := wanted[[2]string{d.Probe, d.Device}]
		x.Usual = max(x.Usual, int64(d.Usual.Round(time.Second).Seconds()))
		if x.Topic == "" {
			x.Topic = d.Topic
		}
	}
}
