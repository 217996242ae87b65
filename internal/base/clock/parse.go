package clock

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"
)

// ParseDuration parses a duration in the syntax of time.ParseDuration, optionally preceded by a number of days: 30d,
// 1.5d or 1d12h. A day has 24 hours.
func ParseDuration(v string) (time.Duration, error) {
	days, rest, found := strings.Cut(v, "d")
	if !found {
		return time.ParseDuration(v)
	}
	hours, err := time.ParseDuration(days + "h")
	more, errRest := time.ParseDuration(cmp.Or(rest, "0"))
	parsed := err == nil && errRest == nil
	wellFormed := parsed && strings.Trim(days, "0123456789.") == "" && !strings.ContainsAny(rest, "+-")
	if !wellFormed || hours > (math.MaxInt64-more)/24 {
		return 0, fmt.Errorf("invalid duration %q", v)
	}
	return 24*hours + more, nil
}
