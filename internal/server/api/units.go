package api

import (
	"math"
	"time"
)

// Milliseconds returns a duration in milliseconds, with three decimal places.
func Milliseconds(d time.Duration) float64 {
	return float64(d.Round(time.Microsecond)) / float64(time.Millisecond)
}

// Seconds returns a duration in whole seconds.
func Seconds(d time.Duration) int64 { return int64(d / time.Second) }

// Rounded rounds a rate to about two significant digits, so that small fluctuations do not change it.
func Rounded(rate float64) float64 {
	if rate < 0.001 {
		return 0
	}
	unit := math.Pow(10, math.Floor(math.Log10(rate))-1)
	return math.Round(math.Round(rate/unit)*unit*1000) / 1000
}
