package history

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// The size limit follows the free disk space, unless Settings.MaxSize fixes it. The history compares its growth with
// that limit, so that it can warn before it deletes messages early.

const (
	// baseSize is what the history may take without Settings.MaxSize, even if that is most of the free space.
	baseSize = 1 << 30
	// spareSize is the free space that the history leaves for the queues while it grows towards baseSize.
	spareSize = 256 << 20
	// maxFiles is the number of files up to which the history grows beyond baseSize. Each file takes about 800 bytes
	// of memory, here and in the ledger.
	maxFiles = 50_000
	// day is the period over which traffic evens out.
	day = 24 * time.Hour
)

// sizeLimit returns the bytes that the files may take.
func (s *Store) sizeLimit(c Settings) int64 {
	u := s.usage()
	limit := s.diskLimit(c, u)
	if c.MaxSize == 0 && u.files > s.o.Memory.Share(maxFiles) {
		return min(limit, s.memoryLimit(u))
	}
	return limit
}

// diskLimit returns the size that the settings and the disk allow.
func (s *Store) diskLimit(c Settings, u usage) int64 {
	free, total := s.disk()
	limit := c.MaxSize
	if limit == 0 {
		limit = max((free+u.bytes)/4, s.baseLimit(free, total, u))
	}
	if total > 0 {
		return min(limit, total/4)
	}
	return limit
}

// baseLimit returns baseSize, or less if the disk cannot spare it. Once only spareSize is free, the history keeps the
// size that it had then, and replaces its oldest files. So it goes on recording, and a disk that another program fills
// does not take it below baseSize.
func (s *Store) baseLimit(free, total int64, u usage) int64 {
	spare := min(spareSize, total/4)
	if total == 0 {
		return baseSize
	}
	if free >= spare {
		s.sizeWhenCrowded.Store(0)
		return min(baseSize, u.bytes+free-spare)
	}
	s.sizeWhenCrowded.CompareAndSwap(0, u.bytes)
	return min(baseSize, s.sizeWhenCrowded.Load())
}

// memoryLimit returns the size at which the history has as many files as the memory allows. u must have a file.
func (s *Store) memoryLimit(u usage) int64 {
	return max(u.bytes/u.files*s.o.Memory.Share(maxFiles), baseSize)
}

// fileLimit returns the maximum total size of the messages in a file.
func (s *Store) fileLimit(c Settings) int64 {
	limit := s.o.Memory.Share(fileBytes)
	if c.MaxSize > 0 {
		return min(limit, c.MaxSize/4)
	}
	return limit
}

// usage describes the files that are on the disk.
type usage struct {
	files, bytes int64
	since        time.Time // when the first of them began
}

func (s *Store) usage() (u usage) {
	s.mu.Lock()
	files := s.files
	s.mu.Unlock()
	for i := range files {
		f := &files[i]
		if f.missing {
			continue
		}
		if u.files == 0 {
			u.since = clock.Later(f.from, f.written.Add(-fileTime)) // an unset clock may have dated a message
		}
		u.files++
		u.bytes += f.space()
	}
	return u
}

// forecast returns a warning if the size limit will not hold the messages of c.Keep, and otherwise the zero Fault. A
// young history gets no warning until it has deleted a file, because a burst says little about its rate.
func (s *Store) forecast(c Settings, now time.Time) fault.Fault {
	u := s.usage()
	age := now.Sub(u.since)
	if u.bytes == 0 || (age < min(day, c.Keep/4) && len(s.sizeGaps()) == 0) {
		return fault.Fault{}
	}
	limit := s.diskLimit(c, u)
	remedy := "give the broker more disk space"
	switch {
	case c.MaxSize == limit:
		remedy = "raise or remove history.max_size"
	case c.MaxSize == 0 && s.memoryLimit(u) < limit:
		limit = s.memoryLimit(u)
		remedy = "set history.max_size"
	}
	lasts := float64(age) * float64(limit) / float64(u.bytes) // it may overflow a Duration
	if lasts >= float64(c.Keep) {
		return fault.Fault{}
	}
	return fault.Fault{
		What: fmt.Sprintf("at its current rate, the history has space for about %s of messages, but history.keep is %s",
			roughly(time.Duration(lasts)), roughly(c.Keep)),
		Hint: remedy + ", record fewer topics, or lower history.keep",
	}
}

// tidy prunes the history, and tells its queue whether the size limit is too low.
func (s *Store) tidy(q *forward.Queue, c Settings) {
	s.prune(c, q.Now())
	warning := s.forecast(c, q.Now())
	q.SetWarning(warning)
	isShort := warning.What != ""
	wasShort := s.isShort.Swap(isShort)
	if isShort && !wasShort {
		s.o.Logger.Warn(warning.What, "hint", warning.Hint)
	}
	deletedEarly := s.deletedEarly.Swap(false)
	switch {
	case deletedEarly:
		q.Losing(SizeLimit, fault.Fault{
			What: "the history is at its size limit, and deletes messages before history.keep has passed",
			Hint: "raise history.max_size or add disk space, record fewer topics, or lower history.keep",
		})
	case !isShort && (len(s.sizeGaps()) == 0 || s.usage().bytes < s.sizeLimit(c)/2):
		q.NotLosing(SizeLimit)
	}
}

// roughly rounds d down to a unit that suits it.
func roughly(d time.Duration) string {
	switch {
	case d >= 2*day:
		return phrase.Count(d/day, "day")
	case d >= 2*time.Hour:
		return phrase.Count(d/time.Hour, "hour")
	case d >= 2*time.Minute:
		return phrase.Count(d/time.Minute, "minute")
	}
	return phrase.Count(max(d/time.Second, 1), "second")
}
