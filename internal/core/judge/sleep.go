package judge

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// A device on a battery wakes, publishes, and switches itself off without a DISCONNECT. A device with a poor link stays
// for longer, or tries again sooner.

// sleepPattern describes the connections of a device that sleeps: each lasts at most longestWake, and they are at least
// shortestRest apart.
type sleepPattern struct{ longestWake, shortestRest time.Duration }

// countSleeps returns how many of a client's broken connections ended only because the device went to sleep. breaks
// must be sorted with the latest first.
func countSleeps(breaks []recent.Ending) (naps int) {
	h := sleepPattern{30 * time.Second, 3 * time.Minute} // a door sensor wakes at any time
	if isPeriodic(breaks) {
		h = sleepPattern{2 * time.Minute, 30 * time.Second}
	}
	for _, x := range breaks {
		brief := !x.Began.IsZero() && x.Awake <= h.longestWake
		rested := x.Rested == 0 || x.Rested >= h.shortestRest
		if x.Cause.Kind.Vanished() && x.Messages > 0 && brief && rested {
			naps++
		}
	}
	return naps
}

// isPeriodic reports whether the connections began at regular intervals, as if started by a timer. The device may have
// skipped some intervals.
func isPeriodic(breaks []recent.Ending) bool {
	if len(breaks) < 3 {
		return false
	}
	var periods []time.Duration
	for i := range len(breaks) - 1 {
		periods = append(periods, breaks[i].Began.Sub(breaks[i+1].Began))
	}
	period := slices.Min(periods)
	isOff := func(p time.Duration) bool { return (p - p.Round(period)).Abs() > period/10 }
	return period > 0 && !slices.ContainsFunc(periods, isOff)
}
