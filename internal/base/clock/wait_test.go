package clock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepAndTicksEndWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5500*time.Millisecond)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil || time.Since(begin) != time.Second {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		for range Ticks(ctx.Done(), time.Second) {
			break
		}
		n := 0
		for range Ticks(ctx.Done(), time.Second) {
			n++
		}
		if n != 3 {
			t.Errorf("%d ticks, want 3", n)
		}
		for _, d := range []time.Duration{0, time.Hour} {
			if err := Sleep(ctx, d); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("sleep for %v: %v", d, err)
			}
		}
	})
}
