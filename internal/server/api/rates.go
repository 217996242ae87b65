package api

import (
	"hash/maphash"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

const (
	// rateStep is the minimum time between two readings of the counters.
	rateStep = 30 * time.Second
	// rateLeast is the shortest time that a rate is measured over.
	rateLeast = 900 * time.Millisecond
	// rateLife is how long readings are kept after the last request.
	rateLife = 2 * time.Minute
)

// clientRates measures the messages per second of all connected clients, from two readings of their counters. It reads
// them only when there is a request.
type clientRates struct {
	cache[[2]*counters] // the older reading first
}

// counters is a snapshot of the message counts of all connected clients, keyed by the hash of the client identifier.
type counters struct {
	at   time.Time
	seed maphash.Seed
	of   map[uint64]messages
}

type messages struct{ in, out uint64 }

// rates are messages per second since a reading of the counters.
type rates struct {
	since *counters // nil: nothing is known yet
	now   time.Time
}

// look returns the current rates, and takes a new reading of the counters if one is due.
func (c *clientRates) look(b *broker.Broker, now time.Time) *rates {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepFor(rateLife)
	if c.value[1] == nil || now.Sub(c.value[1].at) >= rateStep {
		c.value[0] = c.value[1]
		c.value[1] = count(b, now)
	}
	for _, x := range c.value {
		if x != nil && now.Sub(x.at) >= rateLeast {
			return &rates{x, now}
		}
	}
	return &rates{}
}

func count(b *broker.Broker, now time.Time) *counters {
	c := &counters{now, maphash.MakeSeed(), make(map[uint64]messages, b.Stats().Connected)}
	b.ClientMessages(func(id string, in, out uint64) { c.of[maphash.String(c.seed, id)] = messages{in, out} })
	return c
}

// of returns the rates of a client, or -1 if they are not known or it is not connected.
func (r *rates) of(i *broker.SessionInfo) (in, out float64) {
	if r.since == nil || !i.Connected {
		return -1, -1
	}
	began := r.since.at
	before := r.since.of[maphash.String(r.since.seed, i.ClientID)]
	if i.Since.After(began) || i.PublishIn < before.in || i.PublishOut < before.out { // another connection counts from 0
		began = i.Since
		before = messages{}
	}
	seconds := max(1, r.now.Sub(began).Seconds())
	return Rounded(float64(i.PublishIn-before.in) / seconds), Rounded(float64(i.PublishOut-before.out) / seconds)
}

// perHour converts a rate per second to a whole number per hour, for use as a sort key.
func perHour(rate float64) int64 { return int64(rate * 3600) }
