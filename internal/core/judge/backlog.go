package judge

import "time"

// BacklogPeriod is the time between two samples of a subscriber's backlog.
const BacklogPeriod = time.Minute

// risingPeriods is the number of periods in a row in which a backlog must get older to be a finding.
const risingPeriods = 3

// Backlog is a sample of the messages that wait behind a subscriber's full window.
type Backlog struct {
	Messages      int
	Age           time.Duration // of the oldest one
	DefaultWindow int           // the window, if limits.default_inflight is what limits it
}

// Trend follows the samples of one backlog for as long as it keeps getting older. The zero value has no samples.
type Trend struct {
	since   time.Time
	samples int
	recent  [risingPeriods]Backlog // the latest first
}

// With returns the trend after another sample.
func (t Trend) With(x Backlog, now time.Time) Trend {
	if t.samples == 0 || x.Age <= t.recent[0].Age {
		t = Trend{since: now}
	}
	copy(t.recent[1:], t.recent[:])
	t.recent[0] = x
	t.samples++
	return t
}

// FallsBehind reports whether the backlog has kept getting older, without getting smaller. The messages of a burst also
// get older while the subscriber catches up with them.
func (t Trend) FallsBehind() bool {
	return t.samples > risingPeriods && t.recent[0].Messages >= t.recent[risingPeriods-1].Messages
}

// Finding describes a trend that FallsBehind. The caller adds the client and the number of messages in flight.
func (t Trend) Finding(now time.Time) Finding {
	x := t.recent[0]
	return Finding{
		Trouble: IsStalled, Connected: true, Since: t.since, Last: now,
		Waiting: x.Messages, WaitingFor: x.Age, DefaultWindow: x.DefaultWindow,
	}
}
