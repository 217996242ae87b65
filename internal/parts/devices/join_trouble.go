package devices

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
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
	evidence.Notes = slices.DeleteFunc(evidence.Notes, func(f judge.Finding) bool {
		return a.removed.Covers(f.User, f.ClientID, "", f.Last.UnixMilli())
	})
	evidence.Endings.All = slices.DeleteFunc(evidence.Endings.All, func(x recent.Ending) bool {
		return a.removed.Covers("", x.ClientID, "", x.At.UnixMilli())
	})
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
	var refusals []judge.Finding
	for _, f := range findings {
		switch {
		case f.IsOfOwnClient() || (f.Trouble != judge.IsRefused && privileged.Of(s.Broker()).IsOwnClient(f.ClientID)):
			r.findings = append(r.findings, f)
		case f.Trouble == judge.IsRefused:
			refusals = append(refusals, f)
		case f.Connected || !a.values.WasUserRemoved(f.User):
			wanted[f.ClientID] = r.addFinding(f, wanted[f.ClientID])
		}
	}
	r.addRefusals(refusals, wanted)
	r.endFailedHandshakes(privileged.Of(s.Broker()).LastClientWith)
	slices.SortStableFunc(r.strangers, func(a, b judge.Finding) int { return b.Last.Compare(a.Last) })
}

// addBreaks notes how the device's last connection ended, if it broke. breaks has the latest first.
func (e *entry) addBreaks(breaks []recent.Ending) {
	if breaks[0].At.Sub(timeOf(e.reported.lastSeen)).Abs() < 2*time.Second {
		e.ensureDetails().end = new(breaks[0].Cause)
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
		e := entry{Client: snapshot.Client{ID: f.ClientID, User: f.User, Address: f.Address}, name: f.ClientID, source: fromClient}
		e.setStatus(clientStatus(clientEvidence{since: f.Last.Unix()}))
		device = r.add(e)
	}
	r.all[device].addFinding(f)
	return device
}
