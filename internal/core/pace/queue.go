package pace

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Period is the time over which a subscriber with a backlog has to keep up the minimum rate. A slower subscriber lags:
// no publisher waits for it until it reaches that rate or has caught up.
const Period = 10 * time.Second

// queue is the state of one subscriber with a backlog. Watch.mu guards all fields.
type queue struct {
	store.Fill // the last measurement
	// offer describes a message that goes to this queue. The broker finds the queue again by routing that message.
	offer      store.Offer
	offerStale bool   // the last review did not find the queue, so the next message replaces offer
	round      uint32 // Watch.round at the last measurement

	periodStart int64
	progress    int64 // what the subscriber has taken since periodStart, see session.Progress
	extended    bool  // the period lasts twice as long, because the subscriber itself had to wait as a publisher
	lags        bool

	measuredAt  int64
	progressAt  int64 // when the subscriber last took a message
	firstWaitAt int64 // when a publisher first had to wait for the queue; 0: never
	lastWaitAt  int64
	loggedSlow  bool
	loggedLag   bool
}

// brakes reports whether a publisher may have to wait for the queue.
func (q *queue) brakes() bool { return !q.lags && q.Percent >= HoldAcksFrom }

// update records a measurement.
func (q *queue) update(f *store.Fill, minRate int, now int64) {
	if step := int32(f.Taken - q.Taken); step > 0 { // the counter of a new connection may be lower
		q.progress += int64(step)
		q.progressAt = now
	}
	q.Fill = *f
	q.measuredAt = now
	const seconds = int64(Period/time.Second) - 1 // one second allows for jitter
	quickEnough := q.progress >= int64(minRate)*session.ProgressUnit*seconds
	if quickEnough || q.caughtUp(now) {
		q.beginPeriod(now)
		q.lags = false
		q.loggedLag = false
	}
}

func (q *queue) beginPeriod(now int64) {
	q.periodStart = now
	q.progress = 0
	q.extended = false
}

// caughtUp reports whether the subscriber has cleared its backlog while no publisher was waiting for it.
func (q *queue) caughtUp(now int64) bool {
	noPublisherWaits := now-q.lastWaitAt > int64(time.Second) || q.lags
	return q.Percent < watchFrom && noPublisherWaits
}

// checkRate marks the subscriber as lagging if its period has ended without enough progress.
func (q *queue) checkRate(now int64) {
	period := int64(Period)
	if q.extended {
		period *= 2
	}
	if now-q.periodStart >= period {
		q.beginPeriod(now)
		q.lags = true
	}
}

// warning returns a warning about the queue that has not been logged yet, or "".
func (q *queue) warning() string {
	switch {
	case q.lags && q.Percent >= HoldAcksFrom && !q.loggedLag:
		q.loggedLag = true
		return "subscriber is slower than queue.min_rate, publishers do not wait for it"
	case q.lastWaitAt-q.firstWaitAt >= int64(time.Second) && !q.loggedSlow:
		q.loggedSlow = true
		return "publishers wait for a subscriber"
	}
	return ""
}
