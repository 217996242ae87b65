package pace

import (
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

const minRate = 10

// watched is a Watch with one subscriber, and a time that the test advances.
type watched struct {
	Watch
	fill   store.Fill
	absent bool
	now    int64
}

func newWatched(percent int) *watched {
	x := &watched{fill: store.Fill{Of: "subscriber"}, now: int64(time.Hour)}
	x.MinRate = minRate
	x.ReviewEvery = time.Second
	x.IdleFor = func(string, int64) int64 { return 0 }
	x.setFill(percent)
	return x
}

func (x *watched) setFill(percent int) {
	x.fill.Percent = percent
	x.fill.Expected = percent
}

// publish returns the brake for a message of a publisher in a burst.
func (x *watched) publish() Brake {
	fills := x.Note([]store.Fill{x.fill}, &store.Offer{Topic: []byte("t")}, x.now)
	return x.Brake(fills, "publisher", Publisher{InBurst: true}, x.now)
}

// pass reviews the queue each second, while the subscriber takes rate messages a second.
func (x *watched) pass(d time.Duration, rate uint32) (warnings []Warning) {
	measure := func(store.Offer) []store.Fill {
		if x.absent {
			return nil
		}
		return []store.Fill{x.fill}
	}
	for range d / time.Second {
		x.now += int64(time.Second)
		x.fill.Taken += rate * session.ProgressUnit
		warnings = append(warnings, x.Review(measure, x.now)...)
	}
	return warnings
}

func (x *watched) expectLag(t *testing.T, want bool) {
	t.Helper()
	if got := x.Lags(x.fill.Of); got != want {
		t.Errorf("the subscriber lags: %t, want %t", got, want)
	}
	if brake := x.publish(); (brake == NoBrake) != want {
		t.Errorf("got brake %d, want a brake: %t", brake, !want)
	}
}

func TestWatchThresholds(t *testing.T) {
	type state struct {
		brake  Brake
		queues int
		alert  bool
	}
	for percent, want := range map[int]state{
		watchFrom - 1: {},
		watchFrom:     {queues: 1},
		HoldAcksFrom:  {brake: HoldAcks, queues: 1, alert: true},
		HoldInputFrom: {brake: HoldInput, queues: 1, alert: true},
	} {
		x := newWatched(percent)
		if got := (state{x.publish(), x.Len(), x.Alert() != 0}); got != want {
			t.Errorf("at %d %%: got %+v, want %+v", percent, got, want)
		}
	}
}

func TestSubscriberLagsWhileItIsSlow(t *testing.T) {
	x := newWatched(HoldAllFrom)
	x.publish()
	x.pass(Period-time.Second, minRate/2)
	x.expectLag(t, false)
	x.pass(time.Second, minRate/2)
	x.expectLag(t, true)
	x.pass(Period, minRate)
	x.expectLag(t, false)
}

func TestIdleTimeCountsTowardsTheFirstPeriod(t *testing.T) {
	x := newWatched(HoldAllFrom)
	x.IdleFor = func(string, int64) int64 { return int64(Period) }
	x.publish()
	x.pass(time.Second, 0)
	x.expectLag(t, true)
}

func TestAbsencePausesThePeriod(t *testing.T) {
	x := newWatched(HoldAllFrom)
	x.publish()
	x.pass(Period-2*time.Second, 0)
	x.absent = true
	x.pass(Period/2, 0)
	x.absent = false
	x.pass(time.Second, 0)
	x.expectLag(t, false)
	x.pass(time.Second, 0)
	x.expectLag(t, true)
}

func TestWatchForgetsAQueue(t *testing.T) {
	for name, change := range map[string]func(*watched){
		"caught up": func(x *watched) { x.setFill(0) },
		"gone":      func(x *watched) { x.absent = true },
	} {
		x := newWatched(HoldAllFrom)
		x.publish()
		change(x)
		x.pass(Period+time.Second, 0)
		if x.Len() != 0 || x.Alert() != 0 {
			t.Errorf("%s: got %d queues and alert %d, want neither", name, x.Len(), x.Alert())
		}
	}
}

func TestEachWarningComesOnce(t *testing.T) {
	x := newWatched(HoldAllFrom)
	x.publish()
	x.pass(time.Second, 0)
	x.publish()
	want := []Warning{
		{"publishers wait for a subscriber", x.fill.Of},
		{"subscriber is slower than queue.min_rate, publishers do not wait for it", x.fill.Of},
	}
	if got := x.pass(3*Period, 0); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
