package disk

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The disk space of deleted messages is freed when the database compacts its tables, which it does when new messages
// arrive. An idle store, and a store on a full disk, must therefore start compactions itself.

const (
	tidyLeast = 4 << 20         // minimum number of freed bytes for an idle store
	idleAfter = 5 * time.Second // idle means less than busyBytes per second for this long
	busyBytes = 256 << 10       // of messages
)

// maxThinnedBytes is how many bytes of thinned messages may stay in the tables of a busy store. The database is quick
// to free deleted ranges by itself, but it does not know the size of a message that was deleted alone.
const maxThinnedBytes = 64 << 20

// freed records messages that were deleted, but still take space in tables.
type freed struct {
	bytes   int64
	thinned int64  // the part of bytes that was deleted message by message
	runs    []span // in order; a gap lies between any two
}

// add records deleted segments.
func (f *freed) add(dead ...*segment) {
	for _, s := range dead {
		f.bytes += s.bytes
		f.addRun(span{s.first, s.end - 1})
	}
}

// addThinned records the deleted parts of thinned segments.
func (f *freed) addThinned(parts []*segment) {
	f.add(parts...)
	for _, s := range parts {
		f.thinned += s.bytes
	}
}

// addRun adds r to the runs, and joins it with those that it touches.
func (f *freed) addRun(r span) {
	from := sort.Search(len(f.runs), func(i int) bool { return f.runs[i].last+1 >= r.first })
	to := from
	for ; to < len(f.runs) && f.runs[to].first <= r.last+1; to++ {
		r = span{min(r.first, f.runs[to].first), max(r.last, f.runs[to].last)}
	}
	f.runs = slices.Replace(f.runs, from, to, r)
}

// findLeftovers accounts for messages that were deleted before the start, but still take space in tables. e.segments
// must still include the unused segments. The engine is not in use yet.
func (e *Engine) findLeftovers() {
	inTables := func(first, end uint64) int64 {
		n, _ := e.db.EstimateDiskUsage(messageKey(first, kindTargets), messageKey(end, kindTargets)) // 0 if a table is damaged
		return int64(n)
	}
	for _, s := range e.segments {
		s.bytes = max(s.bytes, inTables(s.first, s.end))
	}
	before := &segment{first: 1, end: e.lsn + 1}
	if len(e.segments) > 0 {
		before.end = e.segments[0].first
	}
	if before.first < before.end {
		before.bytes = inTables(before.first, before.end)
		e.freed.add(before)
	}
	after := &segment{first: e.lsn + 1, end: math.MaxUint64}
	after.bytes = inTables(after.first, after.end)
	if after.bytes >= tidyLeast { // the range includes all new messages, so its compaction must be worth it
		e.freed.add(after)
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
	urgent := full || e.freed.thinned >= maxThinnedBytes
	if e.err != nil || e.stuck() || (!urgent && now.Sub(e.busy) < idleAfter) {
		return
	}
	s := e.open.segment
	unused := s.live == 0 && full
	sparse := s.bytes >= tidyLeast && s.sparseWith(s.needed) // only a closed segment is deleted or thinned out
	if s.first < e.open.first && (unused || sparse) {
		e.endLastSegment()
		e.open.due = true
		e.commitDue.Signal()
	}
	if e.tidying || e.freed.bytes == 0 || (!full && e.freed.bytes < tidyLeast) {
		return
	}
	runs := e.freed.runs
	e.freed = freed{}
	e.tidying = true
	e.goroutines.Go(func() {
		postponed := e.merge(runs)
		e.mu.Lock()
		defer e.mu.Unlock()
		for _, r := range postponed { // without their bytes, so that they wait until more is deleted
			e.freed.addRun(r)
		}
		e.tidying = false
	})
}

// merge compacts the tables with deleted messages, and removes long logs. It returns the runs for which the disk had no
// room.
func (e *Engine) merge(runs []span) (postponed []span) {
	if !e.flush() {
		return nil
	}
	for i, r := range runs {
		const inParts = true // each part frees its old tables before the next part needs room
		err := e.db.Compact(e.life, messageKey(r.first, kindTargets), messageKey(r.last+1, kindTargets), inParts)
		if noSpace(err) {
			return runs[i:]
		}
		if err != nil && !pebble.IsCorruptionError(err) { // a damaged table must not keep the others from being compacted
			return nil // the error is logged
		}
	}
	e.removeLongLogs()
	return nil
}

func (e *Engine) removeLongLogs() {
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
