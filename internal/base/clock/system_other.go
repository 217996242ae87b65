//go:build !linux && !darwin

package clock

import "time"

// suspended returns 0, because this system offers no way to measure suspended time.
func suspended() time.Duration { return 0 }

// sinceBoot returns nothing, so that the wall clock is used after a restart.
func sinceBoot() (boot string, up time.Duration) { return "", 0 }
