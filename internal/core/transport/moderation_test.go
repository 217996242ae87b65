package transport

import (
	"slices"
	"testing"
	"time"
)

func TestBusyWindows(t *testing.T) {
	steady := func(rate, windows int) []int { return slices.Repeat([]int{rate}, windows) }
	for _, x := range []struct {
		name   string
		length time.Duration
		rates  []int // requests a second, in each window
		want   bool
	}{
		{"a home", time.Second, steady(5, 100), false},
		{"just below the rate", time.Second, steady(2999, 100), false},
		{"at the rate", time.Second, steady(3000, 4), true},
		{"a fleet", moderationWindow, steady(10_000, 4), true},
		{"a fleet that has only begun", moderationWindow, steady(10_000, 3), false},
		{"one burst", moderationWindow, []int{0, 1_000_000, 0, 0}, false},
		{"repeated bursts", moderationWindow, slices.Repeat([]int{0, 50_000, 50_000}, 10), false},
		{"a fleet that slows a little", time.Second, append(steady(3000, 4), steady(2000, 10)...), true},
		{"a fleet that slows more", time.Second, append(steady(10_000, 100), 1999), false},
		{"a fleet that returns only to the lower rate", time.Second, append(steady(3000, 4), 0, 2500, 2500, 2500, 2500), false},
	} {
		var n busyWindows
		for _, rate := range x.rates {
			n = n.after(x.length, int(float64(rate)*x.length.Seconds()))
		}
		if got := n.moderates(); got != x.want {
			t.Errorf("%s: moderates is %t, want %t", x.name, got, x.want)
		}
	}
}

func TestCadence(t *testing.T) {
	for _, x := range []struct {
		name     string
		opened   millis
		requests []millis
		now      millis
		want     bool
	}{
		{"a new connection", 1000, nil, 1160, true},
		{"a new connection that has logged in", 1000, []millis{1030, 1090}, 1150, true},
		{"a new connection that stays silent", 1000, nil, 1161, false},
		{"a sensor", 0, []millis{1000, 2000, 3000, 4000, 5000}, 5000, false},
		{"a sensor with QoS 2", 0, []millis{1000, 1020, 2000, 2020}, 2020, false},
		{"many packets at once", 0, []millis{1000, 1000, 1000, 1000, 1000}, 1000, false},
		{"three requests in a row", 0, []millis{1000, 1001, 1002}, 1002, false},
		{"four requests in a row", 0, []millis{1000, 1001, 1002, 1003}, 1003, true},
		{"a distant client that waits", 0, []millis{1000, 1160, 1320, 1480}, 1640, true},
		{"a more distant one", 0, []millis{1000, 1161, 1322, 1483}, 1483, false},
		{"one of a pool of 100, used in turn", 0, []millis{1000, 1120, 1240, 1360}, 1360, true},
		{"a sensor at 5 Hz", 0, []millis{1000, 1200, 1400, 1600}, 1600, false},
		{"a client that has finished", 0, []millis{1000, 1001, 1002, 1003}, 1164, false},
		{"a client that starts again", 0, []millis{1000, 1001, 1002, 1003, 2000}, 2000, false},
		{"the time wraps around", 1000, []millis{65_530, 65_535, 4, 9}, 10, true},
	} {
		c := newCadence(x.opened)
		for _, at := range x.requests {
			c = c.after(at)
		}
		if got := c.isTalkative(x.now); got != x.want {
			t.Errorf("%s: talkative is %t, want %t", x.name, got, x.want)
		}
	}
}

func TestPatience(t *testing.T) {
	for _, x := range []struct {
		name     string
		requests []millis // of a connection that was opened at 0
		next     millis
		want     bool
	}{
		{"a sensor at 1 Hz", []millis{1000, 2000}, 3000, true},
		{"its first message", nil, 1000, false},
		{"its second message", []millis{1000}, 2000, true},
		{"a sensor at 2 Hz", []millis{500, 1000, 1500}, 2000, false},
		{"the shortest gaps", []millis{901}, 1802, true},
		{"a gap that is too short", []millis{901}, 1801, false},
		{"the second of two messages in a row", []millis{1000, 2000}, 2010, false},
		{"a sensor with QoS 2", []millis{1000, 1020, 2000, 2020}, 3000, false},
		{"one of a pool of 200 that begins after a pause", []millis{600, 1200}, 9000, false},
		{"the same in its second round", []millis{600, 1200, 9000}, 9700, false},
		{"the time wraps around", []millis{64_000, 65_000}, 464, true},
	} {
		c := newCadence(0)
		for _, at := range x.requests {
			c = c.after(at)
		}
		if got := c.isPatient(x.next, time.Millisecond); got != x.want {
			t.Errorf("%s: patient is %t, want %t", x.name, got, x.want)
		}
		if c.isPatient(x.next, 2*time.Millisecond) {
			t.Errorf("%s: patient in spite of a long moderation delay", x.name)
		}
	}
}

func TestWorkloadFitsSweep(t *testing.T) {
	for _, x := range []struct {
		name  string
		loops []workload
		want  bool
	}{
		{"a millisecond of a fleet", []workload{{events: 3}, {events: 2}, {events: 5}}, true},
		{"the same with the acknowledgements of a sync", []workload{{5, 30}, {5, 30}}, true},
		{"at the limit", []workload{{events: 16}, {events: 16}}, true},
		{"just above it", []workload{{events: 16}, {events: 17}}, false},
		{"a full mailbox", []workload{{posts: 131}}, true},
		{"a longer mailbox", []workload{{posts: 132}}, false},
		{"a burst", []workload{{events: 256}}, false},
	} {
		var total workload
		for _, w := range x.loops {
			total = total.plus(w)
		}
		if got := total.fitsSweep(); got != x.want {
			t.Errorf("%s: got %t, want %t", x.name, got, x.want)
		}
	}
}

func TestTimeOfTheNextSweep(t *testing.T) {
	const delay, now = 1000 * time.Microsecond, int64(time.Hour)
	for _, x := range []struct {
		name      string
		polledAgo time.Duration
		isFresh   bool
		wait      time.Duration
	}{
		{"just swept", 0, true, delay},
		{"woken by a talkative connection", 499 * time.Microsecond, true, 501 * time.Microsecond},
		{"due", 500 * time.Microsecond, false, 500 * time.Microsecond},
		{"in a long turn", time.Second, false, 500 * time.Microsecond},
	} {
		polled := now - int64(x.polledAgo)
		if fresh, wait := isFresh(polled, now, delay), untilSweep(polled, now, delay); fresh != x.isFresh || wait != x.wait {
			t.Errorf("%s: got fresh %t and a wait of %v, want %t and %v", x.name, fresh, wait, x.isFresh, x.wait)
		}
	}
}
