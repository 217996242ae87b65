package devices

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// addReports adds what the nodes know of their clients.
func (a *API) addReports(r *roster, s *api.Server, reports []nodeReport, period time.Duration) {
	var evidence judge.Evidence
	wanted := map[string]int32{} // a map of all clients would cost more than the rest
	for _, x := range reports {
		evidence.Merge(x.Evidence)
		for id := range x.Messages {
			wanted[id] = -1
		}
	}
	findings := s.Judge(evidence, r.at, period)
	endings := evidence.Endings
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
		switch {
		case f.IsOfOwnClient() || (f.Trouble != judge.IsRefused && hidden.Get(s.Broker()).IsOwnClient(f.ClientID)):
			r.findings = append(r.findings, f)
		case f.Trouble == judge.IsRefused:
			r.addRefusal(f, wanted[f.ClientID])
		case f.Connected || !a.isOfRemovedUser(&f):
			wanted[f.ClientID] = r.addFinding(f, wanted[f.ClientID])
		}
	}
	slices.SortStableFunc(r.strangers, func(a, b judge.Finding) int { return b.Last.Compare(a.Last) })
}

// isOfRemovedUser reports whether a finding is about a stored user that no longer exists.
func (a *API) isOfRemovedUser(f *judge.Finding) bool {
	if a.visits == nil || storedUser(a.table, f.User) != nil {
		return false
	}
	last := a.visits.last(f.ClientID, f.User)
	return last != nil && last.UserID != 0
}

// addBreaks notes how the device's last connection ended, if it broke. breaks has the latest first.
func (e *entry) addBreaks(breaks []recent.Ending) {
	if breaks[0].At.Sub(timeOf(e.lastSeen)).Abs() < 2*time.Second {
		e.more().end = new(breaks[0].Cause)
		e.sleeps = e.sleeps || judge.EndedInSleep(breaks)
	}
}

// addFinding attaches a finding to its device, and returns the device's index. client is the index of the device with
// the finding's client identifier, or -1. A client that has left no session is listed for as long as it has a finding.
func (r *roster) addFinding(f judge.Finding, client int32) int32 {
	device := client
	if i, stored := r.users[f.User]; stored && !r.all[i].group { // it may have its next identifier by now
		device = i
	}
	if device < 0 {
		c := snapshot.Client{ID: f.ClientID, User: f.User, Address: f.Address, Since: f.Last.Unix()}
		device = r.add(entry{Client: c, name: c.ID, source: fromClient, lastSeen: c.Since})
	}
	x := r.all[device].more()
	x.findings = append(x.findings, f)
	return device
}

// addRefusal is like addFinding. A refused client that is no device stays a stranger.
func (r *roster) addRefusal(f judge.Finding, client int32) {
	if i := r.refusedDevice(&f, client); i >= 0 {
		x := r.all[i].more()
		x.findings = append(x.findings, f)
	} else {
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
