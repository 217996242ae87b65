package devices

import (
	"testing"
	"time"
)

func TestPeriodOfMessages(t *testing.T) {
	for name, x := range map[string]struct {
		ages []time.Duration // in seconds, like want
		want time.Duration
	}{
		"steady":         {[]time.Duration{5, 15, 25, 35}, 10},
		"one is lost":    {[]time.Duration{5, 15, 35, 45, 55}, 10},
		"a sleeper":      {[]time.Duration{0, 8, 16, 120, 128, 136, 240, 248, 256, 360, 368, 376}, 120},
		"two wakings":    {[]time.Duration{0, 8, 16, 120, 128, 136}, 0},
		"one waking":     {[]time.Duration{60, 68, 76, 84}, 0},
		"all in one go":  {[]time.Duration{0, 0, 0, 0}, 0},
		"no message yet": {nil, 0},
	} {
		for i := range x.ages {
			x.ages[i] *= time.Second
		}
		if got := periodOf(x.ages); got != x.want*time.Second {
			t.Errorf("%s: got %v, want %d s", name, got, x.want)
		}
	}
}
