package disk

import (
	"time"
)

// The disk space of deleted messages is freed when the database compacts its tables, which it does when new messages
// arrive. An idle store, and a store on a full disk, must therefore start compactions itself.

const (
	tidyLeast = 4 << 20         // minimum number of freed bytes for an idle store
	idleAfter = 5 * time.Second // idle means less than busyBytes per second for this long
	busyBytes = 256 << 10       // of messages
)

// freed records messages that were deleted, but still take space in tables.
type freed struct {
	bytes int64 // of topics and payloads
	runs  []span
}

// freedRuns limits the number of recorded ranges. The oldest ones are the most likely to be compacted already.
const freedRuns = 64

// add records deleted segments.
func (f *freed) add(dead []*segment) {
	for _, s := range dead {
		f.bytes += s.bytes
		if n := len(f.runs); n > 0 && f.runs[n-1].last+1 == s.first {
			f.runs[n-1].last = s.end - 1
			continue
		}
		if len(f.runs) == freedRuns {
			f.runs = append(f.runs[:0], f.runs[1:]...)
		}
		f.runs = append(f.runs, span{s.first, s.end - 1})
	}
}

// tidy starts a compaction if it is worth it. It is called once a second.
func (e *Engine) tidy(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stored >= busyBytes {
		e.busy = now
	}
	e.stored = 0
	if f := e.o.Forwards; f != nil {
		f.HistoryInTheWay.Store(e.historyInTheWay())
	}
	full := e.space.full.Load()
	if e.err != nil || e.stuck() || (!full && now.Sub(e.busy) < idleAfter) {
		return
	}
	if n := len(e.segments); n > 0 {
		next := e.open.first
		s := e.segments[n-1]
		unused := s.live == 0 && (full || s.bytes >= tidyLeast)
		sparse := full && s.bytes >= tidyLeast && s.live < s.sparseBelow(next) // only a closed segment is thinned out
		if s.end == 0 && s.first < next && (unused || sparse) {
			e.closeSegment(s, next)
			e.open.segment = e.openSegment(next)
			e.open.due = true
			e.commitDue.Signal()
		}
	}
	if e.tidying || len(e.freed.runs) == 0 || (!full && e.freed.bytes < tidyLeast) {
		return
	}
	runs := e.freed.runs
	e.freed = freed{}
	e.tidying = true
	e.goroutines.Go(func() {
		e.merge(runs)
		e.mu.Lock()
		e.tidying = false
		e.mu.Unlock()
	})
}

// merge compacts the tables with deleted messages, and removes long logs.
func (e *Engine) merge(runs []span) {
	if !e.flush() {
		return
	}
	for _, r := range runs {
		if err := e.db.Compact(e.life, messageKey(r.first, kindTargets), messageKey(r.last+1, kindTargets), false); err != nil {
			return // the error is logged, and the range is compacted with later ones
		}
	}
	// Each flush starts a new log, which overwrites an old one unless that is too long, see roomFS.ReuseForWrite.
	for range keptLogs {
		if int64(e.db.Metrics().WAL.ObsoletePhysicalSize) <= keptLogs*e.space.logBytes {
			return
		}
		if !e.flush() {
			return
		}
	}
}

// flush writes the memory of the database to tables. It returns false after an error, and if the engine is closed.
func (e *Engine) flush() bool {
	done, err := e.db.AsyncFlush()
	if err != nil {
		return false
	}
	select {
	case <-done:
		return true
	case <-e.life.Done():
		return false
	}
}
