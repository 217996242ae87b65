//go:build !linux && !darwin

package clock

import "time"

// suspended returns 0, because this system has no other clock than Go's monotonic one.
func suspended() time.Duration { return 0 }

// sinceBoot returns nothing, so that the wall clock is used after a restart.
func sinceBoot() (boot string, up time.Duration) { return "", 0 }
