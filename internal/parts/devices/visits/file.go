package visits

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// visitFile stores the visits across restarts, one per line. Visits are appended, and the file is compacted when half
// of its lines are outdated. So a device that stays connected causes one write, and a device that keeps reconnecting
// causes at most one per save.
type visitFile struct {
	name string // "": there is no data directory
	log  *slog.Logger

	lines  int      // lines in the file
	needed int      // lines that were not outdated when the file was last read
	failed []*Visit // could not be written
}

const (
	maxLine    = 16 << 10
	spareLines = 1000
)

// load reads the file's visits into s. After a crash, the file may list connections that never ended. They get the
// given start time of the broker as their end time.
func (f *visitFile) load(s *Table, started time.Time) {
	all, err := f.read()
	if err != nil {
		f.log.Warn("cannot read when devices were last seen", "file", f.name, "err", err, "hint", "restore the file, or remove it")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, v := range all {
		cutOff := v.Ended == 0
		if cutOff {
			v.Ended = started.UnixMilli()
			v.Cause = store.BrokerFailed
		}
		known := s.all[key]
		fileIsCurrent := known != nil && known.Ended != 0 && known.Began <= v.Ended && known.Ended <= v.Ended+1000
		switch {
		case known == nil || (fileIsCurrent && !cutOff):
			s.put(v, true)
			if !cutOff {
				delete(s.unsaved, key)
			}
		case v.Steady && !known.Steady:
			steady := *known
			steady.Steady = true
			s.put(&steady, true)
		}
	}
	s.shrink(started)
	f.needed = len(all)
}

// read returns the last visit of each key. It skips lines that are damaged.
func (f *visitFile) read() (map[string]*Visit, error) {
	all := map[string]*Visit{}
	file, err := os.Open(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	} else if err != nil {
		return all, err
	}
	defer file.Close() //nolint:errcheck // it was only read
	var damage error
	f.lines = 0
	for next := readable.Lines(file, maxLine); ; f.lines++ {
		line, err := next()
		v := new(Visit)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return all, err
		case len(line) <= 1: // between two saves
		case json.Unmarshal(line, v) != nil || v.Began == 0:
			damage = errors.New("some lines are damaged and were skipped")
		default:
			all[v.key()] = v
		}
		if err != nil {
			return all, damage
		}
	}
}

// save writes what has changed. After an error, it tries the same visits again next time.
func (f *visitFile) save(s *Table, now time.Time) {
	some := s.takeUnsaved(now)
	if f.name == "" || len(some)+len(f.failed) == 0 {
		return
	}
	if f.failed != nil {
		some = latestOf(s, slices.Concat(f.failed, some), now)
	}
	err := f.add(some)
	if err != nil && f.failed == nil {
		f.log.Warn("cannot store when devices were last seen; trying again later", "file", f.name, "err", err)
	}
	f.failed = nil
	if err != nil {
		f.failed = some
	} else if f.lines > 2*f.needed+spareLines {
		f.compact(s, now)
	}
}

// latestOf returns the last visit of each key, if it is worth keeping.
func latestOf(s *Table, some []*Visit, now time.Time) []*Visit {
	all := map[string]*Visit{}
	for _, v := range some {
		all[v.key()] = v
	}
	return slices.Collect(maps.Values(s.worthKeeping(all, now)))
}

func (f *visitFile) add(some []*Visit) error {
	file, err := os.OpenFile(f.name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	f.lines += len(some)
	return cmp.Or(writeVisits(file, some), file.Sync(), file.Close())
}

// compact removes the outdated lines. If that fails, the file stays as it is.
func (f *visitFile) compact(s *Table, now time.Time) {
	all, _ := f.read() // load has reported damage
	if len(all) == 0 {
		return
	}
	kept := slices.Collect(maps.Values(s.worthKeeping(all, now)))
	f.needed = len(kept)
	if f.lines <= f.needed+f.needed/2 {
		return
	}
	err := atomicfile.Replace(f.name, func(to *os.File) error { return writeVisits(to, kept) })
	if err != nil {
		f.log.Warn("cannot shorten the file that says when devices were last seen", "file", f.name, "err", err)
		return
	}
	f.lines = len(kept)
}

// writeVisits writes visits as lines of JSON. It starts with a newline, because a crash or a full disk may have left
// the previous line incomplete.
func writeVisits(to io.Writer, some []*Visit) error {
	w := bufio.NewWriterSize(to, 64<<10)
	_ = w.WriteByte('\n') // Flush returns the error
	lines := json.NewEncoder(w)
	for _, v := range some {
		_ = lines.Encode(v) // likewise
	}
	return w.Flush()
}
