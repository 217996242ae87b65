package mesh

import (
	"testing"
	"time"
)

const ms = time.Millisecond

// simulatePace runs three writers for some time, beside a follower that needs cost for each entry.
func simulatePace(length time.Duration, cost func(at time.Duration) time.Duration) (p pacer, longest time.Duration) {
	const writers, step = 3, 10 * ms
	var own, leaders float64
	for at := time.Duration(0); at < length; at += step {
		pace := p.update(time.Unix(0, 0).Add(at), uint64(own), uint64(leaders), writers)
		longest = max(longest, pace)
		leaders += writers * float64(step) / float64(max(pace, step))
		own = min(leaders, own+float64(step)/float64(cost(at)))
	}
	return p, longest
}

func TestPacer(t *testing.T) {
	for name, c := range map[string]struct {
		cost, until               time.Duration // afterwards the disk is fast
		paced, stillPaced, behind bool
	}{
		"fast":      {cost: ms},
		"hiccup":    {cost: 50 * ms, until: 1500 * ms},
		"stalled":   {cost: time.Hour, until: time.Hour},
		"slow":      {cost: 50 * ms, until: time.Hour, paced: true, stillPaced: true},
		"recovered": {cost: 50 * ms, until: time.Minute, paced: true},
		"hopeless":  {cost: 300 * ms, until: time.Hour, behind: true},
	} {
		for length := 2 * time.Minute; length < 130*time.Second; length += paceInterval {
			p, longest := simulatePace(length, func(at time.Duration) time.Duration {
				if at < c.until {
					return c.cost
				}
				return ms
			})
			if longest > 0 != c.paced || p.pace > 0 != c.stillPaced || p.backlog() >= maxBacklog != c.behind {
				t.Errorf("%s, after %v: longest pause %v, last pause %v, backlog %v", name, length, longest, p.pace, p.backlog())
			}
		}
	}
}
