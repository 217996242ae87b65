package judge

import "time"

// A subscriber is falling behind if its backlog keeps getting older. A steady stream shows that within half a minute.
// If the messages come in batches, or the subscriber is only a little too slow, it takes some minutes.

// BacklogPeriod is the time between two samples of a subscriber's backlog.
const BacklogPeriod = 10 * time.Second

// longPeriod is the time between the samples that show a slow trend.
const longPeriod = 6 * BacklogPeriod

// risingPeriods is the number of long periods in a row in which a backlog must get older to be a finding.
const risingPeriods = 3

// minAgeStep is the least increase in age that counts as a step. The age of a constant backlog varies by some seconds.
const minAgeStep = longPeriod / 2

// Backlog is a sample of the messages that wait behind a subscriber's full window.
type Backlog struct {
	Messages int
	Age      time.Duration // of the oldest one
	Moves    bool          // the subscriber has acknowledged a message within the last BacklogPeriod
}

// Trend follows the samples of one backlog for as long as the window stays full. The zero value has no samples.
type Trend struct {
	since   time.Time
	samples int
	latest  Backlog
	outrun  int // the number of periods in a row for which isOutrun held

	rising int                        // the number of long periods in a row in which the backlog got older
	recent [risingPeriods + 1]Backlog // one for each long period, the latest first
}

// With returns the trend after another sample.
func (t Trend) With(x Backlog, now time.Time) Trend {
	switch {
	case t.samples == 0:
		t.since = now
	case isOutrun(t.latest, x):
		t.outrun++
	case x.Messages <= t.latest.Messages || t.outrun < outrunPeriods:
		t.outrun = 0
	}
	if t.samples%int(longPeriod/BacklogPeriod) == 0 {
		t = t.withLongPeriod(x)
	}
	t.latest = x
	t.samples++
	return t
}

func (t Trend) withLongPeriod(x Backlog) Trend {
	if t.samples > 0 && x.Age > t.recent[0].Age {
		t.rising++
	} else {
		t.rising = 0
	}
	copy(t.recent[1:], t.recent[:])
	t.recent[0] = x
	return t
}

// outrunPeriods is the number of periods in a row in which a subscriber must be outrun to be a finding. The finding
// then lasts for as long as the backlog grows.
const outrunPeriods = 2

// isOutrun reports whether a backlog has got longer and older from one sample to the next, although the subscriber
// acknowledges messages.
func isOutrun(before, after Backlog) bool {
	return after.Messages > before.Messages && after.Age > before.Age && after.Moves
}

// FallsBehind reports whether the subscriber acknowledges messages more slowly than they arrive.
func (t Trend) FallsBehind() bool {
	return t.outrun >= outrunPeriods || t.agesSteadily() || t.growsInSteps()
}

// agesSteadily reports whether the backlog has got older in each long period, without getting smaller. The messages
// of a burst also get older while the subscriber catches up with them.
func (t Trend) agesSteadily() bool {
	return t.rising >= risingPeriods && t.recent[0].Messages >= t.recent[risingPeriods-1].Messages
}

// growsInSteps reports whether a backlog that is some minutes old has grown and got a step older. If the source
// publishes in regular batches, as a polling gateway does, the age stays the same in some periods.
func (t Trend) growsInSteps() bool {
	first := t.recent[risingPeriods]
	latest := t.recent[0]
	hasGrown := first.Messages > 0 && latest.Messages > first.Messages
	return hasGrown && latest.Age >= first.Age+minAgeStep && latest.Age >= risingPeriods*longPeriod
}

// Finding describes a trend that FallsBehind. The caller adds the client, its window and the number of messages in
// flight.
func (t Trend) Finding(now time.Time) Finding {
	return Finding{Trouble: IsStalled, Connected: true, Since: t.since, Last: now, Waiting: t.latest.Messages, WaitingFor: t.latest.Age}
}
