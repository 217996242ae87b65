package clock

import (
	"os"
	"strings"
	"time"
)

// jumpsFrom is empty, except in the test program from `make build-clockjump`. There, the linker sets it to the name of
// an environment variable that lists jumps of the wall clock as DELAY:OFFSET pairs, for example 5s:-1h,9s:48h.
var jumpsFrom string

// wallClock returns the wall clock, with the jumps that a test has asked for.
func wallClock() func() time.Time {
	if jumpsFrom == "" {
		return time.Now
	}
	type jump struct{ after, by time.Duration }
	var jumps []jump
	for s := range strings.SplitSeq(os.Getenv(jumpsFrom), ",") {
		after, by, _ := strings.Cut(s, ":")
		a, err := time.ParseDuration(after)
		b, err2 := time.ParseDuration(by)
		if err == nil && err2 == nil {
			jumps = append(jumps, jump{a, b})
		}
	}
	start := time.Now()
	return func() time.Time {
		now := time.Now()
		set := now
		for _, j := range jumps {
			if now.Sub(start) >= j.after {
				set = set.Round(0).Add(j.by)
			}
		}
		return set
	}
}
