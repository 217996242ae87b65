package homes

import (
	"slices"
	"time"
)

// soon is how long a resident waits for an alert, and how exact a date must be.
const soon = 3 * time.Minute

// model is the truth about a home.
type model struct {
	devices   []*device
	detectors bool // there is a rule for all of them
	batteries bool
	outages   []outage
}

type outage struct{ from, to time.Time }

type device struct {
	traits
	name    string
	hazard  bool
	reports int
	heard   time.Time // its last report
	sent    time.Time // the same, or a later repeat by its gateway
	died    time.Time // zero while it lives
	removed bool

	watched  time.Time // when its watch was added
	limit    time.Duration
	heatRule bool
}

func (d *device) alive() bool { return d.died.IsZero() && !d.removed }

// lastSign returns when the device was last known to live. It is zero while the device is announced as available.
func (d *device) lastSign() time.Time {
	if d.availability {
		return d.died
	}
	return d.heard
}

// subject is what an alert says about a device.
type subject string

const (
	gone     subject = "absence"
	badValue subject = "value"
)

// due reports whether an alert may stand, and whether it must. These differ around the end of a watch's limit.
func (m *model) due(d *device, about subject, now time.Time) (allowed, required bool) {
	if d.removed {
		return false, false
	}
	if about == badValue {
		covered := d.heatRule || (m.batteries && d.class == battery) || (m.detectors && d.isDetector())
		return d.hazard && covered, d.hazard && covered
	}
	since := d.lastSign()
	if d.watched.IsZero() || since.IsZero() {
		return false, false
	}
	// Outages do not count towards the limit, but a watch need not know those before it was added.
	later := slices.MaxFunc([]time.Time{since, d.watched}, time.Time.Compare)
	absent := now.Sub(since)
	return absent-m.downtime(later) > d.limit-soon, absent-m.downtime(since) > d.limit+soon
}

func (m *model) downtime(since time.Time) (sum time.Duration) {
	for _, o := range m.outages {
		if o.from.After(since) {
			sum += o.to.Sub(o.from)
		}
	}
	return sum
}

func (d *device) isDetector() bool { return d.class == smoke || d.class == moisture }

func (d *device) inAlarm() bool { return d.isDetector() && d.hazard }

// states returns the states in which the list may show the device.
func (m *model) states(d *device, now time.Time) []string {
	switch {
	case d.availability && d.alive():
		return []string{"online"}
	case d.availability || d.link == sleeper:
		return []string{"offline"}
	}
	switch allowed, required := m.due(d, gone, now); {
	case required:
		return []string{"silent"}
	case allowed:
		return []string{"heard", "silent"}
	}
	return []string{"heard"}
}
