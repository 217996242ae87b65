package monitor

import (
	"sync"
	"time"
)

// failures remembers the errors of the history that the log has. On a full disk each result would add a line.
type failures struct {
	mu     sync.Mutex
	byStep map[string]loggedFailure
}

type loggedFailure struct {
	at      time.Time
	leftOut int
}

// repeatFailureAfter is the time between two lines about the same step.
const repeatFailureAfter = time.Hour

// logFailure logs an error of the history, or counts it for the next line. Probes continue regardless.
func (m *Monitor) logFailure(what string, err error) {
	if err == nil {
		return
	}
	f := &m.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	last, known := f.byStep[what]
	if known && time.Since(last.at) < repeatFailureAfter {
		f.byStep[what] = loggedFailure{last.at, last.leftOut + 1}
		return
	}
	if f.byStep == nil {
		f.byStep = map[string]loggedFailure{}
	}
	f.byStep[what] = loggedFailure{at: time.Now()}
	m.log.Error("cannot "+what+" the history of the monitor", "err", err, "left_out", last.leftOut)
}
