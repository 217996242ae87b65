package autowindow

import (
	"testing"
	"time"
)

func TestStream(t *testing.T) {
	// second is a second in which the window was full for the time waited.
	type second struct {
		backlog int
		waited  time.Duration
	}
	full := func(backlogs ...int) (all []second) {
		for _, n := range backlogs {
			all = append(all, second{n, time.Second})
		}
		return all
	}
	for name, c := range map[string]struct {
		seconds []second
		want    bool
	}{
		"a stream for two seconds":      {full(400, 800), false},
		"a stream for three seconds":    {full(400, 800, 1200), true},
		"a stream at the client's top":  {full(30, 30, 30), true},
		"a burst":                       {full(8000, 7600, 7200, 6800, 6400), false},
		"two bursts":                    {full(8000, 7600, 15_000, 14_600, 14_200), false},
		"a third burst on top of them":  {full(8000, 7600, 15_000, 14_600, 22_000), true},
		"a burst that shrinks slowly":   {full(8000, 7999, 7998, 7997), false},
		"a burst that shrinks unevenly": {full(8000, 7800, 7900, 7700, 7750), false},
		"a burst that never shrinks":    {full(8000, 8000, 8100), true},
		"a burst after a stream":        {append(full(400, 800, 1200), second{8000, 50 * ms}), false},
		"the client catches up":         {append(full(400, 800), second{100, 899 * ms}, second{500, time.Second}), false},
	} {
		var s stream
		now := time.Hour
		for _, x := range c.seconds {
			now += time.Second
			s = s.after(round{elapsed: x.waited}, x.backlog, int64(now))
		}
		if got := s.isSteady(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestAStreamEndsWhenTheFirstWindowIsEnough(t *testing.T) {
	for inFlight, want := range map[int]bool{First / 2: true, First/2 - 1: false} {
		s := stream{window: 100}
		for now := time.Duration(0); now <= Pause; now += 100 * ms {
			s = s.with(inFlight, int64(now))
		}
		if got := s.window > 0; got != want {
			t.Errorf("with %d in flight: got %t, want %t", inFlight, got, want)
		}
	}
}

func TestFragileClientsKeepUpWithStreams(t *testing.T) {
	for name, c := range map[string]struct {
		roundTrip time.Duration
		rate      int // messages a second
	}{
		"on a busy broker":      {7 * ms, 3500},
		"distant":               {50 * ms, 800},
		"distant, and a flood":  {50 * ms, 10_000},
		"just above the window": {50 * ms, 420},
		"behind a satellite":    {time.Second, 25},
	} {
		arrived := func(now time.Duration) int { return int(now.Seconds() * float64(c.rate)) }
		_, backlog := playRoundTrips(c.roundTrip, arrived, time.Minute/2)
		if limit := c.rate * int(c.roundTrip+patience) / int(time.Second); backlog > limit {
			t.Errorf("%s: up to %d messages waited in the second half minute, want at most %d", name, backlog, limit)
		}
	}
}

func TestBurstsLeaveAFragileClientItsSmallWindow(t *testing.T) {
	for name, arrived := range map[string]func(now time.Duration) int{
		"at once":              func(time.Duration) int { return 8000 },
		"within two seconds":   func(now time.Duration) int { return int(min(now, 2*time.Second) / (250 * us)) },
		"beside other traffic": func(now time.Duration) int { return 4000 + int(300*now.Seconds()) },
		"a few each second":    func(now time.Duration) int { return 100 * int(1+now/time.Second) },
		"every ten seconds":    func(now time.Duration) int { return 3000 * int(1+now/(10*time.Second)) },
	} {
		if largest, _ := playRoundTrips(50*ms, arrived, 0); largest != First {
			t.Errorf("%s: the window grew to %d, want %d", name, largest, First)
		}
	}
}

func TestAnEarlierStreamDoesNotLetABurstGrowTheWindow(t *testing.T) {
	const streamEnd, burst = 8 * time.Second, 40 * time.Second
	arrived := func(now time.Duration) int {
		n := int(800*min(now, streamEnd).Seconds()) + 12*int(now/time.Second)
		if now >= burst {
			n += 8000
		}
		return n
	}
	if largest, _ := playRoundTrips(50*ms, arrived, burst); largest > 4*12 {
		t.Errorf("the window was %d during the burst, want at most four times the batches of 12 before it", largest)
	}
}

// playRoundTrips delivers messages for a minute to a fragile client that acknowledges all of them after each round
// trip. arrived returns the number of messages up to a time. The results are the largest window and the longest
// backlog from the given time on.
func playRoundTrips(roundTrip time.Duration, arrived func(time.Duration) int, from time.Duration) (largest, longest int) {
	var x Sizer
	size := First
	sent := 0
	for now := time.Duration(0); now < time.Minute; now += roundTrip {
		inFlight := min(arrived(now)-sent, size)
		sent += inFlight
		isFull := arrived(now) > sent
		backlog := arrived(now+roundTrip) - sent
		clock := int64(time.Hour + now + roundTrip)
		size = x.InUse(inFlight, size, clock)
		if isFull {
			a := Acks{Now: clock, Finished: inFlight, Gap: roundTrip, Fragile: true}
			size = x.Acked(a, size, limit, func() Backlog { return Backlog{Messages: backlog} })
		}
		if now >= from {
			largest = max(largest, size)
			longest = max(longest, arrived(now)-sent)
		}
	}
	return largest, longest
}
