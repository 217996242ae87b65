//go:build clockjump

package clock

import (
	"os"
	"strings"
	"time"
)

// wallClock returns a wall clock that jumps while the program runs, for tests. The environment variable CLOCK_JUMPS
// lists the jumps as DELAY:OFFSET pairs, for example 5s:-1h,9s:48h.
func wallClock() func() time.Time {
	type jump struct{ after, by time.Duration }
	var jumps []jump
	for s := range strings.SplitSeq(os.Getenv("CLOCK_JUMPS"), ",") {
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
