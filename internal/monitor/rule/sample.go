package rule

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// A rule normally judges a value when it arrives. Two kinds of values wait for the next run: those whose publisher the
// broker has not recorded yet, and buffered readings, which may come in any order.

const (
	// bufferedAfter is the age from which a reading counts as buffered.
	bufferedAfter = time.Minute
	// The values of a quantity wait until none has come for settleTime, but no longer than longestWait.
	settleTime  = time.Second
	longestWait = 15 * time.Second
	// maxWaiting limits the waiting values of a rule. At the limit, all are judged at once.
	maxWaiting = 20_000
)

// valueSample is a value that a rule covers, with the circumstances of its message.
type valueSample struct {
	reading.Reading
	item     string    // the name of its list element; "" if the element has none, and without Each
	at       time.Time // when it arrived
	taken    int64     // its own time or that of firstAccepted, as Unix time in ms; 0 if it has neither
	retained bool
}

// lastSample is the value of a quantity that was judged last. Only rules with users or with Time keep it.
type lastSample struct {
	valueSample
	terms    terms
	reported []period // the last matches that have ended, at most maxEarlier
}

// noteValue records a value that has no time of its own, such as one of the broker's current values.
func (r *Rule) noteValue(v *reading.Reading, at time.Time, retained bool) {
	r.noteSample(&valueSample{Reading: *v, at: at, retained: retained})
}

// noteSample judges a value, or lets it wait. The table is locked.
func (r *Rule) noteSample(s *valueSample) {
	key := keyOf(s.Quantity)
	x := r.termsOf(s.Topic, s.item)
	isOld := r.Time != "" && s.taken != 0 && s.at.Sub(time.UnixMilli(s.taken)) > bufferedAfter
	isLate := r.Time != "" && s.taken != 0 && r.latest[key] != nil && s.taken < r.latest[key].taken
	if !x.isUnknown && !isLate && (!isOld || s.retained) && r.waiting[key] == nil {
		r.judgeSample(s, x)
		return
	}
	if r.waiting == nil {
		r.waiting = map[string][]valueSample{}
	}
	r.waiting[key] = append(r.waiting[key], *s)
	r.waitingCount++
	if r.waitingCount >= maxWaiting {
		if r.usesUsers() {
			r.Users.CatchUp()
		}
		r.judgeAllWaiting()
	}
}

// awaitSenders waits until the broker knows who has published the waiting values.
func (r *Rule) awaitSenders() {
	r.Lock()
	isWaiting := r.waitingCount > 0
	r.Unlock()
	if isWaiting && r.usesUsers() {
		r.Users.CatchUp()
	}
}

// JudgeWaiting implements track.Tracker.
func (r *Rule) JudgeWaiting() {
	r.Lock()
	defer r.Unlock()
	r.judgeAllWaiting()
}

// judgeAllWaiting implements JudgeWaiting. The table is locked.
func (r *Rule) judgeAllWaiting() {
	for key := range r.waiting {
		r.judgeWaitingOf(key)
	}
}

// judgeSettled judges the values that have waited long enough. The table is locked.
func (r *Rule) judgeSettled(now time.Time) {
	for key, all := range r.waiting {
		if now.Sub(all[len(all)-1].at) >= settleTime || now.Sub(all[0].at) >= longestWait {
			r.judgeWaitingOf(key)
		}
	}
}

// judgeWaitingOf judges the waiting values of one quantity. The table is locked.
func (r *Rule) judgeWaitingOf(key string) {
	all := r.waiting[key]
	delete(r.waiting, key)
	r.waitingCount -= len(all)
	if r.waitingCount == 0 {
		r.waiting = nil // a map keeps its memory
	}
	x := r.termsOf(all[0].Topic, all[0].item)
	if r.Time != "" {
		r.judgeBuffered(key, all, x)
		return
	}
	for i := range all {
		r.judgeSample(&all[i], x)
	}
}

// remember keeps a value as the latest of its quantity, if the rule needs that.
func (r *Rule) remember(key string, s *valueSample, x terms) {
	if !r.usesUsers() && r.Time == "" {
		return
	}
	last := r.latest[key]
	if last == nil && len(r.latest) >= track.MaxDevices {
		r.hasTooManyLatest = true
		return
	}
	if last == nil {
		last = new(lastSample)
		r.latest[key] = last
	}
	device := cmp.Or(s.Device, last.Device)
	last.valueSample = *s
	last.terms = x
	last.Device = device
	if device == "" {
		last.Device = r.deviceOf(s.Topic)
	}
}

// forgetSamples drops the latest values that pass a test, and reports whether there were any.
func (r *Rule) forgetSamples(test func(*valueSample) bool) bool {
	before := len(r.latest)
	maps.DeleteFunc(r.latest, func(_ string, last *lastSample) bool { return test(&last.valueSample) })
	r.hasTooManyLatest = r.hasTooManyLatest && len(r.latest) == before
	return len(r.latest) < before
}

// sortByTime orders readings by their own times.
func sortByTime(all []valueSample) {
	slices.SortStableFunc(all, func(a, b valueSample) int { return cmp.Compare(a.taken, b.taken) })
}
