package transport

import (
	"errors"
	"sync/atomic"
	"time"
)

// errMeasureLag marks an entry that measures how long the loop takes to read its mailbox.
var errMeasureLag = errors.New("measure lag")

// lag measures how long a loop takes to read its mailbox. Times count from the start of the server.
type lag struct {
	started atomic.Int64 // when the current measurement started, or 0
	last    atomic.Int64 // result of the last measurement
	ended   atomic.Int64 // when the last measurement ended
}

// A sleeping loop whose last lag was below shortLag is measured only once in idlePeriod, because that wakes it.
const (
	shortLag   = int64(10 * time.Millisecond)
	idlePeriod = int64(2 * time.Second)
)

// seen ends a measurement.
func (g *lag) seen(now int64) {
	g.last.Store(now - g.started.Swap(0))
	g.ended.Store(now)
}

// Lag returns how long the slowest event loop takes to pick up new work. Every connection of that loop is delayed by
// this much. Lag does not wait: it uses each loop's previous measurement, and starts a new one. If a measurement is
// still running, Lag uses the time elapsed so far.
func (s *Server) Lag() time.Duration {
	now := max(s.clock.Now()-s.start, 1)
	var worst int64
	for _, l := range s.loops {
		if asked := l.lag.started.Load(); asked != 0 {
			worst = max(worst, now-asked)
			continue
		}
		last := l.lag.last.Load()
		worst = max(worst, last)
		if last < shortLag && now-l.lag.ended.Load() < idlePeriod && l.mail.isAsleep() {
			continue
		}
		l.lag.started.Store(now)
		l.mail.put(post{err: errMeasureLag})
	}
	return time.Duration(worst)
}
