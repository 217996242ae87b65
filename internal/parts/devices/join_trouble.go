package devices

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// addReports adds what the nodes know of their clients.
func addReports(r *roster, b *broker.Broker, reports []nodeReport) {
	var findings []judge.Finding
	var endings recent.Endings
	wanted := map[string]int32{} // a map of all clients would cost more than the rest
	for _, x := range reports {
		findings = append(findings, x.Losses...)
		endings.Merge(x.Endings)
		for id := range x.Messages {
			wanted[id] = -1
		}
	}
	findings = append(findings, hidden.Get(b).JudgeConnections(endings, r.at.Add(-api.TroublePeriod))...)
	findings = api.WithoutOwnClients(findings)
	slices.SortStableFunc(findings, func(a, b judge.Finding) int { return b.Last.Compare(a.Last) })
	for _, f := range findings {
		wanted[f.ClientID] = -1
	}
	for _, x := range endings.All {
		wanted[x.ClientID] = -1
	}
	for i := 0; i < len(r.all) && len(wanted) > 0; i++ {
		if e := &r.all[i]; wanted[e.ID] < 0 && e.ID != "" && e.source != dropped {
			wanted[e.ID] = int32(i)
		}
	}
	for _, x := range reports {
		for id, n := range x.Messages {
			if i := wanted[id]; i >= 0 && r.all[i].Connected {
				r.all[i].Messages = n
			}
		}
	}
	breaks := map[int32][]recent.Ending{}
	for _, x := range endings.All {
		if i := wanted[x.ClientID]; i >= 0 && !x.Refused {
			breaks[i] = append(breaks[i], x)
		}
	}
	for i, some := range breaks {
		r.all[i].addBreaks(some)
	}
	for _, f := range findings {
		r.addFinding(f, wanted[f.ClientID])
	}
}

// addBreaks notes how the device's last connection ended, if it broke. breaks has the latest first.
func (e *entry) addBreaks(breaks []recent.Ending) {
	if breaks[0].At.Sub(timeOf(e.lastSeen)).Abs() < 2*time.Second {
		e.more().end = new(breaks[0].Cause)
		e.sleeps = e.sleeps || judge.EndedInSleep(breaks)
	}
}

// addFinding attaches a finding to the device that it concerns. client is the index of the device with the finding's
// client identifier, or -1.
func (r *roster) addFinding(f judge.Finding, client int32) {
	device := client
	if f.Trouble == judge.IsRefused {
		device = r.refusedDevice(&f, client)
	}
	if i, stored := r.users[f.User]; f.Series && stored && !r.all[i].group { // it may have its next identifier by now
		device = i
	}
	switch {
	case device >= 0:
		x := r.all[device].more()
		x.findings = append(x.findings, f)
	case f.Trouble == judge.IsRefused:
		r.strangers = append(r.strangers, f)
	}
}

// refusedDevice returns the index of the device that was refused, or -1 if the refused client is not a known device.
func (r *roster) refusedDevice(f *judge.Finding, client int32) int32 {
	i, stored := r.users[f.User]
	if !stored || r.all[i].group {
		i = client
	}
	if i < 0 {
		return -1
	}
	e := &r.all[i]
	isRival := f.Cause.Rival.User != "" && f.Cause.Rival.User == e.User
	if isRival || (e.Connected && f.Last.Unix() > e.Since) { // another client uses the name of this device
		return -1
	}
	return i
}

// addRefusalsAtHosts looks for watched devices that may be offline because their credentials are wrong. If the broker
// has refused an unknown client from an offline device's last address, that refusal is linked to the device.
func (r *roster) addRefusalsAtHosts() {
	byHost := map[string][]judge.Finding{}
	for _, f := range r.strangers {
		host := cause.Host(f.Address)
		byHost[host] = append(byHost[host], f)
	}
	for i := range r.all {
		if e := &r.all[i]; e.probe != nil && e.told == judge.Offline && e.Address != "" {
			e.more().atItsHost = judge.RefusedAt(byHost[cause.Host(e.Address)], e.Address, timeOf(e.lastSeen))
		}
	}
}
