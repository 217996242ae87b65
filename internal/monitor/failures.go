package monitor

import (
	"sync"
	"time"
)

// failures rate-limits the logging of history errors. Without it, a full disk would add a log line for every result.
type failures struct {
	mu     sync.Mutex
	byStep map[string]loggedFailure
}

type loggedFailure struct {
	at      time.Time
	leftOut int
}

// repeatFailureAfter is the minimum time between two log lines about the same failing operation.
const repeatFailureAfter = time.Hour

// logFailure logs that an operation on the history has failed, unless err is nil. Repeats within repeatFailureAfter are
// only counted, and the next log line gives the count. Probes keep running regardless.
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
