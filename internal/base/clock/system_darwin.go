package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

func read(id int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(id, &t) // it cannot fail for the clocks that are used here
	return time.Duration(t.Nano())
}

// suspended returns how long the machine has been suspended since its boot. Go's monotonic clock stops during that
// time.
func suspended() time.Duration { return read(unix.CLOCK_MONOTONIC_RAW) - read(unix.CLOCK_UPTIME_RAW) }

// sinceBoot returns zero values, because this package does not identify boots on macOS. Clock.Continue then uses the
// wall clock to measure how long the program was stopped.
func sinceBoot() (boot string, up time.Duration) { return "", 0 }
