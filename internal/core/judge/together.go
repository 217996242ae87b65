package judge

import (
	"slices"
	"time"
)

// Devices that lose their network together are missed one by one, within their keep alive. If devices keep leaving for
// longer than this, that is their habit.
const longestOutage = 10 * time.Minute

// Together returns the period in which devices fell silent together, or false if they keep doing so. times are in Unix
// seconds, and are sorted by the call. Each may lie up to uncertain before the true end of its device.
//
// The period is the busiest minute, with the busy minutes around it.
func Together(times []int64, uncertain time.Duration) (from, to int64, ok bool) {
	if len(times) == 0 {
		return 0, 0, false
	}
	slices.Sort(times)
	const minute = 60
	firstFrom := func(second int64) int {
		i, _ := slices.BinarySearch(times, second)
		return i
	}
	window := minute + int64(uncertain.Seconds())
	first, end := 0, 0 // of the times in the period
	for i, at := range times {
		if next := firstFrom(at + window + 1); next-i >= end-first {
			first = i
			end = next
		}
	}
	busy := (end - first + 9) / 10
	for {
		earlier := firstFrom(times[first] - minute)
		later := firstFrom(times[end-1] + minute + 1)
		switch {
		case first-earlier >= busy:
			first = earlier
		case later-end >= busy:
			end = later
		default:
			const edge = 15 // the first and the last device may be a moment apart from the rest
			from = times[firstFrom(times[first]-edge)]
			to = times[firstFrom(times[end-1]+edge+1)-1]
			return from, to, time.Duration(to-from)*time.Second < longestOutage+uncertain
		}
	}
}
