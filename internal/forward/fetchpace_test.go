package forward

import (
	"testing"
	"time"
)

func TestVisitsCauseNoFetchPause(t *testing.T) {
	pace := fetchPace{period: maxFetchPeriod}
	now := time.Now()
	for visit := range 10 {
		for _, message := range []string{"online", "reading", "offline"} {
			if pause := pace.pauseAfter(1, now); pause != 0 {
				t.Fatalf("visit %d: the worker pauses for %v after the message %q", visit, pause, message)
			}
			now = now.Add(100 * time.Microsecond)
		}
		now = now.Add(50 * time.Millisecond)
	}
}

func TestSteadyTrafficIsFetchedOncePerPeriod(t *testing.T) {
	const interval = 5 * time.Millisecond // between two messages
	pace := fetchPace{period: maxFetchPeriod}
	now := time.Now()
	fetches := 0
	waiting := 1
	for end := now.Add(time.Second); now.Before(end); fetches++ {
		pause := pace.pauseAfter(waiting, now)
		if pause > maxFetchPeriod {
			t.Fatalf("the worker pauses for %v", pause)
		}
		pause = max(pause, interval)
		waiting = int(pause / interval)
		now = now.Add(pause)
	}
	if fetches > 60 {
		t.Errorf("the worker fetches %d times a second, want about 50", fetches)
	}
}

func TestFetchesThatNeverPause(t *testing.T) {
	for name, c := range map[string]struct {
		period   time.Duration
		messages int
	}{
		"of a backlog":         {maxFetchPeriod, backlogMessages},
		"without a batch wait": {0, 1},
	} {
		pace := fetchPace{period: c.period}
		now := time.Now()
		for range 10 {
			if pause := pace.pauseAfter(c.messages, now); pause != 0 {
				t.Fatalf("fetches %s: the worker pauses for %v", name, pause)
			}
		}
	}
}
