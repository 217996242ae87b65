package judge

import (
	"slices"
	"time"
)

// longestOutage is the longest period over which disappearing devices count as one outage. Devices that lose their
// network together are detected one by one, as their keep alives expire. If devices keep disappearing for longer, that
// is their normal behaviour.
const longestOutage = 10 * time.Minute

// Together returns the period in which a group of devices fell silent together. It finds the minute in which the most
// devices fell silent, and adds adjacent minutes in which many others did. ok is false if there are no devices, or if
// the period is too long for one outage.
//
// The slice times holds when each device was last seen, in Unix seconds; Together sorts it in place. The parameter
// uncertain is how long a device may have remained present after it was last seen.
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
	var first, end int // the period covers times[first:end]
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
