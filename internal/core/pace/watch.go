package pace

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Watch measures the rates of the subscribers that have a backlog. It identifies a queue by store.Fill.Of. Set the
// exported fields before the first call. All methods are safe for concurrent use, but two reviews must not overlap.
type Watch struct {
	// MinRate is the number of messages per second below which a subscriber lags.
	MinRate int
	// ReviewEvery is the time between two calls of Review.
	ReviewEvery time.Duration
	// IdleFor returns for how many nanoseconds a subscriber has taken nothing from its backlog. That time counts
	// towards the subscriber's first period.
	IdleFor func(name string, now int64) int64

	// These fields change under mu, and are read without it.
	alert atomic.Uint32
	count atomic.Int32 // len(queues)

	mu        sync.Mutex
	queues    map[string]*queue
	inProcess []*queue // the elements of queues that belong to in-process subscriptions
	lastAlert uint32
	round     uint32 // counts the calls of Review
}

// Alert returns 0 while no queue is full enough to slow a publisher down. Otherwise it returns a number that changes
// whenever another queue becomes that full.
func (x *Watch) Alert() uint32 { return x.alert.Load() }

// Len returns the number of watched queues.
func (x *Watch) Len() int { return int(x.count.Load()) }

// Note records how full the queues for a message are. It filters fills in place, and returns the queues that may slow
// the publisher down.
func (x *Watch) Note(fills []store.Fill, o *store.Offer, now int64) []store.Fill {
	if x.Len() == 0 { // the usual case needs no lock
		fills = slices.DeleteFunc(fills, func(f store.Fill) bool { return f.Percent < watchFrom && f.Expected < HoldInputFrom })
	}
	if len(fills) == 0 {
		return fills
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.DeleteFunc(fills, func(f store.Fill) bool {
		q := x.queues[f.Of]
		if q == nil && f.Percent < watchFrom { // only the messages on their way could fill the queue
			return f.Expected < HoldInputFrom
		}
		if q == nil {
			q = x.add(&f, now-x.IdleFor(f.Of, now))
		}
		if q.offer.Topic == nil || q.offerStale {
			q.offer = store.Offer{Topic: bytes.Clone(o.Topic), QoS: o.QoS}
			q.offerStale = false
		}
		x.record(q, &f, now)
		return q.lags || f.Expected < HoldAcksFrom
	})
}

// add begins to watch a queue whose backlog began at the time since. The caller holds mu.
func (x *Watch) add(f *store.Fill, since int64) *queue {
	q := &queue{periodStart: since, progressAt: since}
	q.Taken = f.Taken
	if x.queues == nil {
		x.queues = map[string]*queue{}
	}
	x.queues[f.Of] = q
	x.count.Store(int32(len(x.queues)))
	if f.InProcess {
		x.inProcess = append(x.inProcess, q)
	}
	return q
}

// record updates a watched queue with a measurement. The caller holds mu.
func (x *Watch) record(q *queue, f *store.Fill, now int64) {
	braked := q.brakes()
	q.update(f, x.MinRate, now)
	q.round = x.round
	if q.brakes() && !braked {
		x.lastAlert = max(x.lastAlert+1, 1) // skips 0 when the number wraps around
		x.alert.Store(x.lastAlert)
	}
}

// Brake returns the strongest brake that any of the queues puts on a publisher. fills is a result of Note.
func (x *Watch) Brake(fills []store.Fill, clientID string, p Publisher, now int64) Brake {
	x.mu.Lock()
	defer x.mu.Unlock()
	ownQueue := x.queues[clientID]
	if ownQueue != nil && ownQueue.lags { // no client waits for this publisher
		p.OwnFill = 0
	}
	strongest := NoBrake
	for i := range fills {
		q := x.queues[fills[i].Of]
		var idle time.Duration
		if q != nil {
			idle = time.Duration(now - q.progressAt)
		}
		brake := p.brakeAt(&fills[i], idle)
		strongest = max(strongest, brake)
		if brake == NoBrake || q == nil {
			continue
		}
		q.lastWaitAt = now
		q.firstWaitAt = cmp.Or(q.firstWaitAt, now)
		if ownQueue != nil && ownQueue != q {
			ownQueue.extended = true
		}
	}
	return strongest
}

// FullestInProcess returns the highest fill level among the in-process subscriptions that do not lag.
func (x *Watch) FullestInProcess() (percent int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, q := range x.inProcess {
		if !q.lags {
			percent = max(percent, q.Percent)
		}
	}
	return percent
}

// FullestBraking returns the highest expected fill level among the queues that have made a publisher wait.
func (x *Watch) FullestBraking() (percent int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, q := range x.queues {
		if q.lastWaitAt != 0 {
			percent = max(percent, q.Expected)
		}
	}
	return percent
}

// Lags reports whether a client or a shared subscription is so slow that publishers no longer wait for it.
func (x *Watch) Lags(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	q := x.queues[name]
	return q != nil && q.lags
}

// Warning is a line for the log about a subscriber.
type Warning struct{ Text, Client string }

// Review measures all watched queues again, marks the subscribers that lag, and forgets the subscribers that have
// caught up. measure returns how full the queues for a message are. It is called without the lock.
func (x *Watch) Review(measure func(store.Offer) []store.Fill, now int64) []Warning {
	x.mu.Lock()
	x.round++
	all := slices.Collect(maps.Values(x.queues))
	x.mu.Unlock()
	for _, q := range all {
		x.mu.Lock()
		offer := q.offer
		measured := q.round == x.round
		x.mu.Unlock()
		if !measured {
			x.recordWatched(measure(offer), now)
		}
	}
	return x.classify(now)
}

// recordWatched records the measurements of the queues that are already watched.
func (x *Watch) recordWatched(fills []store.Fill, now int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range fills {
		if q := x.queues[fills[i].Of]; q != nil {
			x.record(q, &fills[i], now)
		}
	}
}

// classify decides for each queue whether its subscriber has caught up, is absent, or lags.
func (x *Watch) classify(now int64) (warnings []Warning) {
	x.mu.Lock()
	defer x.mu.Unlock()
	braking := false
	x.inProcess = nil
	for name, q := range x.queues {
		absent := q.round != x.round
		caughtUp := !absent && q.caughtUp(now)
		if caughtUp || now-q.measuredAt > int64(Period) {
			delete(x.queues, name)
			continue
		}
		if absent { // the period only pauses, so that a slow client gains nothing by reconnecting
			q.Percent = 0
			q.periodStart = min(q.periodStart+int64(x.ReviewEvery), now)
			q.offerStale = true
			continue
		}
		q.checkRate(now)
		braking = braking || q.brakes()
		if q.InProcess {
			x.inProcess = append(x.inProcess, q)
		}
		if text := q.warning(); text != "" {
			warnings = append(warnings, Warning{text, name})
		}
	}
	x.count.Store(int32(len(x.queues)))
	if !braking {
		x.alert.Store(0)
	}
	return warnings
}
