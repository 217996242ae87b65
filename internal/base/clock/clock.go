// Package clock measures how much time has passed, independently of the wall clock. Computers without a battery-backed
// clock start in the past, and jump when they reach a time server. People set clocks by hand.
//
// Start reading at Clock. It returns Unix time, which can be stored and compared, but it advances only with elapsed
// time, including time during which the machine was suspended. An Anchor lets a Clock resume after a restart. A Mark
// measures a single duration.
package clock

import (
	"sync/atomic"
	"time"
)

// Clock counts elapsed time in Unix nanoseconds. It begins with the time of the wall clock and ignores all later
// changes of it. Its methods may be called from any goroutine.
type Clock struct {
	wall      func() time.Time
	origin    time.Time     // for its monotonic reading
	sleep     time.Duration // how long the machine had been suspended at origin
	start     atomic.Int64  // the Clock's time at origin
	slept     atomic.Int64  // nanoseconds of suspension since origin, as of the last Check
	offset    atomic.Int64  // wall clock minus Clock, as of the last Check
	measured  atomic.Int64  // the last result of measureOffset
	untrusted atomic.Bool   // the wall clock shows an earlier time than one that was recorded
}

// earliest is a time that has certainly passed. An earlier reading means that the wall clock has not been set yet.
const earliest = 1_767_225_600 * int64(time.Second) // 2026-01-01

// New returns a Clock with the time of the wall clock, or the beginning of 2026 if that is later.
func New() *Clock { return NewWith(wallClock()) }

// NewWith returns a Clock that reads the wall clock by calling wall. It is meant for tests.
func NewWith(wall func() time.Time) *Clock {
	c := &Clock{wall: wall, origin: time.Now(), sleep: suspended()}
	now := wall().UnixNano()
	c.start.Store(max(now, earliest))
	c.offset.Store(now - c.start.Load())
	return c
}

// Now returns the time in Unix nanoseconds. It never goes back.
func (c *Clock) Now() int64 {
	return c.start.Load() + int64(time.Since(c.origin)) + c.slept.Load()
}

// Elapsed returns the time since the Clock was created.
func (c *Clock) Elapsed() time.Duration { return time.Since(c.origin) + time.Duration(c.slept.Load()) }

// Wall converts a reading of the Clock to wall-clock time, using the current offset between the two clocks.
func (c *Clock) Wall(at int64) time.Time {
	return time.Unix(0, at).Add(time.Duration(c.measureOffset())).UTC()
}

// measureOffset returns the wall clock minus the Clock. The thread may be descheduled between the readings of the two
// clocks, so the readings give only a range. The previous result stands while it lies in that range.
func (c *Clock) measureOffset() int64 {
	previous := c.measured.Load()
	before := c.Now()
	wall := c.wall().UnixNano()
	after := c.Now()
	offset := min(max(previous, wall-after), wall-before)
	if offset != previous {
		c.measured.CompareAndSwap(previous, offset)
	}
	return offset
}

// Change is what has happened to the machine's clocks between two calls of Check.
type Change struct {
	// Jump is how far the wall clock was set. It is negative if it was set back.
	Jump time.Duration
	// Slept is how long the machine was suspended.
	Slept time.Duration
}

// minJump is the smallest change of the wall clock that counts as a jump. Time servers make smaller corrections all the
// time.
const minJump = time.Second

// Check detects whether the machine was suspended or the wall clock jumped since the last call, and returns what it
// found. It advances the Clock by any time spent suspended. One goroutine should call Check about once per second.
func (c *Clock) Check() Change {
	var x Change
	if slept := int64(suspended() - c.sleep); slept-c.slept.Load() >= int64(minJump/10) {
		x.Slept = time.Duration(slept - c.slept.Swap(slept))
	}
	offset := c.measureOffset()
	if jump := time.Duration(offset - c.offset.Load()); jump.Abs() >= minJump {
		x.Jump = jump
		c.offset.Store(offset)
		c.untrusted.Store(false) // the clock was just set, so it can be trusted
	}
	return x
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if a.After(b) {
		return b
	}
	return a
}

// Later returns the later of two times, or a if they are equal.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
