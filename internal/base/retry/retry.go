// Package retry says how long to wait before the next attempt.
package retry

import (
	"errors"
	"math/rand/v2"
	"time"
)

// Pause returns an exponential backoff delay. The parameter first is the delay after the first failure. The parameter
// earlier is the number of consecutive failures before the current failure; each of them doubles the delay. The result
// never exceeds limit.
func Pause(first, limit time.Duration, earlier int) time.Duration {
	earlier = max(earlier, 0)
	if first > limit>>earlier {
		return limit
	}
	return first << earlier
}

// Spread adds jitter by shortening pause randomly by up to half, so that callers that failed together do not all retry
// at once.
func Spread(pause time.Duration) time.Duration { return pause - rand.N(max(pause, 0)/2+1) }

// After wraps err together with the delay that the receiver requested before the next attempt. Use Requested to
// retrieve the delay.
func After(err error, wait time.Duration) error { return after{err, wait} }

// Requested returns the delay that was attached to err by After, or 0 if there is none.
func Requested(err error) time.Duration {
	a, _ := errors.AsType[after](err)
	return a.wait
}

type after struct {
	error
	wait time.Duration
}

func (a after) Unwrap() error { return a.error }
