package probe

import (
	"cmp"
	"context"
	"time"
)

// A watch is a probe for one device of the broker in this program. The broker knows whether the device is there, so the
// probe only measures for how long it has been gone. Like silence, that is measured in listening time.

// Sight asks the broker about the device of a watch.
type Sight func(context.Context) (Sighting, error)

// Sighting is the answer.
type Sighting struct {
	Present bool      // its connection or its gateway says so
	At      time.Time // when that was true; zero: now

	// The rest is for a device that is not present.
	Since       time.Time // zero if it is unknown
	Alive       bool      // it was there until Since
	BrokerStart time.Time // no device could connect shortly before
	Covered     bool      // the watch of its gateway reports the same fault
	OnlySilent  bool      // neither a connection nor a gateway says that it is offline
	Seen, Hint  string
}

// watch takes the place of the kinds silence and online.
func watch(ctx context.Context, r *Run) error {
	r.enter(Response)
	x, err := r.sight(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	t := &r.Probe.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.watched(r.oneDevice, now)
	t.noteSighting(r.oneDevice, d, &x, now)
	gone := t.time(now) - d.Listened - now.Sub(cmp.Or(x.At, now))
	if !x.Present && !x.Covered && gone > r.Silent {
		d.Reported = true
	}
	return r.reportWatch(t, d, &x)
}

// watched returns the only device of a watch, and starts the listening time if necessary. mu is held.
func (t *deviceTable) watched(name string, now time.Time) *device {
	if t.since.IsZero() {
		t.since = now
	}
	t.filter = cmp.Or(t.filter, "-") // a table without a filter is not stored
	d := t.all[name]
	if d == nil {
		d = t.add(name, now)
	}
	d.named = true
	d.Unheard = false
	return d
}

// noteSighting updates the absence of a device. Only a sign of life ends an absence. A time from before the start of
// the broker resolves no alert, because the broker may have estimated it after a crash. mu is held.
func (t *deviceTable) noteSighting(name string, d *device, x *Sighting, now time.Time) {
	const rounding = time.Second
	since := x.Since.Add(-rounding)
	cameBy := x.Alive && x.Since.UnixMilli() > d.Away && (since.After(x.BrokerStart) || !d.Reported)
	if x.Present || cameBy {
		t.back(name, d, now.Sub(time.UnixMilli(cmp.Or(d.Away, now.UnixMilli()))))
		d.Away = 0
	}
	switch {
	case x.Present:
		d.Heard = now.UnixMilli()
		d.Listened = t.time(now)
	case d.Away == 0:
		left := cmp.Or(x.Since, now)
		d.Away = left.UnixMilli()
		d.Longer = x.Since.IsZero()
		if x.Alive {
			d.Heard = since.UnixMilli()
		}
		gone := min(now.Sub(left), now.Sub(x.BrokerStart))
		d.Listened = t.time(now) - gone + t.maintained(now.Add(-gone), now)
	}
}

// reportWatch completes the result, with the values of the probe's kind. mu is held.
func (r *Run) reportWatch(t *deviceTable, d *device, x *Sighting) error {
	word := "offline"
	again := "online again"
	class := FailAssertion
	if r.Kind == "silence" {
		word = "silent"
		again = "heard again"
		class = FailTimeout
	}
	var missing []string
	if d.Reported {
		missing = []string{r.oneDevice}
	}
	r.Result.Values["devices_"+word] = float64(len(missing))
	r.Result.Silent = t.missing(missing)
	if _, err := t.news(r, 1, again); err != nil || !d.Reported {
		return err
	}
	state := "offline"
	if x.OnlySilent {
		state = "silent"
	}
	text := d.absenceSentence(r.oneDevice, state, time.Now())
	if x.Seen != "" {
		text += ": " + x.Seen
	}
	return &failure{class, text, x.Hint}
}

// watchState is stateOf for a watch. Its device is not missing before the limit.
func (p *Probe) watchState(d *device) string {
	switch {
	case d.Reported && p.Kind == "silence":
		return DeviceSilent
	case d.Reported:
		return DeviceOffline
	case d.Away == 0:
		return DeviceOnline
	}
	return DeviceHeard
}
