package wait

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// spy is a test that records why it was ended.
type spy struct {
	testing.TB
	failed bool
	said   string
}

func (s *spy) Failed() bool { return s.failed }

func (s *spy) Fail() { s.failed = true }

func (s *spy) FailNow() {
	s.Fail()
	runtime.Goexit()
}

func (s *spy) Fatalf(format string, args ...any) {
	s.said = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWaiting(t *testing.T) {
	never := func() bool { return false }
	after := func(d time.Duration) func() bool {
		began := time.Now()
		return func() bool { return time.Since(began) >= d }
	}
	for _, x := range []struct {
		name string
		wait func(s *spy)
		said string
		took time.Duration
	}{
		{"a condition", func(s *spy) { Until(s, "rain", after(5*time.Second)) }, "", 5 * time.Second},
		{"in vain", func(s *spy) { Until(s, "rain", never) }, "waited 1m0s for: rain", Patience},
		{"a longer limit", func(s *spy) { Within(s, time.Hour, "rain", after(2*Patience)) }, "", 2 * Patience},
		{
			"a failed test", func(s *spy) { s.failed = true; Until(s, "rain", never) },
			"stopped waiting, because the test has failed: rain", 0,
		},
		{
			"an error", func(s *spy) { NoError(s, "rain", func() error { return errors.New("it snows") }) },
			"waited 1m0s for: rain: it snows", Patience,
		},
		{"a value", func(s *spy) { Receive(s, "rain", time.After(time.Second)) }, "", time.Second},
		{"no value", func(s *spy) { Receive(s, "rain", make(chan int)) }, "waited 1m0s for: rain", Patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &spy{TB: t}
			began := time.Now()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				x.wait(s)
			}()
			<-ended
			if s.said != x.said {
				t.Errorf("%s: it says %q, want %q", x.name, s.said, x.said)
			}
			if took := time.Since(began).Truncate(time.Second); took != x.took {
				t.Errorf("%s: it took %v, want %v", x.name, took, x.took)
			}
		})
	}
}

// stepOf returns a test with one step, which takes some time and fails if the limit is shorter.
func stepOf(takes time.Duration) func(*Attempt, time.Duration) {
	return func(t *Attempt, limit time.Duration) {
		t.Begin()
		time.Sleep(takes)
		if takes > limit {
			t.Fatal("timed out")
		}
		t.End()
	}
}

func TestInTime(t *testing.T) {
	limits := []time.Duration{ample / 16, ample / 4, ample}
	for _, x := range []struct {
		name   string
		test   func(t *Attempt, limit time.Duration)
		runs   int
		failed bool
	}{
		{"a step in time", stepOf(0), 1, false},
		{"a step that is late once", stepOf(ample / 8), 2, false},
		{"a step that is always late", stepOf(2 * ample), 3, true},
		{"a step that hangs", stepOf(Patience), 1, true},
		{"a failure outside a step", func(t *Attempt, limit time.Duration) {
			time.Sleep(2 * limit)
			t.Fatal("wrong")
		}, 1, true},
		{"a failure within the limit", func(t *Attempt, limit time.Duration) {
			t.Begin()
			time.Sleep(limit - 1)
			t.Error("wrong")
		}, 1, true},
		{"a failure after a slow step that succeeded", func(t *Attempt, limit time.Duration) {
			t.Begin()
			time.Sleep(2 * limit)
			t.End()
			t.Error("wrong")
		}, 1, true},
		{"a failure before a late step", func(t *Attempt, limit time.Duration) {
			t.Error("wrong")
			stepOf(ample/8)(t, limit)
		}, 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var tried []time.Duration
			s := &spy{TB: t}
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				InTime(s, limits[0], func(t *Attempt, limit time.Duration) {
					tried = append(tried, limit)
					x.test(t, limit)
				})
			}()
			<-ended
			if want := limits[:x.runs]; !slices.Equal(tried, want) || s.failed != x.failed {
				t.Errorf("%s: got the limits %v and failed %t, want %v and %t", x.name, tried, s.failed, want, x.failed)
			}
		})
	}
}
