// Package quota implements token buckets, which limit rates. A bucket is a single number: the time at which it will be
// full again. So it needs 8 bytes and no timer, and goroutines can share it. Callers pass the current time in Unix
// nanoseconds. Start with Bucket.
package quota

import (
	"math"
	"sync/atomic"
	"time"
)

// Rate is how fast a bucket fills. The zero value means no limit.
type Rate struct {
	perToken float64 // nanoseconds
	capacity int64   // nanoseconds to fill an empty bucket
}

// Per returns a rate of the given number of tokens per second. 0 means no limit. A bucket holds one second's worth of
// tokens, but at least one token.
func Per(second float64) Rate {
	if second <= 0 {
		return Rate{}
	}
	each := min(1e9/second, float64(time.Hour))
	return Rate{perToken: each, capacity: int64(math.Ceil(max(each, 1e9)))}
}

// Limits reports whether there is a limit.
func (r Rate) Limits() bool { return r.capacity != 0 }

// longest is the maximum debt of a bucket, in nanoseconds. It keeps sums from overflowing.
const longest = int64(24 * time.Hour)

// Bucket holds tokens. The zero value is full.
type Bucket struct{ full atomic.Int64 }

// Charge takes n tokens, and goes into debt if the bucket has too few. It returns the time until the debt is paid off,
// or 0.
func (b *Bucket) Charge(r Rate, n int, now int64) (debt time.Duration) {
	if !r.Limits() {
		return 0
	}
	cost := int64(min(math.Ceil(float64(n)*r.perToken), float64(longest)))
	for {
		old := b.full.Load()
		full := min(max(old, now)+cost, now+longest)
		if b.full.CompareAndSwap(old, full) {
			return time.Duration(max(full-now-r.capacity, 0))
		}
	}
}

// Take takes a token, and reports whether one was available. Setting the clock back can empty the bucket, but causes no
// debt.
func (b *Bucket) Take(r Rate, now int64) bool {
	if !r.Limits() {
		return true
	}
	for {
		old := b.full.Load()
		full := min(max(old, now), now+r.capacity)
		some := full+int64(r.perToken) <= now+r.capacity
		if some {
			full += int64(r.perToken)
		}
		if full == old {
			return some
		}
		if b.full.CompareAndSwap(old, full) {
			return some
		}
	}
}

// Full reports whether the bucket is full.
func (b *Bucket) Full(now int64) bool { return b.full.Load() <= now }

// Debt returns the time until the bucket is out of debt, or 0.
func (b *Bucket) Debt(r Rate, now int64) time.Duration {
	if !r.Limits() {
		return 0
	}
	return time.Duration(max(b.full.Load()-now-r.capacity, 0))
}
