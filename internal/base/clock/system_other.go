//go:build !linux && !darwin

package clock

import "time"

// suspended returns 0, because this system offers no way to measure suspended time.
func suspended() time.Duration { return 0 }

// sinceBoot returns zero values, because this package does not identify boots on this system. Clock.Continue then uses
// the wall clock to measure how long the program was stopped.
func sinceBoot() (boot string, up time.Duration) { return "", 0 }
