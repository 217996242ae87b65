package traffic

import "time"

// Publisher is a client that has published repeatedly.
type Publisher struct {
	Client string
	Heard  time.Time     // when its last message came
	Period time.Duration // average time between its reports
	Silent bool          // it has paused for much longer than ever before
}

const (
	burst        = 500 * time.Millisecond // messages within this time are one report
	leastSilence = 10 * time.Second
	silentPauses = 3 // a client is silent after so many times its longest pause
)

// reports tracks the intervals at which a client publishes.
type reports struct {
	first, last time.Time // when these reports began
	heard       time.Time
	pauses      int
	longest     time.Duration
}

// Publishers returns the clients that have published repeatedly, in any order.
func (c *Collector) Publishers(now time.Time) (all []Publisher) {
	for client, r := range c.publishers {
		if r.pauses > 0 {
			all = append(all, Publisher{
				Client: client, Heard: r.heard, Period: r.last.Sub(r.first) / time.Duration(r.pauses),
				Silent: r.pauses > 1 && now.Sub(r.heard) > max(silentPauses*r.longest, leastSilence),
			})
		}
	}
	return all
}

func (c *Collector) addPublisher(now time.Time, e *Event) {
	if e.Weight > 1 { // a sample would show pauses that did not happen
		clear(c.publishers)
		return
	}
	r := c.publishers[e.Client]
	if r == nil {
		if len(e.Client) > maxPublisherName || (len(c.publishers) >= maxPublishers && !c.forgetPublisher(now)) {
			return
		}
		r = &reports{first: now, last: now}
		c.publishers[e.Client] = r
	}
	r.heard = now
	if pause := now.Sub(r.last); pause >= burst {
		r.last = now
		r.pauses++
		r.longest = max(r.longest, pause)
	}
}

// forgetPublisher samples a few clients and removes the first that has been silent for an hour. It reports whether it
// removed a client.
func (c *Collector) forgetPublisher(now time.Time) bool {
	left := 4
	for client, r := range c.publishers {
		if now.Sub(r.heard) > time.Hour {
			delete(c.publishers, client)
			return true
		}
		left--
		if left == 0 {
			break
		}
	}
	return false
}
