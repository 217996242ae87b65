//go:build !clockjump

package clock

import "time"

func wallClock() func() time.Time { return time.Now }
