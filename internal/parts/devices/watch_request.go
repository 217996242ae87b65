package devices

import (
	"cmp"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Most devices allow only one kind of watch. If a gateway may not notice that a device has died, the owner chooses: the
// watch fails when the gateway reports the device as offline, when nothing is heard from the device, or in both cases.

// never is the value of the parameter offline for a watch that counts only silence.
const never = "never"

// storeWatch stores the watch of a device. Its answer says what the watch waits for.
func (a *API) storeWatch(ctx context.Context, s *api.Server, in *watchIn) (monitorpart.AddedProbe, error) {
	r, e, findErr := a.findWatched(ctx, s, in)
	var old monitor.StoredProbe
	if findErr == nil {
		old = a.storedProbes()[a.watchOf(r, e).Name]
	}
	m := cmp.Or(a.monitor, new(monitorpart.API))
	added, err := m.StoreWatch(ctx, in.Replace || isUnchangedDetectorWatch(old), func() (none monitorpart.WatchParams, _ error) {
		if findErr != nil { // a missing monitor is reported first
			return none, findErr
		}
		return a.requestedWatch(r, e, in, old)
	})
	if err != nil {
		return added, err
	}
	var d DeviceDetail
	a.addAlert(&d, r, e, false)
	added.Condition = d.alertSentence()
	if d.MayDieUnnoticed && d.WatchFor == "offline" {
		added.Problem = "its gateway may not notice when it stops working; if it reports regularly, specify both offline and silent"
	}
	return added, nil
}

// requestedWatch returns the watch that a request asks for. old is the watch that it replaces, or the zero value.
func (a *API) requestedWatch(r *roster, e *entry, in *watchIn, old monitor.StoredProbe) (monitorpart.WatchParams, error) {
	p := monitorpart.WatchParams{ProbeParams: a.watchOf(r, e)}
	p.Interval = cmp.Or(in.Interval, cmp.Or(old.Interval, watchInterval).String())
	p.Public = old.Public
	if e.source == fromDeclaration && !a.values.HearsAny(e.declared().topics) {
		return p, api.BadRequest("device: the broker does not track the messages of "+fault.Quote(e.name),
			"add its topics to history.topics, or specify value and silent")
	}
	if err := r.checkChoice(e, in); err != nil {
		return p, err
	}
	if r.asksForSilence(e, in, old) {
		p.Silent = cmp.Or(in.Silent, p.Silent)
		// Without the mark, the watch would trust any later availability, and the repeats of a detector.
		if e.source == fromDeclaration && (e.isKnownDetector() || len(declared.SourcesOfState(e.declared().entities)) > 0) {
			p.CountsSilence = true
			p.Offline = r.offlineLimit(e, in, old)
		}
		return p, nil
	}
	if !e.hasWitness() {
		p.Silent = detectorLimit.String()
	}
	p.Silent = cmp.Or(in.Offline, in.Silent, p.Silent)
	// A watch of the kind online stays quiet while the gateway is offline, and while it has not reported the device.
	needsThatKind := r.mayDieUnnoticed(e) && e.isKnownDetector() && (old.CountsSilence || !e.declared().isReported)
	if (isDetectorWatch(old) || needsThatKind) && r.hasOwnAvailability(e) {
		p.Kind = "online"
	}
	return p, nil
}

// checkChoice refuses a use of the parameter offline that the device does not allow.
func (r *roster) checkChoice(e *entry, in *watchIn) error {
	switch {
	case in.Offline == "", r.mayDieUnnoticed(e):
	case !e.hasWitness() && in.Offline != never:
		return api.BadRequest("offline: nothing reports "+fault.Quote(e.name)+" as offline", "specify only silent")
	case e.hasWitness() && (in.Offline == never || in.Silent != ""):
		return api.BadRequest("offline: "+fault.Quote(e.name)+" is reported as offline when it fails, so its watch does not count silence",
			"specify only offline; for a value that is no longer updated, specify value and silent")
	}
	return nil
}

// asksForSilence reports whether the requested watch counts silence. Unless the request says so, only the watch of a
// detector does, because other devices may be quiet for weeks.
func (r *roster) asksForSilence(e *entry, in *watchIn, old monitor.StoredProbe) bool {
	switch {
	case !r.mayDieUnnoticed(e):
		return !e.hasWitness()
	case in.Offline != "":
		return in.Silent != "" || in.Offline == never
	}
	return old.CountsSilence || (e.isKnownDetector() && (in.Silent != "" || !r.hasOwnAvailability(e)))
}

// offlineLimit returns how long a watch that counts silence lets the gateway report the device as offline, or 0.
func (r *roster) offlineLimit(e *entry, in *watchIn, old monitor.StoredProbe) time.Duration {
	switch {
	case in.Offline == never:
		return 0
	case in.Offline != "":
		limit, _ := clock.ParseDuration(in.Offline) // checkOffline has accepted it
		return limit
	case old.CountsSilence:
		return old.Offline
	case !e.isKnownDetector() || !r.hasOwnAvailability(e):
		return 0
	case isDetectorWatch(old):
		return old.Silent
	}
	return detectorLimit
}

// checkOffline validates the parameter offline.
func (in *watchIn) checkOffline() error {
	if in.Offline != "" && in.Value+in.All != "" {
		return api.BadRequest("offline: cannot be combined with value or all", "store the watch and the rule separately")
	}
	if in.Offline == "" || in.Offline == never {
		return nil
	}
	if limit, err := clock.ParseDuration(in.Offline); err != nil || limit < time.Second {
		return api.BadRequest("offline: "+fault.Quote(in.Offline)+" is not a duration of a second or more", "for example 10m, 1h or never")
	}
	return nil
}

// isOfflineFor reports whether a gateway has reported a device as offline for the given time. For a device without an
// availability of its own, the only such report is that the gateway itself is offline.
func (r *roster) isOfflineFor(e *entry, limit time.Duration, started time.Time) bool {
	isOffline := r.isReportedOffline(e, started) || (e.isCutOff() && !r.hasOwnAvailability(e))
	since := max(e.reported.since, r.reportingSince(e, started).Unix())
	return isOffline && r.at.Sub(timeOf(since)) >= limit
}
