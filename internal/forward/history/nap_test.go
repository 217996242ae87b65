package history

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAQuerySeesWhatWasJustAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, t.TempDir())
		last := uint64(0)
		for _, count := range []uint64{1, 1, 7, 300, 2500, 1} {
			s.publish(last+1, last+count)
			last += count
			if got := len(read(t, s.Store, everything("#"))); got != int(last) {
				t.Fatalf("the query has %d of %d messages", got, last)
			}
		}
	})
}

func TestLightTrafficWakesTheHistoryOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, t.TempDir())
		var heard atomic.Int32
		s.Listen(Listener{Hear: func(*Record) { heard.Add(1) }, TakingChanged: func() {}})
		wakes := 0
		for i := uint64(1); i <= 50; i++ {
			before := heard.Load()
			s.publish(i, i)
			time.Sleep(100 * time.Millisecond)
			if heard.Load() > before {
				wakes++
			}
		}
		if wakes < 4 || wakes > 6 {
			t.Errorf("the history has taken messages %d times in five seconds", wakes)
		}
		s.publish(51, 450)
		time.Sleep(30 * time.Millisecond)
		if heard.Load() < 200 {
			t.Errorf("the history has taken only %d messages after a burst", heard.Load())
		}
	})
}
