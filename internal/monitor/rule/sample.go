package probe

import (
	"cmp"
	"maps"
	"slices"
	"time"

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
	taken    int64     // its own time, as Unix time in ms; 0 without Time, and for a current value
	retained bool
}

// lastSample is the value of a quantity that was judged last. Only rules with users or with Time keep it.
type lastSample struct {
	valueSample
	terms    terms
	reported []period // the last matches that have ended, at most maxEarlier
}

// noteValue records a value that has no time of its own, such as one of the broker's current values.
func (p *Probe) noteValue(t *deviceTable, v *reading.Reading, at time.Time, retained bool) {
	p.noteSample(t, &valueSample{Reading: *v, at: at, retained: retained})
}

// noteSample judges a value, or lets it wait. The table is locked.
func (p *Probe) noteSample(t *deviceTable, s *valueSample) {
	key := keyOf(s.Quantity)
	x := p.termsOf(s.Topic, s.item)
	isOld := s.taken != 0 && s.at.Sub(time.UnixMilli(s.taken)) > bufferedAfter
	isLate := s.taken != 0 && t.rule.latest[key] != nil && s.taken < t.rule.latest[key].taken
	if !x.isUnknown && !isLate && (!isOld || s.retained) && t.rule.waiting[key] == nil {
		p.judgeSample(t, s, x)
		return
	}
	if t.rule.waiting == nil {
		t.rule.waiting = map[string][]valueSample{}
	}
	t.rule.waiting[key] = append(t.rule.waiting[key], *s)
	t.rule.waitingCount++
	if t.rule.waitingCount >= maxWaiting {
		if p.UsesUsers() {
			p.users.CatchUp()
		}
		p.judgeAllWaiting(t)
	}
}

// awaitSenders waits until the broker knows who has published the waiting values.
func (p *Probe) awaitSenders(t *deviceTable) {
	t.mu.Lock()
	isWaiting := t.rule.waitingCount > 0
	t.mu.Unlock()
	if isWaiting && p.UsesUsers() {
		p.users.CatchUp()
	}
}

// JudgeWaiting judges the values that wait for the next run. Call it before the devices are written for the last time.
func (p *Probe) JudgeWaiting() {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	p.judgeAllWaiting(t)
}

// judgeAllWaiting implements JudgeWaiting. The table is locked.
func (p *Probe) judgeAllWaiting(t *deviceTable) {
	for key := range t.rule.waiting {
		p.judgeWaitingOf(t, key)
	}
}

// judgeSettled judges the values that have waited long enough. The table is locked.
func (p *Probe) judgeSettled(t *deviceTable, now time.Time) {
	for key, all := range t.rule.waiting {
		if now.Sub(all[len(all)-1].at) >= settleTime || now.Sub(all[0].at) >= longestWait {
			p.judgeWaitingOf(t, key)
		}
	}
}

// judgeWaitingOf judges the waiting values of one quantity. The table is locked.
func (p *Probe) judgeWaitingOf(t *deviceTable, key string) {
	all := t.rule.waiting[key]
	delete(t.rule.waiting, key)
	t.rule.waitingCount -= len(all)
	if t.rule.waitingCount == 0 {
		t.rule.waiting = nil // a map keeps its memory
	}
	x := p.termsOf(all[0].Topic, all[0].item)
	if p.Time != "" {
		p.judgeBuffered(t, key, all, x)
		return
	}
	for i := range all {
		p.judgeSample(t, &all[i], x)
	}
}

// remember keeps a value as the latest of its quantity, if the rule needs that.
func (p *Probe) remember(t *deviceTable, key string, s *valueSample, x terms) {
	if !p.UsesUsers() && p.Time == "" {
		return
	}
	last := t.rule.latest[key]
	if last == nil && len(t.rule.latest) >= maxDevices {
		t.rule.hasTooManyLatest = true
		return
	}
	if last == nil {
		if t.rule.latest == nil {
			t.rule.latest = map[string]*lastSample{}
		}
		last = new(lastSample)
		t.rule.latest[key] = last
	}
	device := cmp.Or(s.Device, last.Device)
	last.valueSample = *s
	last.terms = x
	last.Device = device
	if device == "" {
		last.Device = p.deviceOf(s.Topic)
	}
}

// forgetSamples drops the latest values that pass a test, and reports whether there were any.
func (t *ruleTable) forgetSamples(test func(*valueSample) bool) bool {
	before := len(t.latest)
	maps.DeleteFunc(t.latest, func(_ string, last *lastSample) bool { return test(&last.valueSample) })
	t.hasTooManyLatest = t.hasTooManyLatest && len(t.latest) == before
	return len(t.latest) < before
}

// sortByTime orders readings by their own times.
func sortByTime(all []valueSample) {
	slices.SortStableFunc(all, func(a, b valueSample) int { return cmp.Compare(a.taken, b.taken) })
}
