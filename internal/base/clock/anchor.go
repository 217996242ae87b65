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

// Continue sets the Clock to the time of a plus the time that has passed since then, or to last if that is later. last
// is the latest time that is known to have passed. Call Continue before the Clock is used. With the zero Anchor, only
// last is used.
//
// If the machine has not been restarted, the time that has passed is exact. After a restart it comes from the wall
// clock. If that shows an earlier time than the Anchor, the Clock continues with the Anchor's time, because a session
// that lives too long does less harm than one that ends too soon.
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

// Follows reports whether a still leads to the current time, so that no new Anchor has to be stored.
func (c *Clock) Follows(a Anchor) bool { return a.LeadsTo(c.Anchor()) }

// LeadsTo reports whether a Clock that continues from a has the time of b at the moment of b.
func (a Anchor) LeadsTo(b Anchor) bool {
	near := func(x, y int64) bool { return time.Duration(x-y).Abs() < minJump }
	return a.Boot == b.Boot && (a.Wall == 0) == (b.Wall == 0) && near(b.Time-a.Time, b.Up-a.Up) &&
		(a.Wall == 0 || near(b.Time-a.Time, b.Wall-a.Wall))
}
