package reconnect

import (
	"sync"
	"time"
)

// Takeovers finds client identifiers that two devices use at the same time. Each device is disconnected when the other
// connects, and reconnects after the delay of its client library, between a second and two minutes.
type Takeovers struct {
	mu  sync.Mutex
	all map[HashedClient]takeoverRun
}

// HashedClient identifies a client by a hash of its client identifier, which may be long, and a numeric tag for its
// user name.
type HashedClient struct {
	ID   uint64
	User uint32
}

// takeoverRun is a series of takeovers that follow each other closely.
type takeoverRun struct {
	n      int       // in this series
	fresh  int       // since the last log line
	last   time.Time // of the last takeover
	logged time.Time
}

const (
	// takeoversOfTwo is the number of takeovers in a series that indicates two devices. A single device that has lost
	// its network may replace its own old connection, but not this often.
	takeoversOfTwo = 4
	takeoverGap    = 150 * time.Second // a longer gap ends a series
	takeoverLine   = 61 * time.Minute  // between log lines; over an hour, so that the log limiter does not take them for repetitions
	maxTakeovers   = 4096              // series that are remembered
)

// Add records a takeover. If a log line is due, it returns the number of takeovers since the last line, and otherwise
// 0. A line is due once there have been several takeovers in a row, or right away if often is true, but at most once an
// hour for each series.
func (o *Takeovers) Add(k HashedClient, now time.Time, often bool) (fresh int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	run, ok := o.all[k]
	if !ok && len(o.all) >= maxTakeovers {
		for other := range o.all { // any one; a series that continues is soon found again
			delete(o.all, other)
			break
		}
	}
	if now.Sub(run.last) > takeoverGap {
		run = takeoverRun{}
	}
	run.n++
	run.fresh++
	run.last = now
	if (often || run.n >= takeoversOfTwo) && now.Sub(run.logged) >= takeoverLine {
		fresh = run.fresh
		run.fresh = 0
		run.logged = now
	}
	if o.all == nil {
		o.all = map[HashedClient]takeoverRun{}
	}
	o.all[k] = run
	return fresh
}
