package clock

import (
	"strconv"
	"strings"
	"time"
)

// ParseDuration reads what time.ParseDuration does, and whole days, such as 30d.
func ParseDuration(v string) (time.Duration, error) {
	if days, ok := strings.CutSuffix(v, "d"); ok {
		if n, err := strconv.ParseUint(days, 10, 16); err == nil {
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	return time.ParseDuration(v)
}
