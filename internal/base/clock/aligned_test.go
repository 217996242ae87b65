package clock

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlignedTicksMeetWheneverTheyStart(t *testing.T) {
	for _, delay := range []time.Duration{130 * time.Millisecond, grid, 370 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			time.Sleep(delay)
			want := []time.Duration{grid + time.Second, grid + 2*time.Second}
			var got []time.Duration
			for now := range AlignedTicks(nil, time.Second) {
				got = append(got, now.Sub(start))
				if len(got) == len(want) {
					break
				}
				time.Sleep(300 * time.Millisecond)
			}
			if !slices.Equal(got, want) {
				t.Errorf("after %v: got ticks at %v, want %v", delay, got, want)
			}
		})
	}
}
