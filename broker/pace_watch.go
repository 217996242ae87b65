package broker

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A subscriber with a backlog has to keep up Queue.MinRate over paceLimit. Otherwise it lags, and no publisher waits
// for it until it reaches that rate or has caught up.
const paceLimit = 10 * time.Second

// queueWatch measures the rates of the subscribers that have a backlog.
type queueWatch struct {
	// alert is 0 unless publishers wait for a queue. It gets a new value whenever another queue passes the first mark.
	alert atomic.Uint32
	count atomic.Int32 // the length of filling

	// reviewing keeps reviews apart. If two overlapped, one would treat the queues that it has measured as absent.
	reviewing sync.Mutex

	mu        sync.Mutex
	filling   map[string]*fillingQueue
	inProcess []*fillingQueue // those of filling
	alerts    uint32          // the last value of alert
	round     uint32          // counts the calls of reviewQueues
}

// fillingQueue is a queue with a backlog. Its times are Unix nanoseconds.
type fillingQueue struct {
	store.Fill             // the last measurement
	offer      store.Offer // a message that goes there
	round      uint32      // when it was measured
	missed     bool        // offer did not lead to it, so the next message replaces that

	since    int64 // the beginning of the period in which it has to make progress
	progress int64 // in this period, see sess.Progress
	excused  bool  // its client has waited for another one in this period, and gets twice the time
	lags     bool

	seen, moved, waited int64 // when it was last measured, made progress, and made a publisher wait
	slowsSince          int64 // when it first made a publisher wait; 0: never
	loggedSlow          bool
	loggedLag           bool
}

// brakes reports whether a publisher may have to wait for the queue.
func (q *fillingQueue) brakes() bool { return !q.lags && q.Percent >= holdAcksFrom }

// update takes a measurement.
func (q *fillingQueue) update(f *store.Fill, minRate int, now int64) {
	if step := int32(f.Taken - q.Taken); step > 0 { // a new connection may count from elsewhere
		q.progress += int64(step)
		q.moved = now
	}
	q.Fill = *f
	q.seen = now
	quick := q.progress >= int64(minRate)*sess.ProgressUnit*int64(paceLimit/time.Second-1) // a second is for jitter
	if quick || q.caughtUp(now) {
		q.since = now
		q.progress = 0
		q.excused = false
		q.lags = false
		q.loggedLag = false
	}
}

// caughtUp reports whether the subscriber has emptied its queue, and not only because its publishers have waited.
func (q *fillingQueue) caughtUp(now int64) bool {
	unaided := now-q.waited > int64(time.Second) || q.lags
	return q.Percent < watchFrom && unaided
}

// checkRate ends a period in which the subscriber has made too little progress.
func (q *fillingQueue) checkRate(now int64) {
	period := int64(paceLimit)
	if q.excused {
		period *= 2
	}
	if now-q.since >= period {
		q.since = now
		q.progress = 0
		q.excused = false
		q.lags = true
	}
}

// watchQueues records the measurements in w.fills, and keeps those that may slow a publisher. It reports whether there
// are any.
func (w *worker) watchQueues(o *store.Offer) bool {
	x := &w.b.pacing
	if x.count.Load() == 0 {
		w.fills = slices.DeleteFunc(w.fills, func(f store.Fill) bool { return f.Percent < watchFrom && f.Expected < holdInputFrom })
	}
	if len(w.fills) == 0 {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	w.fills = slices.DeleteFunc(w.fills, func(f store.Fill) bool {
		q := x.filling[f.Of]
		if q == nil && f.Percent < watchFrom { // only the messages on their way could fill it
			return f.Expected < holdInputFrom
		}
		if q == nil {
			q = x.add(&f, w.nowNano-w.b.memoryQueues.idleFor(f.Of, w.nowNano))
		}
		if q.offer.Topic == nil || q.missed {
			q.offer = store.Offer{Topic: bytes.Clone(o.Topic), QoS: o.QoS}
			q.missed = false
		}
		w.record(q, &f)
		return q.lags || f.Expected < holdAcksFrom
	})
	return len(w.fills) > 0
}

// record takes a measurement of a watched queue. The caller holds the lock of the queueWatch.
func (w *worker) record(q *fillingQueue, f *store.Fill) {
	x := &w.b.pacing
	braked := q.brakes()
	q.update(f, w.opts.Queue.MinRate, w.nowNano)
	q.round = x.round
	if q.brakes() && !braked {
		x.raiseAlert()
	}
}

// add begins to watch a queue that has had a backlog since a time. The caller holds mu.
func (x *queueWatch) add(f *store.Fill, since int64) *fillingQueue {
	q := &fillingQueue{since: since, moved: since}
	q.Taken = f.Taken
	if x.filling == nil {
		x.filling = map[string]*fillingQueue{}
	}
	x.filling[f.Of] = q
	x.count.Store(int32(len(x.filling)))
	if f.InProcess {
		x.inProcess = append(x.inProcess, q)
	}
	return q
}

// raiseAlert makes the loops sample the queues of every topic again. The caller holds mu.
func (x *queueWatch) raiseAlert() {
	x.alerts = max(x.alerts+1, 1)
	x.alert.Store(x.alerts)
}

// brakeFor returns the strongest brake that the queues in w.fills put on a publisher. own is how full its own queue is.
func (w *worker) brakeFor(bursts bool, own int, clientID string) (how brake) {
	x := &w.b.pacing
	now := w.nowNano
	x.mu.Lock()
	defer x.mu.Unlock()
	ownQueue := x.filling[clientID]
	if ownQueue != nil && ownQueue.lags { // no one waits for it
		own = 0
	}
	for i := range w.fills {
		q := x.filling[w.fills[i].Of]
		idle := int64(0)
		if q != nil {
			idle = now - q.moved
		}
		one := publisher{bursts, own}.brakeAt(&w.fills[i], time.Duration(idle))
		how = max(how, one)
		if one == noBrake || q == nil {
			continue
		}
		q.waited = now
		q.slowsSince = cmp.Or(q.slowsSince, now)
		if ownQueue != nil && ownQueue != q {
			ownQueue.excused = true
		}
	}
	return how
}

// fullestInProcess returns how full the fullest queue of an in-process subscription is, unless it lags.
func (x *queueWatch) fullestInProcess() (percent int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, q := range x.inProcess {
		if !q.lags {
			percent = max(percent, q.Percent)
		}
	}
	return percent
}

// lags reports whether publishers have given up on a client or a shared subscription.
func (x *queueWatch) lags(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	q := x.filling[name]
	return q != nil && q.lags
}

// reviewQueues measures the watched queues, finds those that lag, and forgets those that have caught up.
func (b *Broker) reviewQueues() {
	x := &b.pacing
	if x.count.Load() == 0 {
		return
	}
	x.reviewing.Lock()
	defer x.reviewing.Unlock()
	w := b.borrow()
	defer b.giveBack(w)
	x.mu.Lock()
	x.round++
	all := slices.Collect(maps.Values(x.filling))
	x.mu.Unlock()
	for _, q := range all {
		if o, due := x.offerFor(q); due {
			w.measureAgain(o)
		}
	}
	for _, line := range x.classify(w.nowNano) {
		b.log.Warn(line.text, "client", line.client, "min_rate", w.opts.Queue.MinRate)
	}
}

// offerFor returns a message that goes to a queue. due is false if it was measured since reviewQueues has begun.
func (x *queueWatch) offerFor(q *fillingQueue) (o store.Offer, due bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return q.offer, q.round != x.round
}

// measureAgain updates the watched queues that a message goes to.
func (w *worker) measureAgain(o store.Offer) {
	w.measureQueues(&o, w.find(o.Topic))
	x := &w.b.pacing
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range w.fills {
		if q := x.filling[w.fills[i].Of]; q != nil {
			w.record(q, &w.fills[i])
		}
	}
}

// queueNews is a line for the log.
type queueNews struct{ text, client string }

// classify is the second half of reviewQueues.
func (x *queueWatch) classify(now int64) (news []queueNews) {
	x.mu.Lock()
	defer x.mu.Unlock()
	braking := false
	x.inProcess = nil
	for name, q := range x.filling {
		absent := q.round != x.round
		if (!absent && q.caughtUp(now)) || now-q.seen > int64(paceLimit) {
			delete(x.filling, name)
			continue
		}
		if absent { // it is remembered for a while, so that reconnecting does not make a client seem quick
			q.Percent = 0
			q.since = min(q.since+int64(loadPeriod), now)
			q.missed = true
			continue
		}
		q.checkRate(now)
		braking = braking || q.brakes()
		if q.InProcess {
			x.inProcess = append(x.inProcess, q)
		}
		if text := q.news(); text != "" {
			news = append(news, queueNews{text, name})
		}
	}
	x.count.Store(int32(len(x.filling)))
	if !braking {
		x.alert.Store(0)
	}
	return news
}

// news returns what the log has not been told about the queue yet, or "".
func (q *fillingQueue) news() string {
	switch {
	case q.lags && q.Percent >= holdAcksFrom && !q.loggedLag:
		q.loggedLag = true
		return "subscriber is slower than queue.min_rate, publishers do not wait for it"
	case q.waited-q.slowsSince >= int64(time.Second) && !q.loggedSlow:
		q.loggedSlow = true
		return "publishers wait for a subscriber"
	}
	return ""
}
