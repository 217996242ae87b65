package judge

import "time"

// BacklogPeriod is the time between two samples of a subscriber's backlog.
const BacklogPeriod = time.Minute

// risingPeriods is the number of periods in a row in which a backlog must get older to be a finding.
const risingPeriods = 3

// minAgeStep is the least increase in age that counts as a step. The age of a constant backlog varies by some seconds.
const minAgeStep = BacklogPeriod / 2

// Backlog is a sample of the messages that wait behind a subscriber's full window.
type Backlog struct {
	Messages      int
	Age           time.Duration // of the oldest one
	DefaultWindow int           // the window, if limits.default_inflight is what limits it
}

// Trend follows the samples of one backlog for as long as the window stays full. The zero value has no samples.
type Trend struct {
	since  time.Time
	rising int                        // the number of periods in a row in which the backlog got older
	recent [risingPeriods + 1]Backlog // the latest first
}

// With returns the trend after another sample.
func (t Trend) With(x Backlog, now time.Time) Trend {
	switch {
	case t.since.IsZero():
		t.since = now
	case x.Age > t.recent[0].Age:
		t.rising++
	default:
		t.rising = 0
	}
	copy(t.recent[1:], t.recent[:])
	t.recent[0] = x
	return t
}

// FallsBehind reports whether the subscriber acknowledges messages more slowly than they arrive.
func (t Trend) FallsBehind() bool {
	return t.agesSteadily() || t.growsInSteps()
}

// agesSteadily reports whether the backlog has got older in each period, without getting smaller. The messages of a
// burst also get older while the subscriber catches up with them.
func (t Trend) agesSteadily() bool {
	return t.rising >= risingPeriods && t.recent[0].Messages >= t.recent[risingPeriods-1].Messages
}

// growsInSteps reports whether a backlog that is some minutes old has grown and got a step older. If the source
// publishes in regular batches, as a polling gateway does, the age stays the same in some periods.
func (t Trend) growsInSteps() bool {
	first := t.recent[risingPeriods]
	latest := t.recent[0]
	hasGrown := first.Messages > 0 && latest.Messages > first.Messages
	return hasGrown && latest.Age >= first.Age+minAgeStep && latest.Age >= risingPeriods*BacklogPeriod
}

// Finding describes a trend that FallsBehind. The caller adds the client and the number of messages in flight.
func (t Trend) Finding(now time.Time) Finding {
	x := t.recent[0]
	return Finding{
		Trouble: IsStalled, Connected: true, Since: t.since, Last: now,
		Waiting: x.Messages, WaitingFor: x.Age, DefaultWindow: x.DefaultWindow,
	}
}
