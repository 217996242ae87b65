package autowindow

import (
	"slices"
	"testing"
	"time"
)

const (
	limit = 1024
	us    = time.Microsecond
	ms    = time.Millisecond
)

func TestRounds(t *testing.T) {
	// Each round takes one second. It starts with a silence, and its remaining acknowledgements are evenly spaced.
	type round struct {
		silence     time.Duration
		published   uint64
		owedPubcomp bool
	}
	silent := round{silence: time.Second}
	busy := round{silence: 10 * ms}
	for name, c := range map[string]struct {
		rounds []round
		want   []int
	}{
		"silent":           {slices.Repeat([]round{silent}, 8), []int{20, 40, 80, 160, 320, 640, 1024, 1024}},
		"half silent":      {slices.Repeat([]round{{silence: 500 * ms}}, 3), []int{20, 30, 45}},
		"a quarter silent": {slices.Repeat([]round{{silence: 250 * ms}}, 3), []int{20, 20, 20}},
		"one slow message": {[]round{busy, silent, busy, silent}, []int{20, 20, 20, 20}},
		"turns busy":       {[]round{silent, silent, silent, busy}, []int{20, 40, 80, 40}},
		"owes PUBCOMPs":    {slices.Repeat([]round{{silence: time.Second, owedPubcomp: true}}, 3), []int{20, 20, 20}},
		"answers each":     {slices.Repeat([]round{{silence: time.Second, published: 20}}, 3), []int{20, 20, 20}},
		"publishes a few":  {slices.Repeat([]round{{silence: time.Second, published: 2}}, 3), []int{20, 40, 80}},
	} {
		var x Sizer
		var published uint64
		var got []int
		size := First
		for _, r := range c.rounds {
			published += r.published
			n := size
			a := Acks{Finished: 1, Gap: r.silence, OwedPubcomp: r.owedPubcomp, Published: published}
			for range n {
				size = x.Acked(a, size, limit, func() Backlog { return Backlog{Messages: 1} })
				a.Gap = (time.Second - r.silence) / time.Duration(n-1)
			}
			got = append(got, size)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the sizes %v, want %v", name, got, c.want)
		}
	}
}

func TestPatience(t *testing.T) {
	for name, c := range map[string]struct {
		round    time.Duration
		backlogs []int
		want     []int
	}{
		"short burst":   {ms, []int{200, 600, 1000, 980}, []int{20, 20, 20, 20}},
		"long burst":    {ms, []int{900, 2000, 3000, 2920, 2880}, []int{20, 40, 80, 80, 80}},
		"slow progress": {50 * ms, []int{100, 80, 60, 40}, []int{20, 20, 20, 40}},
	} {
		var x Sizer
		var got []int
		size := First
		for _, backlog := range c.backlogs {
			size = x.Acked(Acks{Finished: limit, Gap: c.round}, size, limit, func() Backlog { return Backlog{Messages: backlog} })
			got = append(got, size)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the sizes %v, want %v", name, got, c.want)
		}
	}
}

func TestFragileClient(t *testing.T) {
	long := Backlog{Messages: 100_000}
	short := Backlog{Messages: longBacklog}
	halfFull := Backlog{Messages: 500, HalfSpent: true}
	for name, c := range map[string]struct {
		acks      Acks
		publishes uint64 // in each round
		backlogs  []Backlog
		want      []int
	}{
		"growing backlog":       {Acks{}, 0, []Backlog{short, {Messages: 8000}, long}, []int{20, 20, 20}},
		"half full":             {Acks{}, 0, []Backlog{short, halfFull, halfFull, short}, []int{20, 40, 80, 80}},
		"has been half full":    {Acks{}, 0, []Backlog{halfFull, long, long, short}, []int{20, 40, 80, 80}},
		"no pings":              {Acks{SkipsPings: true}, 0, []Backlog{short, short, long, long}, []int{20, 20, 40, 80}},
		"no pings, but replies": {Acks{SkipsPings: true}, 1, []Backlog{long, long, long}, []int{20, 20, 20}},
	} {
		var x Sizer
		var got []int
		size := First
		a := c.acks
		a.Fragile = true
		a.Finished = limit
		a.Gap = patience
		for _, backlog := range c.backlogs {
			a.Published += c.publishes
			size = x.Acked(a, size, limit, func() Backlog { return backlog })
			got = append(got, size)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the sizes %v, want %v", name, got, c.want)
		}
	}
}

// Otherwise a steady stream would fill half of the queue again each time that the client has caught up.
func TestAnUnusedWindowRemembersAFullQueue(t *testing.T) {
	var x Sizer
	a := Acks{Finished: First, Gap: patience, Fragile: true}
	x.Acked(a, First, limit, func() Backlog { return Backlog{Messages: 100_000, HalfSpent: true} })
	x.InUse(0, First, int64(time.Hour))
	long := func() Backlog { return Backlog{Messages: 2000} }
	x.Acked(a, First, limit, long)
	if got := x.Acked(a, First, limit, long); got != 2*First {
		t.Errorf("got the size %d, want %d", got, 2*First)
	}
}

func TestUnused(t *testing.T) {
	for _, c := range []struct {
		inFlight int           // of 100, a second after the window was full
		later    time.Duration // until it is full again
		want     bool
	}{
		{25, Pause - ms, false},
		{25, Pause, true},
		{24, time.Second - ms, false},
		{24, time.Second, true},
	} {
		var x Sizer
		now := time.Hour
		x.InUse(100, 100, int64(now))
		now += time.Second
		x.InUse(c.inFlight, 100, int64(now))
		if got := x.InUse(100, 100, int64(now+c.later)) == First; got != c.want {
			t.Errorf("%d in flight, and full %v later: got %v, want %v", c.inFlight, c.later, got, c.want)
		}
	}
}

func TestSubscribers(t *testing.T) {
	turnsSlow := func(i int) time.Duration {
		if i < 800 {
			return 2 * ms
		}
		return 300 * ms
	}
	for name, c := range map[string]struct {
		subscriber
		messages int
		interval time.Duration // between two messages; 0: one burst
		largest  int           // the window must stay within this size
		within   time.Duration // the last message must be acknowledged so long after its arrival
	}{
		"slow handler":          {subscriber{handler: takes(300 * ms)}, 2000, 0, First, 601 * time.Second},
		"quick handler":         {subscriber{roundTrip: 100 * us, handler: takes(100 * us)}, 1000, 0, First, 101 * ms},
		"burst that turns slow": {subscriber{handler: turnsSlow}, 1000, 0, First, 62 * time.Second},
		"long backlog":          {subscriber{handler: takes(10 * ms)}, 10_000, 0, 2 * First, 101 * time.Second},
		"distant, slow":         {subscriber{roundTrip: 80 * ms, handler: takes(50 * ms)}, 1000, 0, First, 51 * time.Second},
		"distant, burst":        {subscriber{roundTrip: 80 * ms, handler: takes(10 * us)}, 50_000, 0, limit, 6 * time.Second},
		"distant, stream":       {subscriber{roundTrip: 80 * ms, handler: takes(10 * us)}, 10_000, ms, 640, 81 * ms},
		"distant, thin stream":  {subscriber{roundTrip: 80 * ms, handler: takes(10 * us)}, 3000, 3800 * us, 80, 81 * ms},
		"parallel handlers":     {subscriber{roundTrip: 300 * ms, handler: takes(0)}, 3000, 12 * ms, 160, 301 * ms},
		"flushes each second":   {subscriber{handler: takes(0), flush: time.Second}, 6000, 5 * ms, limit, time.Second},
	} {
		largest, delay := c.play(c.messages, c.interval)
		if largest > c.largest || delay > c.within {
			t.Errorf("%s: got a window of up to %d and a delay of %v, want at most %d and %v", name, largest, delay, c.largest, c.within)
		}
	}
}

// subscriber is the model of a client that handles one message after the other.
type subscriber struct {
	roundTrip time.Duration
	handler   func(message int) time.Duration
	flush     time.Duration // it acknowledges only at multiples of this time; 0: at once
}

func takes(d time.Duration) func(int) time.Duration {
	return func(int) time.Duration { return d }
}

// play delivers messages that arrive at the given interval. It returns the largest window, and the time from the
// arrival of the last message to its acknowledgement.
func (s subscriber) play(messages int, interval time.Duration) (largest int, delay time.Duration) {
	var (
		x        Sizer
		size     = First
		ackAt    []time.Duration // for each message that has been sent
		now      time.Duration   // of the last acknowledgement
		handling time.Duration   // until when the handler is busy
	)
	arrival := func(i int) time.Duration { return time.Duration(i) * interval }
	for acked := range messages {
		for i := len(ackAt); i < min(messages, acked+size); i++ {
			handling = max(handling, max(now, arrival(i))+s.roundTrip) + s.handler(i)
			at := handling
			if s.flush > 0 {
				at = at.Truncate(s.flush) + s.flush
			}
			ackAt = append(ackAt, at)
		}
		next := len(ackAt)
		fullSince := max(now, arrival(next))
		now = ackAt[acked]
		if next < messages && fullSince <= now {
			backlog := messages - next
			if interval > 0 {
				backlog = min(backlog, int((now-arrival(next))/interval)+1)
			}
			size = x.Acked(Acks{Finished: 1, Gap: now - fullSince}, size, limit, func() Backlog { return Backlog{Messages: backlog} })
		}
		largest = max(largest, size)
	}
	return largest, now - arrival(messages-1)
}
