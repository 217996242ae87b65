package clock

import (
	"math"
	"time"
)

// Mark is a moment from which a duration is measured, including time for which the machine was suspended. The zero Mark
// is infinitely long ago.
type Mark struct {
	at    time.Time
	slept time.Duration // how long the machine had been suspended
}

// NewMark returns the current moment.
func NewMark() Mark { return Mark{time.Now(), suspended()} }

// Since returns the time that has passed since m.
func (m Mark) Since() time.Duration { return NewMark().Sub(m) }

// Sub returns the time that passed between earlier and m.
func (m Mark) Sub(earlier Mark) time.Duration {
	if earlier.at.IsZero() {
		return math.MaxInt64
	}
	slept := m.slept - earlier.slept
	if slept.Abs() < minJump/10 {
		slept = 0 // the two clocks are not read at exactly the same time
	}
	return m.at.Sub(earlier.at) + slept
}

// Add returns the moment d after m.
func (m Mark) Add(d time.Duration) Mark {
	m.at = m.at.Add(d)
	return m
}
