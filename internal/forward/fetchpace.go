package forward

import "time"

const (
	// A worker does not pause after a fetch of at least backlogMessages.
	backlogMessages = 256
	// After groupMessages, a worker pauses for the rest of the period that began at the end of the previous group. If
	// that period is over, the worker does not pause. A visit of a device has three messages: online, a reading and
	// offline. So rare visits cause no pause.
	groupMessages = 3
	// The period is a tenth of BatchOptions.Wait, and at most maxFetchPeriod.
	maxFetchPeriod = 20 * time.Millisecond
)

// fetchPace makes a worker fetch light but steady traffic in groups, because waking the worker costs as much as
// delivering a message. Rare messages cause no pause, because a timer costs more than the fetches that it would save.
type fetchPace struct {
	period   time.Duration
	began    time.Time // the start of the current group
	messages int       // in the current group
}

// pauseAfter returns how long the worker pauses after a fetch of n messages.
func (p *fetchPace) pauseAfter(n int, now time.Time) time.Duration {
	p.messages += n
	if n >= backlogMessages || p.messages < groupMessages {
		return 0
	}
	pause := max(p.began.Add(p.period).Sub(now), 0)
	p.began = now.Add(pause)
	p.messages = 0
	return pause
}
