package stint

import (
	"testing"
	"time"
)

func TestPlan(t *testing.T) {
	const ms = time.Millisecond
	type rest struct{ at, length time.Duration }
	for _, x := range []struct {
		name  string
		rests []rest
		want  time.Duration // the length of the next stint
	}{
		{"a short rest", []rest{{0, ms / 10}}, usual},
		{"a long rest that the saved share pays for", []rest{{0, 160 * ms}}, usual},
		{"a longer one", []rest{{0, 200 * ms}}, 200 * ms},
		{"two that use up the saved share", []rest{{0, 100 * ms}, {100 * ms, 100 * ms}}, 200 * ms},
		{"the same with time between them", []rest{{0, 100 * ms}, {2000 * ms, 100 * ms}}, usual},
		{"no more is saved in an hour", []rest{{0, ms}, {time.Hour, 200 * ms}}, 200 * ms},
		{"a suspended machine", []rest{{0, time.Hour}}, longest},
	} {
		start := time.Unix(1e9, 0)
		var p plan
		var ended time.Time
		for _, r := range x.rests {
			ended = start.Add(r.at + r.length)
			p = p.afterRest(start.Add(r.at), ended)
		}
		if got := p.nextRest.Sub(ended); got != x.want {
			t.Errorf("%s: the next stint takes %v, want %v", x.name, got, x.want)
		}
	}
}

// On a saturated broker, a rest lasts until Go's monitor thread looks at the network, or longer.
func TestWorkIsNotStarved(t *testing.T) {
	for _, rest := range []time.Duration{100 * time.Microsecond, time.Millisecond, 20 * time.Millisecond, 80 * time.Millisecond} {
		start := time.Unix(1e9, 0)
		var p plan
		var rested time.Duration
		now := start
		for now.Sub(start) < time.Minute {
			p = p.afterRest(now, now.Add(rest))
			rested += rest
			now = p.nextRest
		}
		if share := rested.Seconds() / now.Sub(start).Seconds(); share > 0.09 {
			t.Errorf("rests of %v take %.2f of the time", rest, share)
		}
	}
}
