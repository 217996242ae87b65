package clock

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d. It returns ctx.Err() if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Ticks yields after each period until done is closed. Like a time.Ticker, it skips ticks that the loop is too slow
// for.
func Ticks(done <-chan struct{}, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := time.NewTicker(period)
		defer t.Stop()
		for {
			select {
			case <-done:
				return
			case now := <-t.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// grid is the distance between the instants at which aligned timers fire.
const grid = 250 * time.Millisecond

// Aligned returns the duration nearest to d that ends at a multiple of a quarter of a second. Periodic work uses it so
// that an idle program wakes once for all its timers. A duration below a quarter of a second stays as it is.
func Aligned(d time.Duration) time.Duration {
	if d < grid {
		return d
	}
	now := time.Now()
	return now.Add(d).Round(grid).Sub(now)
}

// AlignedTicks is like Ticks, but each period is Aligned.
func AlignedTicks(done <-chan struct{}, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := time.NewTimer(Aligned(period))
		defer t.Stop()
		for {
			select {
			case <-done:
				return
			case now := <-t.C:
				t.Reset(Aligned(period))
				if !yield(now) {
					return
				}
			}
		}
	}
}
