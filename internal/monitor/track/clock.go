package track

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// listeningClock measures the silence of devices. It runs only while the probe could receive their messages, so it
// stops while there is no connection, and during maintenance. The lock of the table guards it.
type listeningClock struct {
	listened time.Duration
	since    time.Time // start of the current connection, zero without one

	maintenance func(from, to time.Time) time.Duration // see Tracker.SetMaintenance; may be nil
	deducted    time.Time                              // maintenance up to this time has been deducted from listened
}

// ListeningTime reads the clock.
func (c *listeningClock) ListeningTime(now time.Time) time.Duration {
	c.deducted = clock.Later(c.deducted, c.since)
	if !c.since.IsZero() && now.After(c.deducted) { // step by step, so that a reload cannot change the past
		c.listened -= c.Maintained(c.deducted, now)
		c.deducted = now
	}
	return c.listened + c.ConnectedFor(now)
}

// ListenSince starts the clock of a probe that needs no connection, unless it runs already.
func (c *listeningClock) ListenSince(start time.Time) { c.since = cmp.Or(c.since, start) }

// Maintained returns how much of the time between since and now was maintenance.
func (c *listeningClock) Maintained(since, now time.Time) time.Duration {
	if c.maintenance == nil || !now.After(since) {
		return 0
	}
	return min(c.maintenance(since, now), now.Sub(since)) // the system clock may have jumped
}

// ConnectedFor returns the age of the current connection, or 0 without one.
func (c *listeningClock) ConnectedFor(now time.Time) time.Duration {
	if c.since.IsZero() {
		return 0
	}
	return max(0, now.Sub(c.since))
}
