package clock

import "time"

// Anchor has the readings of the machine's clocks at one moment. A later process can find out from a stored Anchor how
// much time has passed.
type Anchor struct {
	// Time is the reading of the Clock in Unix nanoseconds.
	Time int64 `json:"time"`
	// Wall is the reading of the wall clock, or 0 if that could not be trusted.
	Wall int64 `json:"wall,omitempty"`
	// Boot identifies the last start of the machine, and Up is the time since then in nanoseconds. Boot is empty if the
	// system does not provide it.
	Boot string `json:"boot,omitempty"`
	Up   int64  `json:"up,omitempty"`
}

// Anchor returns the current readings.
func (c *Clock) Anchor() Anchor {
	boot, up := sinceBoot()
	a := Anchor{Time: c.Now(), Boot: boot, Up: int64(up)}
	if wall := c.wall().UnixNano(); wall >= earliest && !c.untrusted.Load() {
		a.Wall = wall
	}
	return a
}

// Continue resumes the Clock after a restart. It sets the time to the stored anchor's time plus the time elapsed since
// then. With the zero Anchor, it uses the wall clock instead. The parameter last is the latest time known to have
// passed; the Clock is never set earlier than that. Call Continue before using the Clock.
//
// If the machine has not rebooted, the elapsed time is exact. After a reboot it comes from the wall clock. If the wall
// clock is behind the anchor, no time counts as elapsed, because keeping a session too long does less harm than ending
// it too soon.
func (c *Clock) Continue(a Anchor, last int64) {
	wall := c.wall().UnixNano()
	boot, up := sinceBoot()
	now := wall
	switch {
	case a.Time == 0:
	case boot != "" && a.Boot == boot && int64(up) >= a.Up:
		now = a.Time + int64(up) - a.Up
	case a.Wall != 0 && wall >= a.Wall:
		now = a.Time + wall - a.Wall
	default:
		now = a.Time
	}
	c.untrusted.Store(wall < a.Wall || (a.Time == 0 && wall < last))
	now = max(now, last, earliest)
	c.start.Store(now - int64(c.Elapsed()))
	c.offset.Store(wall - now)
}

// Follows reports whether resuming from the given anchor would still give the Clock's current time. If so, there is no
// need to store a new Anchor.
func (c *Clock) Follows(a Anchor) bool { return a.LeadsTo(c.Anchor()) }

// LeadsTo reports whether two anchors are consistent: all clocks have advanced equally between them, so resuming from
// either gives the same time.
func (a Anchor) LeadsTo(b Anchor) bool {
	near := func(x, y int64) bool { return time.Duration(x-y).Abs() < minJump }
	if a.Boot != b.Boot || (a.Wall == 0) != (b.Wall == 0) {
		return false
	}
	elapsed := b.Time - a.Time
	onlyWallClock := a.Boot == "" && a.Wall != 0
	uptimeAgrees := onlyWallClock || near(elapsed, b.Up-a.Up)
	wallAgrees := a.Wall == 0 || near(elapsed, b.Wall-a.Wall)
	return uptimeAgrees && wallAgrees
}
